//! Capabilities that concern how machines are reached.

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_market::ports::PortChange;

use crate::{AdapterError, Connection};

/// Opens and closes ports of existing machines.
#[async_trait]
pub trait PortChanges: Sync {
    /// Makes the opened ports reachable as if the manifest had named them, and takes the closed ones out of the backend's firewall.
    /// The caller refuses its own connections to closed ports. It is idempotent, and the change survives restarts.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) if there is no such machine, or it cannot have these ports.
    async fn change_ports(&self, lease: B256, change: &PortChange) -> Result<(), AdapterError>;
}

/// Forwards UDP ports.
#[async_trait]
pub trait Udp: Sync {
    /// Connects to an open port. The connection carries [`Datagrams`](crate::Datagrams). The machine sees
    /// each client as its gateway, the first one on the port of the same number.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) if there is no such machine or no route to the port.
    async fn connect_udp(&self, lease: B256, port: u16) -> Result<Connection, AdapterError>;
}

/// Has interactive serial consoles.
#[async_trait]
pub trait SerialConsole: Sync {
    /// Attaches to the console in both directions. Only one client can be attached at a time.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) if there is no such machine.
    /// Other kinds if it does not run or its console is in use.
    async fn console(&self, lease: B256) -> Result<Connection, AdapterError>;
}

/// Cuts machines off from the network.
#[async_trait]
pub trait Isolation: Sync {
    /// Isolates the machine, or restores its network. Its tenant still reaches it. The setting survives restarts.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) if there is no such machine.
    async fn isolate(&self, lease: B256, isolated: bool) -> Result<(), AdapterError>;
}
