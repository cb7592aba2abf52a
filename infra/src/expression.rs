//! The functions of TOSCA in a document: `get_input`, `get_property`, `get_attribute`, `concat`, `join` and `token`.

use std::{borrow::Cow, collections::BTreeMap};

use crate::{
    DocumentError, Text,
    findings::{Findings, STEP},
    read::names::plain_name,
    text::{Attribute, Piece},
    yaml::{Node, Value},
};

/// How often one function may lead to the next: a property that names itself ends here.
const MAX_STEPS: usize = 16;
const KNOWN: [&str; 6] = ["get_input", "get_property", "get_attribute", "concat", "join", "token"];
/// The standard's functions that ask for what machines do not have.
const WITHOUT_MEANING: [&str; 3] = ["get_artifact", "get_operation_output", "get_nodes_of_type"];

/// What functions find.
pub(crate) struct Scope<'a> {
    pub(crate) findings: &'a Findings,
    /// The inputs with their values.
    pub(crate) inputs: InputValues,
    /// The node templates.
    pub(crate) nodes: &'a Node,
}

/// The error of a map or a list in the place of a text.
pub(crate) const NO_TEXT: &str = "a text is expected here: put one line into quotes, and several below `|`";

/// The function that a value calls, and its arguments.
fn call(node: &Node) -> Option<(&str, &Node)> {
    let Value::Map(entries) = &node.value else { return None };
    let [(name, arguments)] = &entries[..] else { return None };
    let name = name.scalar()?;
    (KNOWN.contains(&name) || WITHOUT_MEANING.contains(&name)).then_some((name, arguments))
}

/// The function that a map of one key probably means.
fn misspelt(node: &Node) -> Option<&'static str> {
    let Value::Map(entries) = &node.value else { return None };
    let [(name, _)] = &entries[..] else { return None };
    crate::read::fields::nearest(name, &KNOWN)
}

/// The arguments of a function, of which one may stand alone.
fn arguments(node: &Node) -> &[Node] {
    match &node.value {
        Value::List(items) => items,
        _ => std::slice::from_ref(node),
    }
}

/// The arguments of a function that takes only names and indexes.
fn names(given: &Node) -> Result<Vec<&str>, DocumentError> {
    arguments(given)
        .iter()
        .map(|one| one.scalar().ok_or_else(|| one.error("a name is expected here")))
        .collect()
}

