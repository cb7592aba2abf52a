//! One node template: a group of equal machines.

use std::{
    collections::{BTreeMap, BTreeSet},
    str::FromStr,
};

use sublet_market::{
    Resources, Traits,
    amount::{parse_duration, parse_gib, parse_mib, parse_rate},
    given,
    limits::{MAX_PORTS, MAX_SSH_KEY_BYTES, MAX_SSH_KEYS, MAX_USER_DATA_BYTES, MAX_VARIABLES, SSH_PORT},
    manifest::{check_environment, check_image},
};

use super::{
    fields::{Fields, entries, items, named},
    waits_for,
};
use crate::{
    DocumentError, Extras, Text,
    expression::Scope,
    model::{Group, Instances, MOST_INSTANCES, Machine, Prefer, Restart},
    text::Piece,
    yaml::Node,
};

const MACHINE: &str = "sublet.nodes.Machine";
const DEFAULT_IMAGE: &str = "tiny";
const DEFAULT_LEASE_SECONDS: u32 = 3_600;
/// A machine that says nothing of its size.
pub(crate) const DEFAULT_UNIT: Resources =
    Resources { vcpus: 1, memory_mib: 512, disk_gib: 1, gpus: 0, disk_iops: 0, net_mbps: 0 };

/// Reads values of one node template.
pub(crate) struct Values<'a> {
    pub(crate) scope: &'a Scope<'a>,
    pub(crate) own: &'a str,
}

impl Values<'_> {
    /// A text that depends on nobody, read by `parse`.
    pub(crate) fn parse<T, E: ToString>(
        &self,
        node: &Node,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<T, DocumentError> {
        let text = self.plain(node)?;
        parse(&text).map_err(|error| node.error(error.to_string()))
    }

    pub(crate) fn plain(&self, node: &Node) -> Result<String, DocumentError> {
        let text = self.scope.text(node, self.own)?;
        text.plain().ok_or_else(|| node.error("this cannot depend on other machines: write the value"))
    }

    pub(crate) fn number<T: FromStr>(&self, node: &Node) -> Result<T, DocumentError> {
        self.parse(node, |text| {
            text.parse().map_err(|_| format!("{text:?} is not a number that can be here"))
        })
    }

    fn list<T>(
        &self,
        node: Option<&Node>,
        what: &str,
        read: impl Fn(&Node) -> Result<T, DocumentError>,
    ) -> Result<Vec<T>, DocumentError> {
        let Some(node) = node else { return Ok(Vec::new()) };
        let list = self.scope.value(node, self.own)?;
        items(&list, what)?.iter().map(read).collect()
    }
}

pub(super) fn read(
    scope: &Scope<'_>,
    name: &str,
    node: &Node,
    extras: &mut Extras,
) -> Result<Group, DocumentError> {
    let values = Values { scope, own: name };
    let mut fields = Fields::of(node, format!("the node template {name}"))?;
    let kind = fields.need("type")?;
    if kind.scalar() != Some(MACHINE) {
        let found = kind.scalar().unwrap_or_default();
        return Err(kind.error(format!("the node type {found:?} is not known; there is {MACHINE}")));
    }
    fields.skip(&["description", "metadata"]);
    let (unit, instances) = read_capabilities(&values, fields.take("capabilities"))?;
    let after = read_requirements(scope, name, fields.take("requirements"))?;
    let mut properties = Fields::of(fields.need("properties")?, format!("the properties of {name}"))?;
    fields.end()?;
    let price = properties.need("max_price")?;
    let lease = properties.take("lease");
    if let Some(node) = properties.take("paid_ahead") {
        extras.paid_ahead.insert(name.to_owned(), read_lease(&values, node)?);
    }
    let min_points = properties.take("min_points");
    let restart = properties.take("restart");
    let machine = read_machine(&values, &mut properties, unit)?;
    properties.end()?;
    let texts = machine.environment.values().chain(&machine.user_data);
    let waited: BTreeSet<String> = texts.flat_map(waits_for).map(str::to_owned).collect();
    Ok(Group {
        machine,
        instances,
        max_rate: values.parse(price, parse_rate)?,
        lease_seconds: lease.map_or(Ok(DEFAULT_LEASE_SECONDS), |node| read_lease(&values, node))?,
        min_points: min_points.map_or(Ok(0), |node| values.number(node))?,
        restart: restart.map_or(Ok(Restart::Always), |node| values.parse(node, read_restart))?,
        after: after.into_iter().chain(waited).collect(),
        spread: None,
        prefer: Prefer::Cheapest,
        scaling: None,
        at_once: 1,
        saving_percent: None,
        migrates: false,
    })
}

