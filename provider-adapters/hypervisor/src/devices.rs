//! The settings for machines' networks and GPUs.

use std::net::Ipv4Addr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::subnet::Subnet;

/// What a machine may reach.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Network {
    /// Nothing; its ssh port and those that its manifest opens are reached from outside all the same.
    #[default]
    None,
    /// The public internet, but neither its host nor any private network.
    Internet,
    /// The same, by a bridge of the host ([`Bridge`]).
    Bridge,
}

impl Network {
    /// The name in configurations.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Internet => "internet",
            Self::Bridge => "bridge",
        }
    }

    /// Whether QEMU runs with `restrict=on` for a machine in a namespace. That drops the answers to datagrams too, so with UDP
    /// ports the namespace's rules alone confine the machine.
    pub(crate) fn restricts(self, udp_ports: &[u16]) -> bool {
        self == Self::None && udp_ports.is_empty()
    }

    /// What a tenant has of it, as the trait `net=…` says it.
    pub(crate) fn offered(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Internet | Self::Bridge => "internet",
        }
    }
}

/// A bridge of this host that machines are connected to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bridge {
    /// An existing bridge, such as `"br0"`. The node creates none.
    pub name: String,
    /// The machines' default gateway, such as `"203.0.113.1"`.
    #[schemars(extend("format" = "IPv4 address"))]
    pub gateway: Ipv4Addr,
    /// The address pool, one address per machine, such as `"203.0.113.64/26"`. Nothing else may use them. The network's
    /// first and last addresses are skipped.
    #[schemars(with = "String", extend("format" = "IPv4 network"))]
    pub addresses: Subnet,
}

/// How guests are connected to their namespaces. See `docs/providing/networking.md`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct TapConfig {
    /// Whether guests get a tap where the host allows it. Otherwise they get QEMU's user-mode network, which is
    /// several times slower and has no IPv6.
    pub enabled: bool,
    /// Whether guests may leave checksums and segmentation to the host, which about triples their throughput. Such a
    /// machine migrates live only to a host that also has them, and cold to others.
    pub offloads: bool,
    /// Whether machines with `network = "internet"` reach IPv6 addresses, if the host does. Without this key they do,
    /// unless `blocked_networks` lists something, which they might reach by IPv6 too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ipv6: Option<bool>,
    /// IPv6 networks that machines cannot reach, in addition to the /48 around each address of the host:
    /// `["2001:db8::/32"]`.
    #[schemars(extend("format" = "IPv6 network"))]
    pub blocked_ipv6_networks: Vec<String>,
}

impl Default for TapConfig {
    fn default() -> Self {
        Self { enabled: true, offloads: true, ipv6: None, blocked_ipv6_networks: Vec::new() }
    }
}

impl TapConfig {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// One GPU of this host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Gpu {
    /// The PCI address, as `lspci -D` shows it: `"0000:65:00.0"`.
    pub address: String,
    /// The model name in offers: `"nvidia-h200"` for the trait `gpu=nvidia-h200`.
    pub model: String,
    /// The GPU's memory in GiB, for the trait `gpu_gib=N`.
    pub memory_gib: u32,
}
