//! Letting others reach ports of a machine.

use alloy_primitives::B256;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::ports::PortSet;

use crate::schema;

/// `POST /v1/leases/{id}/tickets`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewTicket {
    /// The machine's TCP port.
    pub port: u16,
    /// The node that is to reach it: its key.
    #[schemars(with = "schema::B256")]
    pub to: B256,
    /// For how long, in seconds; as long as the lease lasts without it.
    #[serde(default)]
    pub seconds: Option<u32>,
}

/// A ticket that holds.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct TicketInfo {
    /// By which it is withdrawn: 16 hexadecimal digits.
    pub id: String,
    /// The port that it leads to.
    pub port: u16,
    /// The node that it is made out to.
    #[schemars(with = "schema::B256")]
    pub to: B256,
    /// Chain time from which on it is void; absent if it lasts as long as the lease.
    pub until: Option<u64>,
    /// What the other node needs.
    pub ticket: String,
}

/// Ports of a machine, beside ssh's.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PortLists {
    /// TCP ports.
    pub tcp: Vec<u16>,
    /// UDP ports.
    pub udp: Vec<u16>,
}

impl From<&PortSet> for PortLists {
    fn from(ports: &PortSet) -> Self {
        let (tcp, udp) = ports.lists();
        Self { tcp, udp }
    }
}

impl From<&PortLists> for PortSet {
    fn from(ports: &PortLists) -> Self {
        Self::new(&ports.tcp, &ports.udp)
    }
}

/// `POST /v1/leases/{id}/open-ports`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ChangePorts {
    /// The ports to open.
    pub open: PortLists,
    /// The ports to close.
    pub close: PortLists,
}

/// `POST /v1/leases/{id}/ports`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PublishPort {
    /// The machine's TCP port.
    pub port: u16,
    /// By a name, over HTTP, and not at a public port of its own.
    #[serde(default)]
    pub http: bool,
}
