//! Capabilities that concern how machines start, stop and move.

use std::time::Duration;

use alloy_primitives::B256;
use async_trait::async_trait;

use crate::{AdapterError, LeaseOrder, Mover};

/// Boots machines while their settlement awaits confirmations.
#[async_trait]
pub trait PreBoot: Sync {
    /// Starts as much of provisioning as it can. The machine is not reported as running, and nobody can log in.
    ///
    /// # Errors
    /// As for provisioning, which must be called all the same.
    async fn prepare(&self, order: &LeaseOrder) -> Result<(), AdapterError>;
}

/// Stops machines on time even if the node has died.
#[async_trait]
pub trait Watchdog: Sync {
    /// Stops the machine once `left` has passed, and keeps its disk. The latest call counts. An unknown lease is no error.
    ///
    /// # Errors
    /// The timer could not be set. Call again.
    async fn stop_after(&self, lease: B256, left: Duration) -> Result<(), AdapterError>;
}

/// Can take machines away although they are paid for.
#[async_trait]
pub trait Interruptions: Sync {
    /// The leases whose machines will be taken away within minutes, and why.
    ///
    /// # Errors
    /// The backend cannot be queried.
    async fn leaving(&self) -> Result<Vec<(B256, String)>, AdapterError>;
}

/// Moves machines to and from other hosts. Receiving one needs [`Watchdog`] too, or it could run in two places.
pub trait Migration: Mover {
    /// Hosts of the same kind can exchange running machines. `None` without live migration.
    fn live_kind(&self) -> Option<String>;

    /// Whether an arriving machine may bring its own build of an image.
    fn takes_builds(&self) -> bool;
}
