//! Observes and meters the backend's machines.

mod lifecycle;
mod requests;

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use alloy_primitives::B256;
use async_trait::async_trait;
use futures::{StreamExt as _, stream};
use sublet_adapter::{Instance, LeaseOrder, backend::Backend};
use sublet_core::{Core, EngineError, carried::Carried};
use sublet_market::Usage;
use sublet_store::Promise;

use super::{
    capacity::Capacity,
    disks::Disks,
    hooks::{ProviderHook, Readings},
};

/// How many lines are shown and kept.
const CONSOLE_LINES: usize = 40;
/// With the newest blocks older than this, in seconds, machines that nothing explains are left alone.
const LONGEST_OFFLINE: u64 = 120;
/// Machines that are asked about at once when they cannot be listed.
const MAX_DESCRIBED: usize = 16;

/// What the adapter said of the machines.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) machines: HashMap<B256, Instance>,
    /// Of these it did not say whether they are there.
    pub(super) unknown: HashSet<B256>,
    /// It listed all that there are.
    pub(super) whole: bool,
}

/// The machines of leases, as the backend runs them.
pub struct Machines {
    core: Arc<Core>,
    adapter: Arc<dyn Backend>,
    hooks: Vec<Arc<dyn ProviderHook>>,
    capacity: Arc<Capacity>,
    disks: Arc<Disks>,
    carried: Arc<Carried>,
}

impl Machines {
    pub(super) fn new(
        core: &Arc<Core>,
        adapter: &Arc<dyn Backend>,
        hooks: &[Arc<dyn ProviderHook>],
        capacity: &Arc<Capacity>,
        disks: &Arc<Disks>,
        carried: &Arc<Carried>,
    ) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            adapter: Arc::clone(adapter),
            hooks: hooks.to_vec(),
            capacity: Arc::clone(capacity),
            disks: Arc::clone(disks),
            carried: Arc::clone(carried),
        })
    }

    /// What the provider shares with the buyer and the services.
    pub fn core(&self) -> &Core {
        &self.core
    }

    /// The backend, with time limits on its calls.
    pub fn backend(&self) -> &dyn Backend {
        &*self.adapter
    }

    /// Makes room among the kept disks for a machine.
    pub async fn make_room(&self, order: &LeaseOrder) -> Result<(), EngineError> {
        self.disks.make_room(order, self.capacity.unexplained().disk_gib).await
    }

    /// What there is. Where the list cannot be had, each promise's machine is asked about, so that one that
    /// hangs holds up none of the others.
    pub(super) async fn observe(&self, open: &[Promise], sweep: bool) -> Observed {
        if !sweep && open.is_empty() {
            return Observed::default();
        }
        let error = match self.adapter.list().await {
            Ok(list) => {
                let machines = list.into_iter().map(|machine| (machine.lease, machine)).collect();
                return Observed { machines, unknown: HashSet::new(), whole: true };
            }
            Err(error) => error,
        };
        tracing::warn!(%error, "cannot list the machines; asking about them one by one");
        let ids: Vec<B256> = open.iter().map(|promise| promise.id).collect();
        let mut observed = Observed::default();
        let reads = stream::iter(ids).map(|id| async move { (id, self.adapter.describe(id).await) });
        let mut answers = std::pin::pin!(reads.buffer_unordered(MAX_DESCRIBED));
        while let Some((id, answer)) = answers.next().await {
            match answer {
                Ok(machine) => observed.machines.extend(machine.map(|machine| (id, machine))),
                Err(error) => {
                    tracing::warn!(lease = %id, %error, "cannot learn the state of this machine now");
                    observed.unknown.insert(id);
                }
            }
        }
        observed
    }

    /// Lets services record a machine that is about to migrate or be removed. Returns the record's digest, or zero.
    pub async fn checkpoint(&self, lease: B256, is_last: bool) -> Result<B256, EngineError> {
        let mut digest = None;
        for hook in &self.hooks {
            digest = hook.checkpoint(self, lease, is_last).await?.or(digest);
        }
        Ok(digest.unwrap_or_default())
    }

    /// Counts what all machines have used since the last call.
    pub(super) async fn count_usage(&self) {
        let Some(bulk_meter) = self.adapter.capabilities().bulk_meter else { return };
        match bulk_meter.usages().await {
            Ok(readings) => self.core.counters.machines.note(readings.into_iter().collect()),
            Err(error) => {
                tracing::debug!(%error, "cannot read what the machines use; the next look has it all")
            }
        }
    }
}

#[async_trait]
impl Readings for Machines {
    async fn usage(&self, lease: B256) -> Result<Usage, EngineError> {
        Ok(self.adapter.capabilities().meter()?.usage(lease).await?)
    }

    fn take_tunnel_bytes(&self, lease: B256) -> u64 {
        self.carried.take(lease)
    }
}

/// What the adapter is asked for by a promise.
pub fn order_of(promise: Promise) -> LeaseOrder {
    let accept = &promise.accept.order;
    LeaseOrder {
        lease: promise.id,
        // The unit that is sold, which may be more than what was asked for.
        unit: promise.offer.order.unit_for(&promise.spec),
        units: promise.spec.units,
        cost: u128::from(accept.rate) * u128::from(promise.bid.order.duration),
        provider: accept.provider,
        manifest: promise.manifest,
        traits: promise.offer.order.traits,
    }
}

/// Whether the newest blocks have not been read yet.
pub(super) fn is_reading(core: &Core) -> bool {
    core.seen.caught_up_at().saturating_add(LONGEST_OFFLINE) < core.now()
}