fn read_lease(values: &Values<'_>, node: &Node) -> Result<u32, DocumentError> {
    let seconds = values.parse(node, parse_duration)?;
    given::LEASE.check(seconds).map_err(|error| node.error(error.to_string()))?;
    Ok(seconds)
}

fn read_restart(text: &str) -> Result<Restart, String> {
    match text {
        "always" => Ok(Restart::Always),
        "on-failure" => Ok(Restart::OnFailure),
        "never" => Ok(Restart::Never),
        _ => Err(format!("{text:?} is no way to restart; there are: always, on-failure, never")),
    }
}

pub(crate) fn read_machine(
    values: &Values<'_>,
    properties: &mut Fields<'_>,
    unit: Resources,
) -> Result<Machine, DocumentError> {
    let image = properties.take("image");
    let image = image.map_or(Ok(DEFAULT_IMAGE.to_owned()), |node| {
        values.parse(node, |text| check_image(text).map(|()| text.to_owned()))
    })?;
    let user_data = properties.take("user_data").map(|node| read_user_data(values, node)).transpose()?;
    let mut environment = BTreeMap::new();
    if let Some(node) = properties.take("environment") {
        let map = values.scope.value(node, values.own)?;
        if entries(&map, "environment")?.len() > MAX_VARIABLES {
            return Err(node.error(format!(
                "there are more than {MAX_VARIABLES} variables: let user data write a file"
            )));
        }
        for (name, value) in entries(&map, "environment")? {
            let text = values.scope.text(value, values.own)?;
            let sample = text.plain().unwrap_or_default();
            check_environment(&[(name.to_owned(), sample)].into()).map_err(|_| {
                value.error(format!(
                    "{name} cannot be a variable: its name has A-Z a-z 0-9 _, its value one line"
                ))
            })?;
            environment.insert(name.to_owned(), text);
        }
    }
    let (ports, udp_ports) = read_ports(values, properties.take("ports"))?;
    let keys_at = properties.take("ssh_keys");
    let ssh_keys = values.list(keys_at, "ssh_keys", |node| read_key(values, node))?;
    // The buyer's node adds its own.
    if let Some(node) = keys_at.filter(|_| ssh_keys.len() >= MAX_SSH_KEYS) {
        return Err(node.error(format!(
            "there are {} ssh keys, at most {} are possible",
            ssh_keys.len(),
            MAX_SSH_KEYS.saturating_sub(1)
        )));
    }
    let traits_at = properties.take("traits");
    let traits = values.list(traits_at, "traits", |node| values.plain(node))?;
    let traits = Traits::new(traits).map_err(|error| {
        traits_at
            .map_or_else(|| DocumentError::whole(error.to_string()), |node| node.error(error.to_string()))
    })?;
    Ok(Machine { unit, image, traits, user_data, environment, ports, udp_ports, ssh_keys })
}

/// What cloud-init would pass over without a word is said here.
fn read_user_data(values: &Values<'_>, node: &Node) -> Result<Text, DocumentError> {
    let text = values.scope.text(node, values.own)?;
    let begins =
        |start: &&str| matches!(text.0.first(), Some(Piece::Plain(first)) if first.starts_with(*start));
    if !["#", "Content-Type:", "MIME-Version:", "From "].iter().any(begins) {
        return Err(node.error(
            "machines pass this over: user data begins with #!, for a script, or with #cloud-config",
        ));
    }
    let bytes = text.plain().map_or(0, |text| text.len());
    if bytes > MAX_USER_DATA_BYTES {
        return Err(node.error(format!(
            "user data has {bytes} bytes, at most {MAX_USER_DATA_BYTES} are possible: let it fetch the rest"
        )));
    }
    Ok(text)
}

/// One line of a `.pub` file.
fn read_key(values: &Values<'_>, node: &Node) -> Result<String, DocumentError> {
    let key = values.plain(node)?;
    let is_key = !key.trim().is_empty() && key.len() <= MAX_SSH_KEY_BYTES && !key.contains(char::is_control);
    if is_key { Ok(key) } else { Err(node.error("this is no ssh key: paste one line of a .pub file")) }
}

/// Ports as `sublet rent --port` has them, ascending.
fn read_ports(values: &Values<'_>, node: Option<&Node>) -> Result<(Vec<u16>, Vec<u16>), DocumentError> {
    let read =
        |port: &Node| {
            let text = values.plain(port)?;
            let (number, is_udp) =
                text.strip_suffix("/udp").map_or((text.as_str(), false), |number| (number, true));
            match number.parse::<u16>() {
                Ok(number) if number > 0 && (is_udp || number != SSH_PORT) => Ok((is_udp, number)),
                _ => Err(port
                    .error(format!("{text:?} is no port to open: write 80 or 53/udp; ssh's is always open"))),
            }
        };
    let all = values.list(node, "ports", read)?;
    let all: BTreeSet<(bool, u16)> = all.into_iter().collect();
    if let Some(node) = node.filter(|_| all.len() >= MAX_PORTS) {
        return Err(node.error(format!(
            "there are {} ports, at most {} are possible",
            all.len(),
            MAX_PORTS.saturating_sub(1)
        )));
    }
    let of =
        |wanted: bool| all.iter().filter(|(is_udp, _)| *is_udp == wanted).map(|(_, port)| *port).collect();
    Ok((of(false), of(true)))
}

