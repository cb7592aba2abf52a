//! The network of the leases: a bridge that nobody else is on, with the rules that keep tenants from the server, from private
//! networks and from each other.
//!
//! Bridges and their ACLs belong to the project `default`. A certificate that is restricted to another project sees neither
//! the ACL nor the bridge's settings, only its description. So whoever applies the rules ends the description with a stamp:
//! the subnet and a digest of the rules. A restricted node compares that with its own configuration.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use alloy_primitives::keccak256;
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use sublet_adapter::{AdapterError, support::NOT_PUBLIC};

use crate::{
    client::Client,
    config::IncusConfig,
    hosts::{self, Member},
    subnet::Subnet,
};

/// How a stamp begins: `[sublet 10.77.0.1/24 DIGEST]`.
const STAMP: &str = "[sublet ";
/// The description of the rule that blocks the hosts' own addresses.
const HOSTS: &str = "the hosts' own addresses";
const SET_UP: &str =
    "run `sublet provider incus setup-network --certificate FILE` with an unrestricted certificate";

#[derive(Debug, Deserialize)]
struct Network {
    #[serde(default)]
    managed: bool,
    #[serde(default)]
    description: String,
    config: BTreeMap<String, String>,
}

impl Network {
    /// The server hides the settings from those who may not change them.
    fn is_read_only(&self) -> bool {
        self.managed && self.config.is_empty()
    }

    fn subnet(&self) -> Option<Subnet> {
        if self.is_read_only() {
            return Subnet::parse(self.description.split_once(STAMP)?.1.split(' ').next()?);
        }
        Subnet::parse(self.config.get("ipv4.address")?)
    }
}

/// The subnet of a network that has been set up.
pub(crate) async fn subnet(client: &Client, name: &str) -> Result<Subnet, AdapterError> {
    let network: Option<Network> = client.get(&format!("/1.0/networks/{name}")).await?;
    network.and_then(|network| network.subnet()).ok_or_else(|| not_ours(name))
}

/// Applies the rules, or verifies the stamp if the certificate allows no more.
pub(crate) async fn ensure(
    client: &Client,
    config: &IncusConfig,
    is_cluster: bool,
) -> Result<(), AdapterError> {
    let name = &config.network;
    let network: Option<Network> = client.get(&format!("/1.0/networks/{name}")).await?;
    let Some(network) = network.filter(Network::is_read_only) else {
        return apply(client, config, is_cluster).await;
    };
    if network.subnet().is_some_and(|subnet| network.description.contains(&stamp(config, subnet))) {
        return Ok(());
    }
    Err(restricted(name))
}

/// Sees that the network is there and that its rules are those of the settings.
pub(crate) async fn apply(
    client: &Client,
    config: &IncusConfig,
    is_cluster: bool,
) -> Result<(), AdapterError> {
    let name = &config.network;
    let (path, acl) = (format!("/1.0/networks/{name}"), format!("/1.0/network-acls/{name}"));
    let previous = match client.get::<Value>(&acl).await {
        Err(failure) if failure.status == Some(StatusCode::FORBIDDEN) => return Err(restricted(name)),
        previous => previous?,
    };
    // The rules have a name before the network is made: LXD 5.0 sets up no firewall for a network that gets them later.
    if previous.is_none() {
        client.change(Method::POST, "/1.0/network-acls", json!({ "name": name })).await?;
    }
    let egress = if config.internet { "allow" } else { "drop" };
    let guards = [
        ("security.acls", name.as_str()),
        ("security.acls.default.egress.action", egress),
        ("security.acls.default.ingress.action", "drop"),
    ];
    let network = match client.get::<Network>(&path).await? {
        Some(network) => network,
        None => {
            if is_cluster {
                announce(client, name).await?;
            }
            let address = config.network_address.as_deref().unwrap_or("auto");
            let plain = [("ipv4.address", address), ("ipv4.nat", "true"), ("ipv6.address", "none")];
            let body = json!({ "name": name, "type": "bridge", "description": "machines of leases",
                "config": settings(plain.iter().chain(&guards)) });
            client.change(Method::POST, "/1.0/networks", body).await?;
            tracing::info!(network = %name, "made a network for the machines of leases");
            client.get(&path).await?.ok_or_else(|| not_ours(name))?
        }
    };
    if network.is_read_only() {
        return Err(restricted(name));
    }
    let subnet = network.subnet().ok_or_else(|| not_ours(name))?;
    let hosts = if config.internet {
        hosts::addresses(client, is_cluster, &blocked_hosts(&previous.unwrap_or_default())).await?
    } else {
        BTreeSet::new()
    };
    client.change(Method::PUT, &acl, rules(config, subnet, &hosts)).await?;
    let text = network.description.split(STAMP).next().unwrap_or_default().trim_end();
    let description = format!("{text} {}", stamp(config, subnet));
    if description != network.description
        || guards.iter().any(|(key, value)| network.config.get(*key).map(String::as_str) != Some(*value))
    {
        let change = json!({ "description": description, "config": settings(guards.iter()) });
        client.change(Method::PATCH, &path, change).await?;
    }
    Ok(())
}

