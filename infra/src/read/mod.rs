//! From the text of a document to a checked [`Template`].

pub(crate) mod fields;
pub(crate) mod group;
pub(crate) mod inputs;
mod policies;

use std::collections::{BTreeMap, BTreeSet};

use self::fields::{Fields, entries, items};
use crate::{
    DocumentError, Extras, Text,
    expression::Scope,
    model::{Budget, Group, MAX_NAME_BYTES, MOST_GROUPS, Template},
    text::{Attribute, Piece},
    yaml::{self, Node},
};

/// Values for the inputs of a document, by name; a text each, or a list in YAML or JSON.
pub type Inputs = BTreeMap<String, String>;

pub(crate) const VERSION: &str = "tosca_simple_yaml_1_3";
/// The file with our types: known by heart, whatever folder it is said to be in.
const TYPES: &str = "sublet_types.yaml";

impl Template {
    /// Reads a document in YAML or JSON and puts the inputs in. `name` takes the place of the document's own.
    ///
    /// # Errors
    /// The first thing that is wrong, with its line and column.
    pub fn read(text: &str, name: Option<&str>, inputs: &Inputs) -> Result<Self, DocumentError> {
        match Self::read_with_extras(text, name, inputs)? {
            (template, extras) if extras == Extras::default() => Ok(template),
            _ => {
                Err(DocumentError::whole("a Template cannot hold paid_ahead: use Template::read_with_extras"))
            }
        }
    }

    /// The same, with the settings that stand beside a template.
    ///
    /// # Errors
    /// As [`Template::read`].
    pub fn read_with_extras(
        text: &str,
        name: Option<&str>,
        inputs: &Inputs,
    ) -> Result<(Self, Extras), DocumentError> {
        let document = yaml::load(text)?;
        let mut head = Fields::of(&document, "the document")?;
        let version = head.need("tosca_definitions_version")?;
        if version.scalar() != Some(VERSION) {
            return Err(version.error(format!("only {VERSION} is read: write that")));
        }
        let metadata = head.take("metadata");
        let named_so =
            metadata.and_then(|metadata| metadata.get("template_name")).or(head.take("template_name"));
        let name = match (name, named_so) {
            (Some(name), _) => check_name(name, "a deployment").map_err(DocumentError::whole)?,
            (None, Some(node)) => node_name(node, node.scalar().unwrap_or_default(), "a deployment")?,
            (None, None) => {
                return Err(DocumentError::whole(
                    "the deployment has no name: write metadata: { template_name: shop }",
                ));
            }
        };
        head.skip(&["dsl_definitions", "template_author", "template_version"]);
        let description = describe(head.take("description"));
        if let Some(imports) = head.take("imports") {
            check_imports(imports)?;
        }
        let topology = head.need("topology_template")?;
        head.end()?;
        let mut extras = Extras::default();
        let template = read_topology(topology, name, description, inputs, &mut extras)?;
        check_order(&template, topology)?;
        Ok((template, extras))
    }
}

pub(crate) fn describe(node: Option<&Node>) -> String {
    node.and_then(Node::scalar).map(|text| text.trim().to_owned()).unwrap_or_default()
}

fn check_imports(imports: &Node) -> Result<(), DocumentError> {
    for import in items(imports, "imports")? {
        let file = import.scalar().or_else(|| import.get("file")?.scalar()).unwrap_or_default();
        if file.rsplit('/').next() != Some(TYPES) {
            return Err(import.error(format!(
                "only {TYPES} can be imported, which is known by heart: write types out here"
            )));
        }
    }
    Ok(())
}

fn read_topology(
    topology: &Node,
    name: String,
    description: String,
    given: &Inputs,
    extras: &mut Extras,
) -> Result<Template, DocumentError> {
    let mut fields = Fields::of(topology, "the topology_template")?;
    fields.skip(&["description"]);
    let inputs = inputs::read(fields.take("inputs"), given)?;
    let nodes = fields.need("node_templates")?;
    let (policies, outputs) = (fields.take("policies"), fields.take("outputs"));
    fields.end()?;
    let scope = Scope { inputs, nodes: Some(nodes) };
    let mut groups: BTreeMap<String, Group> = BTreeMap::new();
    for (name, node) in entries(nodes, "node_templates")? {
        let name = node_name(node, name, "a node template")?;
        if groups.len() >= MOST_GROUPS {
            return Err(node
                .error(format!("there are more than {MOST_GROUPS} node templates: divide the deployment")));
        }
        let group = group::read(&scope, &name, node, extras)?;
        groups.insert(name, group);
    }
    if groups.is_empty() {
        return Err(nodes.error("there is no node template: describe at least one machine"));
    }
    let mut template = Template {
        name,
        description,
        groups,
        budget: Budget::default(),
        apart: Vec::new(),
        outputs: BTreeMap::new(),
    };
    if let Some(policies) = policies {
        policies::read(&scope, policies, &mut template)?;
    }
    for (name, output) in outputs.map_or(Ok(Vec::new()), |outputs| entries(outputs, "outputs"))? {
        let mut fields = Fields::of(output, format!("the output {name}"))?;
        fields.skip(&["description", "type"]);
        let value = scope.text(fields.need("value")?, "")?;
        fields.end()?;
        template.outputs.insert(name.to_owned(), value);
    }
    Ok(template)
}

/// Names become parts of host names and names of networks: `shop-web-1`, `web-1.shop`.
fn check_name(name: &str, what: &str) -> Result<String, String> {
    let starts_well = name.starts_with(|first: char| first.is_ascii_lowercase());
    let is_plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    if starts_well && is_plain && name.len() <= MAX_NAME_BYTES {
        return Ok(name.to_owned());
    }
    Err(format!(
        "{name:?} cannot name {what}: write 1 to {MAX_NAME_BYTES} of a-z and 0-9, a letter first, as machines are called by it"
    ))
}

fn node_name(node: &Node, name: &str, what: &str) -> Result<String, DocumentError> {
    check_name(name, what).map_err(|text| node.error(text))
}

/// Whoever waits for others must not be waited for by them.
fn check_order(template: &Template, topology: &Node) -> Result<(), DocumentError> {
    let order: BTreeSet<&str> = template.order().into_iter().collect();
    let stuck: Vec<&str> =
        template.groups.keys().map(String::as_str).filter(|name| !order.contains(name)).collect();
    if stuck.is_empty() {
        return Ok(());
    }
    let nodes = topology.get("node_templates").unwrap_or(topology);
    let first = stuck.first().and_then(|name| nodes.get(name)).unwrap_or(nodes);
    Err(first.error(format!(
        "these wait for each other, so none can start: {}; remove a dependency, or ask for host_name, which is known before",
        stuck.join(", ")
    )))
}

/// The groups whose machines have to be there before a text can be written.
fn waits_for(text: &Text) -> impl Iterator<Item = &str> {
    text.0.iter().filter_map(|piece| match piece {
        Piece::Of { group, attribute: Attribute::PrivateAddress | Attribute::PublicAddress } => {
            Some(group.as_str())
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests;
