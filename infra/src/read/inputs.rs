//! The inputs of a document: what is given for them, or what they say themselves.

use std::collections::BTreeMap;

use super::{
    Inputs,
    constraints::{Kind, keeps},
    fields::{Fields, each, named},
};
use crate::{
    DocumentError,
    expression::InputValues,
    findings::Findings,
    yaml::{self, Node, Value},
};

pub(crate) fn read(findings: &Findings, declared: Option<&Node>, given: &Inputs) -> InputValues {
    let mut values = BTreeMap::new();
    for (name, declaration) in each(findings, declared, "inputs") {
        values.insert(name.to_owned(), value(findings, name, declaration, given.get(name)));
    }
    for unknown in given.keys().filter(|name| !values.contains_key(*name)).take(1) {
        let known: Vec<&str> = values.keys().map(String::as_str).collect();
        let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
        let text = format!("the document has no input {unknown:?}; it has: {known}");
        findings.error(DocumentError::whole(text));
    }
    values
}

fn value(
    findings: &Findings,
    name: &str,
    declaration: &Node,
    given: Option<&String>,
) -> Result<Node, DocumentError> {
    let mut fields = Fields::of(findings, declaration, format!("the input {name}"));
    fields.skip(&["description", "status", "metadata"]);
    let is_required = fields.take("required").is_none_or(|node| node.scalar() != Some("false"));
    let kind = fields.read("type", Kind::of).unwrap_or(Kind::ANY);
    let (default, constraints) = (fields.take("default"), fields.section("constraints"));
    let entry_schema = fields.take("entry_schema");
    let value = match (given, default) {
        (Some(text), _) if kind.is_structured() => yaml::load(text, findings)
            .map_err(|error| DocumentError::whole(format!("the value of the input {name}: {error}"))),
        (Some(text), _) => Ok(Node::new(declaration.at, Value::Scalar(text.clone()))),
        (None, Some(default)) => Ok(default.clone()),
        (None, None) => {
            Err(declaration.error(format!("the input {name} has no value: give --input {name}=…")))
        }
    };
    let value = value.inspect_err(|error| {
        if is_required || given.is_some() {
            findings.error(error.clone());
        }
    })?;
    let what = format!("the input {name}");
    // 34d856f3 took any text for a size or a time.
    let is_new = kind.name().starts_with("scalar-unit.") && value.scalar().is_some();
    let report = if is_new { Findings::new_error } else { Findings::error };
    check(findings, (&what, &value), (kind, constraints), report);
    if let Some(schema) = entry_schema {
        check_entries(findings, (&format!("an entry of {what}"), &value), schema);
    }
    Ok(value)
}

fn check(
    findings: &Findings,
    (what, value): (&str, &Node),
    (kind, constraints): (Kind<'_>, Option<&Node>),
    report: fn(&Findings, DocumentError),
) {
    if !kind.holds(value) {
        return report(findings, value.error(format!("{what} is no {}", kind.name())));
    }
    for (rule, bound) in named(findings, constraints, "constraints") {
        match keeps(findings, kind, value, (rule, bound)) {
            Ok(true) => {}
            Ok(false) => report(
                findings,
                bound.error(format!("{what} breaks its constraint {rule}: give another value")),
            ),
            Err(error) => return report(findings, error),
        }
    }
}

fn check_entries(findings: &Findings, (what, value): (&str, &Node), schema: &Node) {
    let (kind, constraints) = if schema.scalar().is_some() {
        (Some(schema), None)
    } else {
        let mut fields = Fields::newly_checked(findings, schema, "the entry_schema");
        fields.skip(&["description"]);
        (fields.need("type"), fields.section("constraints"))
    };
    let Some(kind) = kind.and_then(|node| Kind::of(node).map_err(|error| findings.new_error(error)).ok())
    else {
        return;
    };
    let entries: Vec<&Node> = match &value.value {
        Value::List(items) => items.iter().collect(),
        Value::Map(entries) => entries.iter().map(|(_, value)| value).collect(),
        _ => Vec::new(),
    };
    for entry in entries {
        if findings.keep(findings.spend(entry.at, schema.weight())).is_none() {
            return;
        }
        check(findings, (what, entry), (kind, constraints), Findings::new_error);
    }
}
