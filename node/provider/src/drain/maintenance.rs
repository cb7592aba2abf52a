//! Announces maintenance to buyers, so that they wait for their machines while the host restarts.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_core::{EngineError, error::ProviderError, moves::inquire, node_key};
use sublet_market::{
    inquiry::{Inquiry, Reply},
    maintenance::MaintenanceNotice,
    traits::MAINTENANCE,
};
use sublet_runtime::JobEnd;
use sublet_store::{Promise, Reclaimable};

use super::{Drain, windows};

/// The store's key of whether the operator has announced maintenance.
const ANNOUNCED: &str = "maintenance_announced";

impl Drain {
    /// Whether buyers get notices while this host is drained. A host that will not come back sends none.
    pub fn announce_maintenance(&self, announced: bool) -> Result<(), EngineError> {
        Ok(self.core.store.put_meta(ANNOUNCED, &announced)?)
    }

    /// Sends a notice for the time that the lease's offer stated. Returns until when its buyer waits, if it does.
    pub(super) async fn send_notice(&self, promise: &Promise) -> Result<Option<u64>, EngineError> {
        // A machine that is being taken back will not return.
        let is_reclaimed =
            self.core.store.get::<Reclaimable>(promise.id.as_slice())?.is_some_and(|one| one.is_wanted);
        let store = &self.core.store;
        let comes_back = store.meta::<bool>(ANNOUNCED)?.unwrap_or_default() || windows::is_draining(store)?;
        let is_announced = comes_back && !is_reclaimed;
        let Some(seconds) = promise.offer.order.traits.seconds(MAINTENANCE).filter(|_| is_announced) else {
            return Ok(None);
        };
        let until = self.core.now().saturating_add(seconds);
        self.notify(promise.bid.order.node, promise.id, until).await?;
        Ok(Some(until))
    }

    /// Tells the buyers that have taken a notice that this host stays up. One that does not hear it drops the notice at its end.
    pub(super) fn withdraw_notices(self: &Arc<Self>, open: &[Promise]) {
        let now = self.core.now();
        self.notices.lock().retain(|_, until| *until > now);
        for promise in open.iter().filter(|promise| self.notices.lock().contains_key(&promise.id)) {
            let drain = Arc::clone(self);
            let lease = promise.id;
            let node = promise.bid.order.node;
            self.asking.hurry(lease);
            self.asking.start(lease, async move {
                drain.notices.lock().remove(&lease);
                if let Err(error) = drain.notify(node, lease, MaintenanceNotice::WITHDRAWN).await {
                    tracing::debug!(%lease, %error, "the buyer keeps the maintenance notice");
                }
                JobEnd::Done
            });
        }
    }

    async fn notify(&self, node: B256, lease: B256, until: u64) -> Result<(), EngineError> {
        let signature = node_key::sign(&self.home, &MaintenanceNotice::signed(lease, until))?;
        let notice = Inquiry::Maintenance(MaintenanceNotice { lease, until, signature });
        match inquire(&self.core, node, lease, &notice).await?.0 {
            Reply::Noted => Ok(()),
            no => Err(ProviderError::NoticeRefused(Box::new(no)).into()),
        }
    }
}
