//! Capabilities that concern usage counters.

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_market::Usage;

use crate::AdapterError;

/// Measures what a machine uses.
#[async_trait]
pub trait Meter: Sync {
    /// What the machine has used since its lease began, over all its starts.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) if there is no such machine.
    async fn usage(&self, lease: B256) -> Result<Usage, AdapterError>;
}

/// Reads the counters of all machines cheaply enough for constant polling.
#[async_trait]
pub trait BulkMeter: Sync {
    /// The latest readings by lease, at most a few seconds old.
    ///
    /// # Errors
    /// The backend cannot be queried.
    async fn usages(&self) -> Result<Vec<(B256, Usage)>, AdapterError>;
}
