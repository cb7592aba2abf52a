//! The configuration.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_adapter::{
    AdapterError,
    support::{BLOCKED_PORTS, duration_text},
};
use sublet_market::{Resources, machine::MAX_SNAPSHOTS};

/// Settings of the Incus adapter: a table of the node's configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IncusConfig {
    /// A socket path, or `https://HOST:8443`. For a cluster, any member will do. The default is LXD's socket if only
    /// that exists.
    #[serde(default = "default_server")]
    #[schemars(extend("x-default" = "/var/lib/incus/unix.socket"))]
    pub server: String,
    /// For `https://` only: a PEM file with a certificate that the server trusts for the project, and its private key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "path"))]
    pub client_certificate: Option<PathBuf>,
    /// For `https://` only: a PEM file with the server's certificate. It is pinned, so the names in it do not matter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "path"))]
    pub server_certificate: Option<PathBuf>,
    /// The project in which machines are created.
    #[serde(default = "default_name")]
    pub project: String,
    /// The storage pool of the machines' disks.
    #[serde(default = "default_name")]
    pub storage_pool: String,
    /// A managed network dedicated to leases. It is created as a bridge if it is missing.
    #[serde(default = "default_network")]
    pub network: String,
    /// The server's address on a newly created network, such as `"10.77.0.1/24"`. Without it, the server picks a free
    /// one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network_address: Option<String>,
    /// Whether machines can reach the public internet. Offers show it as the trait `net=internet` or `net=none`.
    #[serde(default)]
    pub internet: bool,
    /// Destination ports that are blocked everywhere. The default covers mail and file sharing.
    #[serde(default = "default_blocked_ports")]
    #[schemars(extend("format" = "port"))]
    pub blocked_ports: Vec<u16>,
    /// Addresses besides the server's that may connect to machines: the node's, if it runs elsewhere and has a route to
    /// them. If this is empty, an `https://` server proxies the node's connections.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reached_from: Vec<String>,
    /// Whether leases get virtual machines or unprivileged system containers, which share the server's kernel. `"auto"`
    /// uses whichever the images are made for.
    #[serde(default)]
    pub isolation: Isolation,
    /// Total resources for all leases.
    #[schemars(with = "BTreeMap<String, u32>", extend("format" = "resources"))]
    pub capacity: Resources,
    /// The images that tenants may choose. `NAME` is the image's name in offers and manifests.
    pub images: BTreeMap<String, IncusImage>,
    /// Maximum disk snapshots per machine. Offers show it as the trait `snapshots=N`.
    #[serde(default = "default_snapshots")]
    pub snapshots: u32,
    /// How long a machine may take to answer on its ssh port.
    #[serde(default = "default_boot_timeout", with = "duration_text")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub boot_timeout: Duration,
    /// How long a machine may take to shut down before it is killed.
    #[serde(default = "default_stop_timeout", with = "duration_text")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub stop_timeout: Duration,
}

/// An image that the server has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IncusImage {
    /// The image's alias on the server.
    pub alias: String,
    /// The login name.
    #[serde(default = "default_user")]
    pub user: String,
    /// Whether the image has cloud-init, as the `/cloud` variants do. Virtual machines and user data need it.
    #[serde(default = "default_cloud_init")]
    pub cloud_init: bool,
}

/// What keeps a tenant in.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// Whichever the images are made for.
    #[default]
    Auto,
    /// Virtual machines or nothing.
    Vm,
    /// Unprivileged system containers: all tenants share the server's kernel.
    Container,
}

impl IncusConfig {
    /// Defaults for everything that has one.
    #[must_use]
    pub fn new(capacity: Resources, images: BTreeMap<String, IncusImage>) -> Self {
        Self {
            server: default_server(),
            client_certificate: None,
            server_certificate: None,
            project: default_name(),
            storage_pool: default_name(),
            network: default_network(),
            network_address: None,
            internet: false,
            blocked_ports: default_blocked_ports(),
            reached_from: Vec::new(),
            isolation: Isolation::default(),
            capacity,
            images,
            snapshots: default_snapshots(),
            boot_timeout: default_boot_timeout(),
            stop_timeout: default_stop_timeout(),
        }
    }

