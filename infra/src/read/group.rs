//! One node template: a group of equal machines.

use std::collections::BTreeSet;

use sublet_market::{
    bounds,
    pricing::{DollarRate, Price},
};

use super::{
    ReadOptions,
    capabilities::{self, Capabilities},
    fields::{Fields, named},
    machine::{open_ports, read_machine},
    names::plain_name,
    providers,
    values::{ValueError, Values},
    volumes, waits_for,
};
use crate::{
    DocumentError, Extras,
    expression::Scope,
    model::{Group, Prefer, Restart},
    yaml::{Node, Value},
};

const MACHINE: &str = "sublet.nodes.Machine";
/// The standard's type from which ours derives, by its three names.
const COMPUTE: [&str; 3] = ["tosca.nodes.Compute", "tosca:Compute", "Compute"];
const DEFAULT_LEASE_SECONDS: u32 = 3_600;

pub(super) fn read(
    scope: &Scope<'_>,
    (name, node): (&str, &Node),
    options: &ReadOptions,
    extras: &mut Extras,
) -> Option<Group> {
    let (values, findings) = (Values { scope, own: name }, scope.findings);
    let mut fields = Fields::of(findings, node, format!("the node template {name}"));
    if fields.need("type").is_some_and(|kind| findings.keep(check_type(kind)).is_none()) {
        fields.abandon();
        return None;
    }
    fields.skip(&["description", "metadata"]);
    let Capabilities { unit, instances, os, ports } =
        capabilities::read(&values, fields.section("capabilities"));
    let after = read_requirements(scope, name, fields.section("requirements"));
    let nothing = Node::new(node.at, Value::Null);
    let given = fields.section("properties").unwrap_or(&nothing);
    let mut properties = Fields::of(findings, given, format!("the properties of {name}"));
    let price = match properties.take("max_price") {
        Some(node) => values.parse(node, |text| read_price(text, options.usd_per_token)),
        None => options.max_rate.ok_or_else(|| {
            given
                .error(format!("{name} has no max_price: add that property, or give --max-price \"9 CTK/h\""))
        }),
    };
    let lease = properties.read("lease", |node| read_lease(&values, node));
    let paid_ahead = properties.read("paid_ahead", |node| read_lease(&values, node));
    extras.paid_ahead.extend(paid_ahead.map(|seconds| (plain_name(name), seconds)));
    extras.set_providers(&plain_name(name), &providers::read(&values, &mut properties));
    let min_points = properties.read("min_points", |node| values.number(node));
    let restart = properties.read("restart", |node| values.parse(node, read_restart));
    let mut machine = read_machine(&values, &mut properties, unit, os.as_ref());
    findings.keep(open_ports(&mut machine, node, ports));
    let mounts =
        properties.read("volumes", |node| volumes::read(&values, node, (&machine, instances), extras));
    extras.set_volumes(&plain_name(name), mounts.unwrap_or_default());
    let texts = machine.environment.values().chain(&machine.user_data);
    let waited: BTreeSet<String> = texts.flat_map(waits_for).map(str::to_owned).collect();
    Some(Group {
        machine,
        instances,
        max_rate: findings.keep(price).unwrap_or_default(),
        lease_seconds: lease.unwrap_or(DEFAULT_LEASE_SECONDS),
        min_points: min_points.unwrap_or_default(),
        restart: restart.unwrap_or_default(),
        after: after.into_iter().chain(waited).collect(),
        spread: None,
        prefer: Prefer::Cheapest,
        scaling: None,
        at_once: 1,
        saving_percent: None,
        migrates: false,
    })
}

fn check_type(kind: &Node) -> Result<(), DocumentError> {
    let found = kind.scalar().unwrap_or_default();
    if found == MACHINE || COMPUTE.contains(&found) {
        return Ok(());
    }
    Err(kind.error(format!(
        "the node type {found:?} is not known; there is {MACHINE}, and {}: install software by user_data",
        COMPUTE[0]
    )))
}

fn read_lease(values: &Values<'_>, node: &Node) -> Result<u32, DocumentError> {
    let seconds = values.duration(node)?;
    bounds::LEASE.check(seconds).map_err(|error| node.error(error.to_string()))?;
    Ok(seconds)
}

/// In base units a second.
fn read_price(text: &str, rate: Option<DollarRate>) -> Result<u64, ValueError> {
    let price = text.parse::<Price>()?;
    price.per_second(rate).ok_or(ValueError::NoPriceFeed(price))
}

fn read_restart(text: &str) -> Result<Restart, ValueError> {
    match text {
        "always" => Ok(Restart::Always),
        "on-failure" => Ok(Restart::OnFailure),
        "never" => Ok(Restart::Never),
        _ => Err(ValueError::Restart(text.to_owned())),
    }
}

/// Both kinds of requirements make a group wait for another.
fn read_requirements(scope: &Scope<'_>, own: &str, node: Option<&Node>) -> BTreeSet<String> {
    let findings = scope.findings;
    let one = |(kind, target): (&str, &Node)| {
        let relationship = match kind {
            "dependency" => "tosca.relationships.DependsOn",
            "connection" => "tosca.relationships.ConnectsTo",
            _ => {
                let text = format!("machines have no requirement {kind}; there are: dependency, connection");
                return findings.keep(Err(target.error(text)));
            }
        };
        let name = target.scalar().or_else(|| {
            let mut fields = Fields::of(findings, target, format!("the requirement {kind}"));
            if let Some(way) = fields.take("relationship").filter(|way| way.scalar() != Some(relationship)) {
                findings.error(way.error(format!("the relationship of a {kind} is {relationship}")));
            }
            Some(fields.need("node")?.scalar().unwrap_or_default())
        })?;
        if name == own || scope.nodes.get(name).is_none() {
            findings
                .error(target.error(format!("there is no other node template {name:?} in this document")));
        }
        Some(plain_name(name))
    };
    named(findings, node, "requirements").into_iter().filter_map(one).collect()
}
