//! From the text of a document to a checked [`Specification`].

use std::collections::BTreeMap;

use alloy_primitives::B256;
use sublet_market::{
    Traits,
    amount::{parse_amount, parse_duration},
    limits::SSH_PORT,
    manifest::check_image,
};

use super::{
    Artifact, MOST_BYTES, MOST_NAME_BYTES, MOST_WORKERS, Probe, Specification, Terms, WorkerGroup, canonical,
};
use crate::{
    DocumentError, Inputs,
    allot::Groups,
    expression::Scope,
    model::{MOST_GROUPS, Machine},
    read::{
        VERSION, describe,
        fields::{Fields, entries, items, named},
        group::{DEFAULT_UNIT, Values, read_machine, read_size},
        inputs,
    },
    yaml::{self, Node},
};

const TYPES: &str = "infra_types.yaml";
const OPERATOR: &str = "sublet.nodes.Operator";
const WORKER: &str = "sublet.nodes.Worker";
const GROUP: &str = "sublet.nodes.Group";
const PROXY: &str = "sublet.nodes.Proxy";
/// Tests of one validator: each is a connection that every validator opens.
const MOST_TESTS: usize = 8;
const VALIDATOR: &str = "sublet.nodes.Validator";

impl Default for Terms {
    fn default() -> Self {
        Self {
            seat_stake: 1_000_000_000_000_000_000,
            least_seats: 1,
            most_hosts: 1_000,
            epoch_seconds: 3_600,
            leave_seconds: 604_800,
            most_misses: 3,
            pay: 0,
        }
    }
}

impl Specification {
    /// Reads a document in YAML or JSON. Inputs have the values that it gives them itself: the chain keeps no others.
    ///
    /// # Errors
    /// The first thing that is wrong, with its line and column.
    pub fn read(text: &str) -> Result<Self, DocumentError> {
        let document = yaml::load(text)?;
        let mut head = Fields::of(&document, "the document")?;
        let version = head.need("tosca_definitions_version")?;
        if version.scalar() != Some(VERSION) {
            return Err(version.error(format!("only {VERSION} is read: write that")));
        }
        let metadata = head.need("metadata")?;
        let name = metadata.get("template_name").unwrap_or(metadata);
        let name = check_name(name, name.scalar().unwrap_or_default())?;
        let description = describe(head.take("description"));
        for import in head.take("imports").map_or(Ok(&[][..]), |node| items(node, "imports"))? {
            let file = import.scalar().or_else(|| import.get("file")?.scalar()).unwrap_or_default();
            if file.rsplit('/').next() != Some(TYPES) {
                return Err(import.error(format!("only {TYPES} can be imported: write types out here")));
            }
        }
        let topology = head.need("topology_template")?;
        head.end()?;
        let (terms, groups) = read_topology(topology)?;
        let text = canonical::text(&document);
        if text.len() > MOST_BYTES {
            return Err(DocumentError::whole(format!(
                "the specification has {} bytes, at most {MOST_BYTES} fit on chain: let user data fetch large files",
                text.len()
            )));
        }
        let read = Self { name, description, terms, groups, text };
        if read.workers() == 0 || read.workers() > MOST_WORKERS {
            let count = read.workers();
            return Err(topology.error(format!("there are {count} workers: give from 1 to {MOST_WORKERS}")));
        }
        Ok(read)
    }

    /// The canonical document as JSON.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        yaml::load(&self.text).map_or(serde_json::Value::Null, |document| canonical::json(&document))
    }
}

fn check_name(node: &Node, name: &str) -> Result<String, DocumentError> {
    let is_plain =
        name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    let starts_well = name.starts_with(|first: char| first.is_ascii_lowercase());
    if is_plain && starts_well && !name.ends_with('-') && name.len() <= MOST_NAME_BYTES {
        return Ok(name.to_owned());
    }
    Err(node.error(format!(
        "{name:?} is no name here: write 1 to {MOST_NAME_BYTES} of a-z 0-9 -, a letter first, as machines are called by it"
    )))
}

fn read_topology(topology: &Node) -> Result<(Terms, Vec<WorkerGroup>), DocumentError> {
    let mut fields = Fields::of(topology, "the topology_template")?;
    fields.skip(&["description"]);
    let inputs = inputs::read(fields.take("inputs"), &Inputs::new())?;
    let (nodes, policies) = (fields.need("node_templates")?, fields.take("policies"));
    fields.end()?;
    let scope = Scope { inputs, nodes: Some(nodes) };
    let mut reader = Reader { scope: &scope, workers: BTreeMap::new(), groups: Vec::new() };
    let all = entries(nodes, "node_templates")?;
    if all.len() > MOST_GROUPS {
        return Err(
            nodes.error(format!("there are more than {MOST_GROUPS} node templates: join some of them"))
        );
    }
    for (name, node) in &all {
        let kind = node.get("type").and_then(Node::scalar).unwrap_or_default();
        if ![OPERATOR, WORKER, GROUP, PROXY, VALIDATOR].contains(&kind) {
            return Err(node.error(format!(
                "the type {kind:?} of {name} is not known; there are {OPERATOR}, {WORKER}, {GROUP}, {PROXY}, {VALIDATOR}"
            )));
        }
    }
    // Workers first: groups are composed of them, and validators test groups.
    for kinds in [&[OPERATOR, WORKER][..], &[GROUP, PROXY], &[VALIDATOR]] {
        for (name, node) in &all {
            let kind = node.get("type").and_then(Node::scalar).unwrap_or_default();
            if kinds.contains(&kind) {
                check_name(node, name)?;
                reader.node(name, kind, node)?;
            }
        }
    }
    let mut groups = reader.groups;
    groups.sort_by(|one, other| one.name.cmp(&other.name));
    Ok((read_policies(&scope, policies)?, groups))
}

