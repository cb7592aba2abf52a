//! Answers abuse: a machine is cut off from every network, its buyer is told, and its disk is not rented out again.

use std::{sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_adapter::{AdapterError, backend::Backend};
use sublet_core::{Core, EngineError, moves::inquire};
use sublet_market::{
    LeaseState,
    inquiry::{Inquiry, Reply},
};
use sublet_runtime::{JobEnd, Jobs};
use sublet_store::{ChainLease, Promise};
use tokio_util::sync::CancellationToken;

use super::{disks, ingress::Ingress, promises};

/// How often the buyer's node is told again: it may have been off, or restored from a backup.
const NOTIFY_EVERY: Duration = Duration::from_secs(30);

/// Isolates machines, and notifies their buyers.
pub struct Isolation {
    core: Arc<Core>,
    adapter: Arc<dyn Backend>,
    ingress: Arc<Ingress>,
    /// Apart from the steps, so that a node that does not answer holds up none.
    notices: Arc<Jobs>,
}

impl Isolation {
    pub(super) fn new(
        core: &Arc<Core>,
        adapter: &Arc<dyn Backend>,
        ingress: &Arc<Ingress>,
        stop: CancellationToken,
    ) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            adapter: Arc::clone(adapter),
            ingress: Arc::clone(ingress),
            notices: Jobs::new(stop),
        })
    }

    /// Cuts the machine of a lease off from every network, and from clients of its public ports, or gives it back what it
    /// had. Its buyer still reaches it. Of a lease that has ended, it bars the kept disk, or frees it.
    ///
    /// # Errors
    /// The lease has no machine, or the backend cannot do it.
    pub async fn isolate(&self, lease: B256, isolated: bool) -> Result<(), EngineError> {
        let record = self.core.store.find::<ChainLease>(lease.as_slice())?;
        if record.is_some_and(|record| record.view.state == LeaseState::Ended) {
            return Ok(self.core.store.put_meta(&disks::key_after_end(lease), &isolated)?);
        }
        promises::update(&self.core.store, lease, |promise| promise.ports.set_isolated(isolated))?;
        self.ingress.wake();
        self.notices.hurry(lease);
        let changed = async { self.adapter.capabilities().isolation()?.isolate(lease, isolated).await };
        match changed.await {
            Err(error) if error.is_order_fault() => {
                let done = if isolated { "closed" } else { "open again" };
                let problem = format!("its public ports and names are {done}, but {}", error.problem());
                Err(AdapterError::permanent(problem, error.remedy()).into())
            }
            changed => Ok(changed?),
        }
    }

    /// Tells the buyers whose machines are isolated, or were and do not know of its end. `open` are the open promises.
    pub(super) fn notify_buyers(self: &Arc<Self>, open: &[Promise]) {
        for promise in open.iter().filter(|one| one.ports.isolated || one.ports.must_notify) {
            let isolation = Arc::clone(self);
            let lease = promise.id;
            self.notices.start(lease, async move {
                // A node of 0.2.0 closes the stream.
                if let Err(error) = Box::pin(isolation.send_isolation(lease)).await {
                    tracing::debug!(%lease, %error, "cannot tell the buyer whether its machine is isolated");
                }
                JobEnd::Later(NOTIFY_EVERY)
            });
        }
    }

    async fn send_isolation(&self, lease: B256) -> Result<(), EngineError> {
        let Some(promise) = self.core.store.get::<Promise>(lease.as_slice())? else { return Ok(()) };
        let node = promise.bid.order.node;
        let isolated = promise.ports.isolated;
        let (reply, _) = inquire(&self.core, node, lease, &Inquiry::Isolation { lease, isolated }).await?;
        if reply == Reply::Noted && promise.ports.must_notify {
            // The operator may have decided otherwise meanwhile.
            promises::update(&self.core.store, lease, |now| {
                now.ports.must_notify = now.ports.isolated != isolated
            })?;
        }
        Ok(())
    }
}
