//! What the server is: asked once.

use serde::Deserialize;
use sublet_adapter::AdapterError;

use crate::{
    client::Client,
    config::{IncusConfig, Isolation},
};

#[derive(Debug, Deserialize)]
struct Server {
    auth: String,
    #[serde(default)]
    environment: Environment,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Environment {
    /// `lxc`, or `lxc | qemu`.
    driver: String,
    kernel_architecture: String,
    server_clustered: bool,
}

/// What offers say of its machines, and what it needs.
#[derive(Debug)]
pub(crate) struct Kind {
    /// Whether it can run virtual machines.
    pub(crate) runs_vms: bool,
    /// Such as `x86_64`.
    pub(crate) architecture: String,
    /// Whether there may be other members.
    pub(crate) is_cluster: bool,
    /// Whether the node has no route to the machines: each member of a cluster has a bridge of its own, or the server is remote.
    pub(crate) is_proxied: bool,
}

/// How the network of the leases is made; a bridge unless somebody has made another.
#[derive(Debug, Deserialize)]
struct Network {
    #[serde(rename = "type")]
    kind: String,
}

impl Kind {
    pub(crate) async fn look(client: &Client, config: &IncusConfig) -> Result<Self, AdapterError> {
        let server = client.get::<Server>("/1.0").await?;
        let Some(server) = server.filter(|server| server.auth == "trusted") else {
            return Err(AdapterError::configuration(
                format!("{} does not trust this node's certificate", config.server),
                "add it there: incus config trust add-certificate FILE --restricted --projects NAME",
            ));
        };
        let Environment { driver, kernel_architecture, server_clustered } = server.environment;
        let runs_vms = driver.contains("qemu");
        if config.isolation == Isolation::Vm && !runs_vms {
            return Err(AdapterError::configuration(
                format!("{} runs no virtual machines", config.server),
                "see its log for what is missing (KVM, QEMU), or set isolation = \"container\"",
            ));
        }
        let network: Option<Network> = client.get(&format!("/1.0/networks/{}", config.network)).await?;
        let is_bridge = network.is_none_or(|network| network.kind == "bridge");
        // Without `reached_from`, the network's rules admit only the server itself.
        let is_unrouted = config.server.starts_with("https://") && config.reached_from.is_empty();
        let is_proxied = is_unrouted || (server_clustered && is_bridge);
        Ok(Self { runs_vms, architecture: kernel_architecture, is_cluster: server_clustered, is_proxied })
    }
}