/// Covers the settings that the rules are made of. It is stored on servers: if its form changes, restricted nodes stop until
/// their networks are set up again.
fn stamp(config: &IncusConfig, subnet: Subnet) -> String {
    let settings = json!([config.internet, config.blocked_ports, config.reached_from]);
    format!("{STAMP}{subnet} {}]", hex::encode(&keccak256(settings.to_string())[..8]))
}

fn blocked_hosts(acl: &Value) -> BTreeSet<IpAddr> {
    let rules = acl["egress"].as_array().into_iter().flatten().filter(|rule| rule["description"] == HOSTS);
    let lists = rules.filter_map(|rule| rule["destination"].as_str());
    lists.flat_map(|list| list.split(',')).filter_map(|address| address.parse().ok()).collect()
}

fn settings<'a>(all: impl Iterator<Item = &'a (&'a str, &'a str)>) -> serde_json::Map<String, Value> {
    all.map(|(key, value)| ((*key).to_owned(), json!(value))).collect()
}

/// A cluster makes a network once each member has heard of it.
async fn announce(client: &Client, name: &str) -> Result<(), AdapterError> {
    for Member { server_name, .. } in hosts::members(client).await? {
        let path = format!("/1.0/networks?target={server_name}");
        match client.change(Method::POST, &path, json!({ "name": name, "type": "bridge" })).await {
            // An earlier try was cut short.
            Err(failure) if failure.reason.contains("already") => {}
            done => done?,
        }
    }
    Ok(())
}

/// Answers to connections always pass, and so do DHCP and the bridge's own name server.
fn rules(config: &IncusConfig, subnet: Subnet, hosts: &BTreeSet<IpAddr>) -> Value {
    let mut egress = Vec::new();
    if !hosts.is_empty() {
        let hosts: Vec<_> = hosts.iter().map(ToString::to_string).collect();
        egress.push(json!({ "action": "drop", "state": "enabled", "description": HOSTS,
            "destination": hosts.join(",") }));
    }
    if config.internet {
        egress.push(json!({ "action": "drop", "state": "enabled", "destination": NOT_PUBLIC.join(",") }));
        let ports: Vec<_> = config.blocked_ports.iter().map(ToString::to_string).collect();
        for protocol in ["tcp", "udp"].into_iter().filter(|_| !ports.is_empty()) {
            egress.push(json!({ "action": "drop", "state": "enabled", "protocol": protocol,
                "destination_port": ports.join(",") }));
        }
    }
    // The connections of a node on the server come from the bridge's own address.
    let from = [&[subnet.gateway.to_string()], config.reached_from.as_slice()].concat().join(",");
    let ingress = [json!({ "action": "allow", "state": "enabled", "source": from })];
    json!({ "description": "what machines of leases reach", "egress": egress, "ingress": ingress, "config": {} })
}

fn restricted(name: &str) -> AdapterError {
    let problem =
        format!("a restricted certificate cannot give the network {name:?} the rules of this configuration");
    AdapterError::configuration(problem, SET_UP)
}

fn not_ours(name: &str) -> AdapterError {
    AdapterError::configuration(
        format!("the network {name:?} is no managed bridge with an IPv4 address"),
        "name one for leases alone that does not exist yet, for example network = \"sublet0\": it is made",
    )
}
