//! Signs stop notices, so that time in which this node wanted a machine down does not count against its provider.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_core::{EngineError, moves::inquire, node_key};
use sublet_market::{
    inquiry::{Inquiry, Reply},
    stop::StopNotice,
};
use sublet_store::{ChainLease, Purchase};
use tokio::time::timeout;

use super::Buyer;

/// How long a provider may take to accept a notice.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// How long a notice holds for a machine that migrates, seconds.
const WHILE_MIGRATING: u64 = 60;

impl Buyer {
    /// The current notice of a lease, or `None` unless this node has bought it with an uptime promise.
    ///
    /// It ends with the lease's funds: that bounds what a provider gains by showing an old one while this node is away.
    pub fn stop_notice(&self, lease: B256) -> Result<Option<StopNotice>, EngineError> {
        let (store, key) = (&self.core.store, lease.as_slice());
        let purchase = store.get::<Purchase>(key)?.filter(|one| !one.bid.order.arbiter.is_zero());
        let Some((purchase, known)) = purchase.zip(store.get::<ChainLease>(key)?) else { return Ok(None) };
        let migrating = if self.handovers.is_moving(self, lease)? {
            self.core.now().saturating_add(WHILE_MIGRATING)
        } else {
            0
        };
        let until = purchase.downtimes.until().max(purchase.maintenance.until).max(migrating);
        let until = until.min(known.view.funded_until.into());
        Ok(Some(StopNotice {
            lease,
            until,
            signature: node_key::sign(&self.home, &StopNotice::signed(lease, until))?,
        }))
    }

    /// Leaves the current notice with the provider, who shows it to validators while this node is away.
    pub(super) async fn send_stop_notice(&self, lease: B256, provider: B256) -> Result<(), EngineError> {
        let Some(notice) = self.stop_notice(lease)? else { return Ok(()) };
        let sent =
            timeout(ANSWER_LIMIT, inquire(&self.core, provider, lease, &Inquiry::Stopped(notice))).await;
        if !matches!(sent, Ok(Ok((Reply::Noted, _)))) {
            tracing::debug!(%lease, "the provider has not taken the stop notice; validators get it from this node");
        }
        Ok(())
    }
}