struct Reader<'a> {
    scope: &'a Scope<'a>,
    workers: BTreeMap<String, (Machine, Artifact)>,
    groups: Vec<WorkerGroup>,
}

impl Reader<'_> {
    fn node(&mut self, name: &str, kind: &str, node: &Node) -> Result<(), DocumentError> {
        let values = Values { scope: self.scope, own: name };
        let mut fields = Fields::of(node, format!("the node template {name}"))?;
        fields.skip(&["type", "description", "metadata"]);
        match kind {
            OPERATOR => fields.end(),
            WORKER => {
                let worker = read_worker(&values, &mut fields)?;
                self.target(&mut fields, "operated_by", &[OPERATOR])?;
                fields.end()?;
                self.workers.insert(name.to_owned(), worker);
                Ok(())
            }
            VALIDATOR => {
                let (tests, place) = read_tests(&values, &mut fields)?;
                let target = self.target(&mut fields, "validates", &[GROUP, PROXY])?;
                fields.end()?;
                for group in self.groups.iter_mut().filter(|group| group.name == target) {
                    if let Some(test) = tests.iter().find(|test| !test.fits(&group.machine.unit)) {
                        return Err(place.error(format!(
                            "no worker of {target} can pass `{test}`: it has {} processors and {} MiB, and its system needs some of that",
                            group.machine.unit.vcpus, group.machine.unit.memory_mib
                        )));
                    }
                    // What is tested has to be open.
                    let ports = tests.iter().filter_map(Probe::port).filter(|port| *port != SSH_PORT);
                    group.machine.ports.extend(ports);
                    group.machine.ports.sort_unstable();
                    group.machine.ports.dedup();
                    group.tests.extend(tests.iter().cloned());
                }
                Ok(())
            }
            _ => {
                let mut properties =
                    Fields::of(fields.need("properties")?, format!("the properties of {name}"))?;
                let (count, workers) = (properties.take("count"), properties.need("workers")?);
                properties.end()?;
                let count = count.map_or(Ok(1), |node| values.number(node))?;
                let size = Groups { count, workers: values.number(workers)? };
                let of = self.target(&mut fields, "composed_of", &[WORKER])?;
                fields.end()?;
                let Some((machine, artifact)) = self.workers.get(&of).cloned() else { return Ok(()) };
                self.groups.push(WorkerGroup {
                    name: name.to_owned(),
                    size,
                    machine,
                    artifact,
                    tests: Vec::new(),
                });
                Ok(())
            }
        }
    }

    /// The one node template that a requirement names.
    fn target(&self, fields: &mut Fields<'_>, what: &str, kinds: &[&str]) -> Result<String, DocumentError> {
        let node = fields.need("requirements")?;
        let [(name, target)] = named(node, "requirements")?[..] else {
            return Err(node.error(format!("exactly one requirement is expected here: `- {what}: NAME`")));
        };
        let wanted = target.scalar().or_else(|| target.get("node")?.scalar()).unwrap_or_default();
        let found = self.scope.nodes.and_then(|nodes| nodes.get(wanted));
        let kind = found.and_then(|node| node.get("type")?.scalar()).unwrap_or_default();
        if name == what && kinds.contains(&kind) {
            return Ok(wanted.to_owned());
        }
        Err(target
            .error(format!("write `- {what}: NAME` with a node template of the type {}", kinds.join(" or "))))
    }
}

