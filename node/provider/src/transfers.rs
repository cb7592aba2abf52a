//! The hook for migrations.

use std::sync::Arc;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::InstanceState;
use sublet_core::EngineError;
use sublet_market::MoveProgress;
use sublet_runtime::Jobs;
use sublet_store::Promise;

use super::{machines::Machines, step::Step};

/// The service that carries machines to and from other providers.
#[async_trait]
pub trait Transfers: Send + Sync {
    /// The next step for a paid machine, if it is leaving. `now` is chain time.
    fn while_leaving(&self, promise: &Promise, instance: Option<&InstanceState>, now: u64) -> Option<Step>;

    /// How far a machine's copy is.
    fn progress(&self, lease: B256) -> Option<MoveProgress>;

    /// Brings the machine here from its source.
    async fn fetch(&self, machines: &Machines, lease: B256) -> Result<(), EngineError>;

    /// Called before a machine that has arrived is started.
    async fn ready_to_start(&self, machines: &Machines, lease: B256) -> Result<(), EngineError>;

    /// Starts the billing of a machine that has arrived.
    async fn activate(&self, machines: &Machines, lease: B256) -> Result<(), EngineError>;

    /// Packs a stopped machine for its destination.
    async fn pack(&self, machines: &Machines, lease: B256) -> Result<(), EngineError>;

    /// Lets a machine run here again that has not begun at its destination.
    async fn take_back(&self, machines: &Machines, lease: B256) -> Result<(), EngineError>;

    /// Called in every pass, with the open promises. `jobs` runs one transaction at a time for each lease.
    fn reconcile(
        &self,
        machines: &Arc<Machines>,
        jobs: &Arc<Jobs>,
        open: &[Promise],
    ) -> Result<(), EngineError>;
}
