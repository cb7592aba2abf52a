//! The keys of a map, each asked for by name. What nobody has asked for is an error as soon as the map is dropped, so no reader can
//! pass a key over.

use crate::{
    DocumentError,
    error::Place,
    findings::Findings,
    yaml::{Node, Style, Value},
};

/// Longer keys are no typos.
const MAX_KEY_BYTES: usize = 64;

pub(crate) struct Fields<'a> {
    findings: &'a Findings,
    what: String,
    at: Place,
    left: Vec<&'a (Node, Node)>,
    known: Vec<&'static str>,
    /// It is no map, which is recorded: its missing keys are not.
    is_broken: bool,
    report: fn(&Findings, DocumentError),
}

impl<'a> Fields<'a> {
    /// The keys of `node`, which is `what`.
    pub(crate) fn of(findings: &'a Findings, node: &'a Node, what: impl Into<String>) -> Self {
        Self::new(findings, node, what.into(), Findings::error)
    }

    /// The same for a map whose other keys 34d856f3 passed over.
    pub(crate) fn newly_checked(findings: &'a Findings, node: &'a Node, what: impl Into<String>) -> Self {
        Self::new(findings, node, what.into(), Findings::new_error)
    }

    fn new(
        findings: &'a Findings,
        node: &'a Node,
        what: String,
        report: fn(&Findings, DocumentError),
    ) -> Self {
        let (left, is_broken) = match &node.value {
            Value::Map(entries) => (entries.iter().collect(), false),
            Value::Null => (Vec::new(), false),
            _ => (Vec::new(), true),
        };
        if is_broken {
            report(findings, node.error(format!("{what} has to be a map of keys and values")));
        }
        Self { findings, what, at: node.at, left, known: Vec::new(), is_broken, report }
    }

    fn entry(&mut self, key: &'static str) -> Option<&'a (Node, Node)> {
        self.known.push(key);
        let at = self.left.iter().position(|(name, _)| name.scalar() == Some(key))?;
        Some(self.left.remove(at))
    }

    /// The value of a key that holds further entries, of which there may be none.
    pub(crate) fn section(&mut self, key: &'static str) -> Option<&'a Node> {
        self.entry(key).map(|(_, value)| value).filter(|value| value.value != Value::Null)
    }

    /// The value of a key, if it is there. `null` says that there is none; a blank is an error.
    pub(crate) fn take(&mut self, key: &'static str) -> Option<&'a Node> {
        let (name, value) = self.entry(key)?;
        if value.style == Style::Blank {
            let text = format!(
                "{key} is empty: give it a value, or remove it; a # begins a comment, so write a script below `|`"
            );
            let short = format!("{key} has no value: give it one, or remove it");
            self.findings.new_error(name.error(if key == "user_data" { text } else { short }));
        }
        (value.value != Value::Null).then_some(value)
    }

    /// The value of a key that has to be there.
    pub(crate) fn need(&mut self, key: &'static str) -> Option<&'a Node> {
        let found = self.section(key);
        let is_misspelled = || self.left.iter().any(|(name, _)| nearest(name, &[key]).is_some());
        if found.is_none() && !self.is_broken && (self.findings.is_published() || !is_misspelled()) {
            (self.report)(
                self.findings,
                DocumentError::at(self.at, format!("{} has no {key}: add it", self.what)),
            );
        }
        found
    }

    /// What `read` makes of a key's value, if it is there and right.
    pub(crate) fn read<T>(
        &mut self,
        key: &'static str,
        read: impl FnOnce(&'a Node) -> Result<T, DocumentError>,
    ) -> Option<T> {
        self.take(key).and_then(|node| self.findings.keep(read(node)))
    }

    /// Keys that are for people and other tools.
    pub(crate) fn skip(&mut self, keys: &[&'static str]) {
        for key in keys {
            self.entry(key);
        }
    }

    /// Gives up on a map whose error is recorded: nothing is known of the keys that it should have.
    pub(crate) fn abandon(&mut self) {
        self.left.clear();
    }
}

impl Drop for Fields<'_> {
    fn drop(&mut self) {
        for (key, _) in self.left.iter().take_while(|_| !self.findings.is_full()) {
            let name: String = key.scalar().unwrap_or_default().chars().take(MAX_KEY_BYTES).collect();
            let remedy = match (nearest(key, &self.known), &self.known[..]) {
                (Some(near), _) => format!("did you mean {near}?"),
                (None, []) => "it has none".to_owned(),
                (None, [one]) => format!("there is {one}"),
                (None, all) => format!("there are: {}", all.join(", ")),
            };
            (self.report)(
                self.findings,
                key.error(format!("{} has no key {name:?} here; {remedy}", self.what)),
            );
        }
    }
}

/// The known key of which this one may be a misspelling.
pub(crate) fn nearest(key: &Node, known: &[&'static str]) -> Option<&'static str> {
    let name = key.scalar().filter(|name| name.len() <= MAX_KEY_BYTES)?.to_ascii_lowercase();
    let distances = known.iter().map(|one| (strsim::osa_distance(&name, one), *one));
    distances.filter(|(distance, one)| *distance <= one.len().div_ceil(4)).min().map(|(_, one)| one)
}

/// Names and values of a map.
pub(crate) fn entries<'a>(node: &'a Node, what: &str) -> Result<Vec<(&'a str, &'a Node)>, DocumentError> {
    match &node.value {
        Value::Map(entries) => {
            // Keys are texts: the loader has seen to it.
            Ok(entries.iter().map(|(key, value)| (key.scalar().unwrap_or_default(), value)).collect())
        }
        Value::Null => Ok(Vec::new()),
        _ => Err(node.error(format!("{what} has to be a map of names and values"))),
    }
}

/// The items of a list.
pub(crate) fn items<'a>(node: &'a Node, what: &str) -> Result<&'a [Node], DocumentError> {
    match &node.value {
        Value::List(items) => Ok(items),
        Value::Null => Ok(&[]),
        _ => Err(node.error(format!("{what} has to be a list"))),
    }
}

/// What is named one by one in a list of maps with one key each: requirements, policies and constraints.
pub(crate) fn named<'a>(findings: &Findings, node: Option<&'a Node>, what: &str) -> Vec<(&'a str, &'a Node)> {
    let one = |item: &'a Node| match &entries(item, what)?[..] {
        [one] => Ok(*one),
        _ => Err(item
            .error(format!("{what} has to be a list of single names with what they say, as in `- name: …`"))),
    };
    let all = node.and_then(|node| findings.keep(items(node, what))).unwrap_or_default();
    all.iter().filter_map(|item| findings.keep(one(item))).collect()
}

/// The entries of a map that may be missing.
pub(crate) fn each<'a>(findings: &Findings, node: Option<&'a Node>, what: &str) -> Vec<(&'a str, &'a Node)> {
    node.and_then(|node| findings.keep(entries(node, what))).unwrap_or_default()
}