fn read_worker(values: &Values<'_>, fields: &mut Fields<'_>) -> Result<(Machine, Artifact), DocumentError> {
    let (mut unit, mut tee) = (DEFAULT_UNIT, None);
    if let Some(node) = fields.take("capabilities") {
        let mut capabilities = Fields::of(node, "capabilities")?;
        if let Some(size) = capabilities.take("host").and_then(|host| host.get("properties")) {
            read_size(values, size, &mut unit)?;
        }
        if let Some(kind) = capabilities.take("tee").and_then(|tee| tee.get("properties")?.get("kind")) {
            tee = Some(format!("tee={}", values.plain(kind)?));
        }
        capabilities.end()?;
    }
    let own = values.own;
    let nothing = Node { at: yaml::Place::default(), value: yaml::Value::Null };
    let given = fields.take("properties").unwrap_or(&nothing);
    let mut properties = Fields::of(given, format!("the properties of {own}"))?;
    let mut machine = read_machine(values, &mut properties, unit)?;
    properties.end()?;
    let mut texts = machine.environment.values().chain(&machine.user_data);
    if texts.any(|text| text.plain().is_none()) {
        return Err(
            given.error("workers cannot name each other's attributes: they are at other hosts in each epoch")
        );
    }
    let traits = machine.traits.iter().map(str::to_owned).chain(tee);
    machine.traits = Traits::new(traits).map_err(|error| given.error(error.to_string()))?;
    let artifact = match fields.take("artifacts") {
        Some(node) => read_artifact(values, node)?,
        None => Artifact {
            name: own.to_owned(),
            kind: "image".to_owned(),
            uri: machine.image.clone(),
            sha256: None,
        },
    };
    machine.image.clear();
    Ok((machine, artifact))
}

fn read_artifact(values: &Values<'_>, node: &Node) -> Result<Artifact, DocumentError> {
    let [("image", image)] = entries(node, "artifacts")?[..] else {
        return Err(node.error("a worker has one artifact: image: { type: sublet.artifacts.Image, file: … }"));
    };
    let mut fields = Fields::of(image, "the artifact image")?;
    fields.skip(&["type", "description"]);
    let (file, checksum) = (fields.need("file")?, fields.take("checksum"));
    if let Some(kind) = fields.take("checksum_algorithm").filter(|kind| kind.scalar() != Some("SHA-256")) {
        return Err(kind.error("the checksum_algorithm is SHA-256"));
    }
    fields.end()?;
    let digest = |node: &Node| {
        values.parse(node, |text| text.parse::<B256>().map_err(|_| "write the 64 digits of a SHA-256"))
    };
    let sha256 = checksum.map(digest).transpose()?;
    let artifact =
        Artifact { name: values.own.to_owned(), kind: "image".to_owned(), uri: values.plain(file)?, sha256 };
    let image = artifact.image(Some("https://gateway")).unwrap_or_default();
    check_image(&image).map_err(|error| file.error(format!("{error}; the digest goes into `checksum`")))?;
    Ok(artifact)
}

/// Some tests, and where they stand.
fn read_tests<'a>(
    values: &Values<'_>,
    fields: &mut Fields<'a>,
) -> Result<(Vec<Probe>, &'a Node), DocumentError> {
    let mut properties = Fields::of(fields.need("properties")?, format!("the properties of {}", values.own))?;
    let tests = properties.need("tests")?;
    properties.end()?;
    let all = items(tests, "tests")?;
    if all.len() > MOST_TESTS {
        return Err(
            tests.error(format!("there are more than {MOST_TESTS} tests: let one answer for several"))
        );
    }
    let read = all.iter().map(|item| values.parse(item, str::parse::<Probe>));
    Ok((read.collect::<Result<_, _>>()?, tests))
}

fn read_policies(scope: &Scope<'_>, policies: Option<&Node>) -> Result<Terms, DocumentError> {
    let (values, mut terms) = (Values { scope, own: "" }, Terms::default());
    for (name, policy) in policies.map_or(Ok(Vec::new()), |node| named(node, "policies"))? {
        let mut fields = Fields::of(policy, format!("the policy {name}"))?;
        fields.skip(&["description", "metadata", "targets"]);
        let (kind, given) = (fields.need("type")?, fields.need("properties")?);
        fields.end()?;
        let mut properties = Fields::of(given, format!("the properties of {name}"))?;
        let mut read = |key, set: &mut dyn FnMut(&Node) -> Result<(), DocumentError>| {
            properties.take(key).map_or(Ok(()), set)
        };
        match kind.scalar() {
            Some("sublet.policies.Stake") => {
                read("seat", &mut |node| {
                    values.parse(node, parse_amount).map(|seat| terms.seat_stake = seat)
                })?;
                read("least_seats", &mut |node| values.number(node).map(|seats| terms.least_seats = seats))?;
                read("most_misses", &mut |node| values.number(node).map(|most| terms.most_misses = most))?;
                read("leave_after", &mut |node| {
                    values.parse(node, parse_duration).map(|after| terms.leave_seconds = after)
                })?;
            }
            Some("sublet.policies.Decentralization") => {
                read("most_operators", &mut |node| values.number(node).map(|most| terms.most_hosts = most))?;
                read("epoch", &mut |node| {
                    values.parse(node, parse_duration).map(|epoch| terms.epoch_seconds = epoch)
                })?;
            }
            Some("sublet.policies.Pay") => {
                read("worker", &mut |node| values.parse(node, parse_amount).map(|pay| terms.pay = pay))?;
            }
            _ => {
                return Err(kind.error(
                    "there are sublet.policies.Stake, sublet.policies.Decentralization and sublet.policies.Pay",
                ));
            }
        }
        properties.end()?;
    }
    Ok(terms)
}