    /// What can be said about the settings without asking the server.
    ///
    /// # Errors
    /// [`AdapterError::Configuration`] with the key and a valid example.
    pub fn validate(&self) -> Result<(), AdapterError> {
        let wrong = |problem: &str, remedy: &str| Err(AdapterError::configuration(problem, remedy));
        let is_remote = self.server.starts_with("https://");
        if !is_remote && !self.server.starts_with('/') {
            return wrong(
                &format!("server is {:?}, neither the path of a socket nor https://…", self.server),
                "set server = \"/var/lib/incus/unix.socket\", or server = \"https://rack.example.org:8443\"",
            );
        }
        if is_remote && (self.client_certificate.is_none() || self.server_certificate.is_none()) {
            return wrong(
                "a server at https:// needs client_certificate and server_certificate",
                "name both files; docs/providing/incus.md says how to make them",
            );
        }
        if self.images.is_empty() {
            return wrong(
                "images is empty, so no machine could be made",
                "for example [provider.incus.images.debian-12] with alias = \"sublet/debian-12\"",
            );
        }
        if self.capacity.vcpus == 0 || self.capacity.memory_mib == 0 || self.capacity.disk_gib == 0 {
            return wrong(
                "capacity has no vcpus, no memory_mib or no disk_gib, so nothing could be leased",
                "for example capacity = { vcpus = 64, memory_mib = 131072, disk_gib = 2000, gpus = 0, disk_iops = 0, net_mbps = 0 }",
            );
        }
        if self.snapshots as usize > MAX_SNAPSHOTS {
            return wrong(
                &format!("snapshots is {}, more than {MAX_SNAPSHOTS}", self.snapshots),
                "set snapshots = 3, or 0 for none",
            );
        }
        if self.boot_timeout.is_zero() {
            return wrong(
                "boot_timeout is zero, so no machine would ever be ready",
                "set boot_timeout = \"2m\"",
            );
        }
        Ok(())
    }
}

/// Incus' socket, or that of LXD where only this is.
fn default_server() -> String {
    let sockets =
        ["/var/lib/incus/unix.socket", "/var/lib/lxd/unix.socket", "/var/snap/lxd/common/lxd/unix.socket"];
    let there = sockets.into_iter().find(|path| std::path::Path::new(path).exists());
    there.unwrap_or(sockets[0]).to_owned()
}

fn default_name() -> String {
    "default".into()
}

fn default_network() -> String {
    "sublet0".into()
}

fn default_blocked_ports() -> Vec<u16> {
    BLOCKED_PORTS.to_vec()
}

fn default_user() -> String {
    "root".into()
}

fn default_cloud_init() -> bool {
    true
}

fn default_snapshots() -> u32 {
    3
}

/// A virtual machine's first boot takes half a minute, a container's some seconds.
fn default_boot_timeout() -> Duration {
    Duration::from_secs(120)
}

fn default_stop_timeout() -> Duration {
    Duration::from_secs(30)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = r#"
        server = "/var/lib/incus/unix.socket"
        capacity = { vcpus = 64, memory_mib = 131072, disk_gib = 2000, gpus = 0, disk_iops = 0, net_mbps = 0 }
        [images.debian-12]
        alias = "sublet/debian-12"
    "#;

    #[test]
    fn the_least_file_is_enough_and_round_trips() {
        let config: IncusConfig = toml::from_str(EXAMPLE).unwrap();
        config.validate().unwrap();
        assert_eq!(config.images["debian-12"].user, "root");
        assert_eq!(toml::from_str::<IncusConfig>(&toml::to_string(&config).unwrap()).unwrap(), config);
    }

    #[test]
    fn what_cannot_be_right_is_named_with_an_example() {
        let good: IncusConfig = toml::from_str(EXAMPLE).unwrap();
        let said = |config: IncusConfig| config.validate().unwrap_err().to_string();
        assert!(said(IncusConfig { server: "rack:8443".into(), ..good.clone() }).contains("https://rack"));
        assert!(
            said(IncusConfig { server: "https://rack:8443".into(), ..good.clone() })
                .contains("client_certificate")
        );
        assert!(said(IncusConfig { images: BTreeMap::new(), ..good.clone() }).contains("sublet/debian-12"));
        assert!(said(IncusConfig { capacity: Resources::default(), ..good }).contains("vcpus = 64"));
    }
}
