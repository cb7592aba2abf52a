//! The canonical text of a document, in YAML, and the same as JSON.

use serde_json::{Map, Value as Json};

use crate::{
    write::Out,
    yaml::{Node, Value},
};

/// Keys in the order in which people read them; all others follow by name.
const ORDER: [&str; 19] = [
    "tosca_definitions_version",
    "metadata",
    "template_name",
    "description",
    "imports",
    "topology_template",
    "inputs",
    "node_templates",
    "policies",
    "outputs",
    "type",
    "targets",
    "default",
    "properties",
    "capabilities",
    "artifacts",
    "requirements",
    "host",
    "file",
];

/// Aliases and merges are written out, comments are gone, keys are sorted; lists keep their order, which has a meaning.
pub(super) fn text(document: &Node) -> String {
    let mut document = out(document);
    if let Out::Map(entries) = &mut document {
        // It holds only what aliases stand for.
        entries.retain(|(name, _)| name != "dsl_definitions");
    }
    document.document()
}

fn out(node: &Node) -> Out {
    match &node.value {
        Value::Null => Out::Number("null".to_owned()),
        Value::Scalar(text) => Out::Text(text.clone()),
        Value::Literal(text) => Out::Number(text.clone()),
        Value::List(items) => Out::List(items.iter().map(out).collect()),
        Value::Map(entries) => {
            let name = |key: &Node| key.scalar().unwrap_or_default().to_owned();
            let mut entries: Vec<_> = entries.iter().map(|(key, value)| (name(key), out(value))).collect();
            entries.sort_by_cached_key(|(name, _)| {
                let rank = ORDER.iter().position(|one| one == name).unwrap_or(ORDER.len());
                (rank, name.clone())
            });
            Out::Map(entries)
        }
    }
}

pub(super) fn json(node: &Node) -> Json {
    match &node.value {
        Value::Null => Json::Null,
        Value::Scalar(text) => Json::from(text.as_str()),
        // Only what JSON reads too is a literal.
        Value::Literal(text) => serde_json::from_str(text).unwrap_or_else(|_| Json::from(text.as_str())),
        Value::List(items) => items.iter().map(json).collect(),
        Value::Map(entries) => {
            let entry =
                |(key, value): &(Node, Node)| (key.scalar().unwrap_or_default().to_owned(), json(value));
            Json::Object(entries.iter().map(entry).collect::<Map<_, _>>())
        }
    }
}