fn read_capabilities(
    values: &Values<'_>,
    node: Option<&Node>,
) -> Result<(Resources, Instances), DocumentError> {
    let mut unit = DEFAULT_UNIT;
    let mut instances = Instances { min: 1, max: 1, start: 1 };
    let Some(node) = node else { return Ok((unit, instances)) };
    let mut capabilities = Fields::of(node, "capabilities")?;
    if let Some(host) = capabilities.take("host") {
        let mut fields = Fields::of(host, "the capability host")?;
        if let Some(properties) = fields.take("properties") {
            read_size(values, properties, &mut unit)?;
        }
        fields.end()?;
    }
    if let Some(scalable) = capabilities.take("scalable") {
        let mut fields = Fields::of(scalable, "the capability scalable")?;
        if let Some(properties) = fields.take("properties") {
            instances = read_instances(values, properties)?;
        }
        fields.end()?;
    }
    capabilities.end()?;
    Ok((unit, instances))
}

pub(crate) fn read_size(values: &Values<'_>, node: &Node, unit: &mut Resources) -> Result<(), DocumentError> {
    let mut fields = Fields::of(node, "the properties of host")?;
    if let Some(node) = fields.take("mem_size") {
        unit.memory_mib = values.parse(node, parse_mib)?;
    }
    if let Some(node) = fields.take("disk_size") {
        unit.disk_gib = values.parse(node, parse_gib)?;
    }
    for (key, value) in [
        ("num_cpus", &mut unit.vcpus),
        ("gpus", &mut unit.gpus),
        ("disk_iops", &mut unit.disk_iops),
        ("net_mbps", &mut unit.net_mbps),
    ] {
        if let Some(node) = fields.take(key) {
            *value = values.number(node)?;
        }
    }
    unit.check_unit().map_err(|error| node.error(error.to_string()))?;
    fields.end()
}

fn read_instances(values: &Values<'_>, node: &Node) -> Result<Instances, DocumentError> {
    let mut fields = Fields::of(node, "the properties of scalable")?;
    let mut number = |key| fields.take(key).map(|node| values.number::<u32>(node)).transpose();
    let (min, max, start) =
        (number("min_instances")?, number("max_instances")?, number("default_instances")?);
    fields.end()?;
    let min = min.unwrap_or(1);
    let max = max.unwrap_or(min.max(1));
    let start = start.unwrap_or(min);
    if min <= start && start <= max && (1..=MOST_INSTANCES).contains(&max) {
        return Ok(Instances { min, max, start });
    }
    Err(node.error(format!(
        "from {min} to {max} machines, {start} at first, cannot be: min_instances ≤ default_instances ≤ max_instances, which is \
         from 1 to {MOST_INSTANCES}"
    )))
}

/// Both kinds of requirements make a group wait for another.
fn read_requirements(
    scope: &Scope<'_>,
    own: &str,
    node: Option<&Node>,
) -> Result<BTreeSet<String>, DocumentError> {
    let mut after = BTreeSet::new();
    for (kind, target) in node.map_or(Ok(Vec::new()), |node| named(node, "requirements"))? {
        let relationship = match kind {
            "dependency" => "tosca.relationships.DependsOn",
            "connection" => "tosca.relationships.ConnectsTo",
            _ => {
                return Err(target.error(format!(
                    "machines have no requirement {kind}; there are: dependency, connection"
                )));
            }
        };
        let name = match target.scalar() {
            Some(name) => name,
            None => {
                let mut fields = Fields::of(target, format!("the requirement {kind}"))?;
                let (name, way) = (fields.need("node")?, fields.take("relationship"));
                fields.end()?;
                if let Some(way) = way.filter(|way| way.scalar() != Some(relationship)) {
                    return Err(way.error(format!("the relationship of a {kind} is {relationship}")));
                }
                name.scalar().unwrap_or_default()
            }
        };
        if name == own || scope.nodes.and_then(|nodes| nodes.get(name)).is_none() {
            return Err(target.error(format!("there is no other node template {name:?} in this document")));
        }
        after.insert(name.to_owned());
    }
    Ok(after)
}
