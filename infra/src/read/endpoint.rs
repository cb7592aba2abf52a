//! TOSCA's capability type `Endpoint`: ports on which a machine serves.

use std::collections::BTreeSet;

use sublet_market::bounds::parse_port;

use super::{
    fields::{Fields, each},
    values::Values,
};
use crate::{DocumentError, yaml::Node};

/// The ports that an endpoint's properties open, each with whether it is of UDP.
pub(super) fn read(values: &Values<'_>, node: &Node) -> BTreeSet<(u16, bool)> {
    let findings = values.scope.findings;
    let mut fields = Fields::of(findings, node, "the properties of an endpoint");
    // These describe the program that listens.
    fields.skip(&["secure", "url_path", "port_name", "initiator"]);
    let mut ports = BTreeSet::new();
    ports.extend(read_port(values, &mut fields, "port"));
    for (name, node) in each(findings, fields.section("ports"), "ports") {
        let mut spec = Fields::of(findings, node, format!("the port {name}"));
        let key = if node.get("target").is_some() { "target" } else { "source" };
        ports.extend(read_port(values, &mut spec, key));
        spec.skip(&["target", "source"]);
    }
    let network = fields.read("network_name", |node| values.plain(node));
    if network.is_some_and(|name| name != "PUBLIC") {
        findings.warn(node.error(
            "an endpoint on a private network opens no port, and the deployment's other machines reach it anyway: \
             write network_name: PUBLIC to open it",
        ));
        return BTreeSet::new();
    }
    if ports.is_empty() {
        findings.warn(node.error("this endpoint opens no port: add the property port"));
    }
    ports
}

/// The port under `key`, with the `protocol` beside it.
fn read_port(values: &Values<'_>, fields: &mut Fields<'_>, key: &'static str) -> Option<(u16, bool)> {
    let says_udp = fields.read("protocol", |node| is_udp(values, node)).unwrap_or_default();
    let (number, has_udp) = fields.read(key, |node| values.parse(node, parse_port))?;
    Some((number, says_udp || has_udp))
}

fn is_udp(values: &Values<'_>, protocol: &Node) -> Result<bool, DocumentError> {
    match values.plain(protocol)?.to_ascii_lowercase().as_str() {
        "udp" => Ok(true),
        "tcp" | "http" | "https" | "ws" | "wss" | "grpc" | "ssh" | "ftp" => Ok(false),
        other => Err(protocol.error(format!("the protocol {other:?} is not known: write tcp or udp"))),
    }
}