impl Scope<'_> {
    /// The value itself, where an input or another property stands for it. `own` is the node template around it.
    pub(crate) fn value<'n>(&self, node: &'n Node, own: &str) -> Result<Cow<'n, Node>, DocumentError> {
        let mut found = Cow::Borrowed(node);
        for _ in 0..MAX_STEPS {
            let Some((name, given)) = call(&found) else { return Ok(found) };
            let next = match name {
                "get_input" => self.input(given)?,
                "get_property" => self.property(given, own)?,
                _ => return Ok(found),
            };
            self.findings.spend(node.at, next.weight())?;
            // Errors are told where the value is used.
            found = Cow::Owned(Node { at: node.at, ..next.clone() });
        }
        Err(node
            .error(format!("more than {MAX_STEPS} functions lead from here to each other: write the value")))
    }

    /// What lies behind keys and indexes in a value.
    fn walk<'n>(&self, from: &'n Node, path: &[&str]) -> Result<Option<&'n Node>, DocumentError> {
        let mut node = from;
        for step in path {
            let next = match &node.value {
                Value::List(items) => step.parse().ok().and_then(|index: usize| items.get(index)),
                Value::Map(entries) => {
                    self.findings.spend(from.at, entries.len().saturating_mul(step.len().max(1)))?;
                    node.get(step)
                }
                _ => None,
            };
            let Some(next) = next else { return Ok(None) };
            node = next;
        }
        Ok(Some(node))
    }

    fn input(&self, given: &Node) -> Result<&Node, DocumentError> {
        let path = names(given)?;
        let (name, path) = path.split_first().unwrap_or((&"", &[]));
        let input = self.inputs.get(*name).ok_or_else(|| {
            let known: Vec<&str> = self.inputs.keys().map(String::as_str).take(20).collect();
            given.error(format!("there is no input {name:?}; there are: {}", known.join(", ")))
        })?;
        let input = input.as_ref().map_err(Clone::clone)?;
        Ok(self.walk(input, path)?.unwrap_or_else(|| {
            self.findings
                .new_error(given.error(format!("the input {name} has nothing at {}", path.join(", "))));
            input
        }))
    }

    fn property(&self, given: &Node, own: &str) -> Result<&Node, DocumentError> {
        let path = names(given)?;
        let [group, first, rest @ ..] = &path[..] else {
            return Err(given.error("write it as { get_property: [ db, image ] }"));
        };
        let group = if *group == "SELF" { own } else { group };
        let of_capability = [&[group, "capabilities", first, "properties"], rest].concat();
        let of_node = [&[group, "properties", first], rest].concat();
        let found = match self.walk(self.nodes, &of_capability)?.filter(|_| !rest.is_empty()) {
            None => self.walk(self.nodes, &of_node)?,
            found => found,
        };
        found.ok_or_else(|| {
            given.error(format!("this document gives {group} no such property: {}", path.join(", ")))
        })
    }

    /// A text, with places for what other groups say.
    pub(crate) fn text(&self, node: &Node, own: &str) -> Result<Text, DocumentError> {
        self.text_within(node, own, 0)
    }

    fn text_within(&self, node: &Node, own: &str, depth: usize) -> Result<Text, DocumentError> {
        let node = self.value(node, own)?;
        self.findings.spend(node.at, STEP.saturating_add(node.scalar().map_or(0, str::len)))?;
        if let Some(text) = node.scalar() {
            return Ok(text.into());
        }
        if depth >= MAX_STEPS {
            return Err(node
                .error(format!("more than {MAX_STEPS} functions lie in each other here: write the value")));
        }
        let inner = |node: &Node| self.text_within(node, own, depth.saturating_add(1));
        match call(&node).map(|(name, given)| (name, given, arguments(given))) {
            Some(("concat", _, parts)) => join(parts, None, inner),
            Some(("join", _, [list, delimiter @ ..])) if delimiter.len() <= 1 => {
                join(arguments(self.value(list, own)?.as_ref()), delimiter.first(), inner)
            }
            Some(("join", given, _)) => Err(given.error("write it as { join: [ [ a, b ], \",\" ] }")),
            Some(("token", given, parts)) => token(given, parts, inner),
            Some(("get_attribute", given, _)) => self.attribute(given, own).map(|piece| Text(vec![piece])),
            Some((name, ..)) => Err(node.error(format!(
                "machines have nothing that {name} could give; there are {}",
                KNOWN.join(", ")
            ))),
            None => Err(node.error(match misspelt(&node) {
                Some(name) => format!("there is no such function: did you mean {name}?"),
                None if node.value == Value::Null => {
                    "this has no value: give it one, or \"\" for an empty text".to_owned()
                }
                None => NO_TEXT.to_owned(),
            })),
        }
    }

    fn attribute(&self, given: &Node, own: &str) -> Result<Piece, DocumentError> {
        let [group, attribute] = arguments(given) else {
            return Err(given.error("write it as { get_attribute: [ db, host_name ] }"));
        };
        let name = group.scalar().unwrap_or_default();
        let name = if name == "SELF" { own } else { name };
        if self.nodes.get(name).is_none() {
            return Err(group.error(format!("there is no node template {name:?} in this document")));
        }
        let wanted = attribute.scalar().unwrap_or_default();
        let attribute = Attribute::ALL.into_iter().find(|one| one.as_str() == wanted).ok_or_else(|| {
            let known = Attribute::ALL.map(Attribute::as_str).join(", ");
            attribute.error(format!("machines have no attribute {wanted:?}; there are: {known}"))
        })?;
        Ok(Piece::Of { group: plain_name(name), attribute })
    }
}

fn join(
    parts: &[Node],
    delimiter: Option<&Node>,
    text_of: impl Fn(&Node) -> Result<Text, DocumentError>,
) -> Result<Text, DocumentError> {
    let mut text = Text::default();
    for (at, part) in parts.iter().enumerate() {
        if let Some(delimiter) = delimiter.filter(|_| at > 0) {
            text.push(text_of(delimiter)?);
        }
        text.push(text_of(part)?);
    }
    Ok(text)
}

/// One of the parts of a text between any of some characters; the first has the number 0.
fn token(
    given: &Node,
    parts: &[Node],
    text_of: impl Fn(&Node) -> Result<Text, DocumentError>,
) -> Result<Text, DocumentError> {
    let plain = |node: &Node| {
        text_of(node)?
            .plain()
            .ok_or_else(|| node.error("token cannot split what other machines say: split it in a script"))
    };
    let [text, characters, index] = parts else {
        return Err(given.error("write it as { token: [ \"a:b\", \":\", 1 ] }"));
    };
    let (text, characters): (_, std::collections::BTreeSet<char>) =
        (plain(text)?, plain(characters)?.chars().collect());
    let part =
        plain(index)?.parse().ok().and_then(|index| text.split(|c| characters.contains(&c)).nth(index));
    part.map(Text::from).ok_or_else(|| index.error("the text has no part of this number; the first is 0"))
}

/// The value of each declared input. One that is at fault has none, and its error is what using it gives.
pub(crate) type InputValues = BTreeMap<String, Result<Node, DocumentError>>;
