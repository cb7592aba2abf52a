//! Tells the other party of a lease that it has changed on chain, because that node may poll only once a minute.
//!
//! A hint proves nothing: it causes one poll. Without it the change is seen later, and still in time.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_market::{EndReason, LoggedEvent, MarketEvent, inquiry::Inquiry};
use sublet_runtime::{JobEnd, Jobs};
use sublet_store::ChainLease;

use crate::{Core, moves::inquire};

/// Seconds after which the other node has read an event by itself.
const NEWS_FOR: u64 = 120;

/// Sends a hint for each confirmed top-up and end that this node's side has caused. A peer gets one at a time.
pub(crate) fn send(core: &Arc<Core>, jobs: &Arc<Jobs>, events: &[LoggedEvent]) {
    for logged in events.iter().filter(|logged| core.now() < logged.timestamp.saturating_add(NEWS_FOR)) {
        let Some((lease, node)) = receiver(core, &logged.event) else { continue };
        let core = Arc::clone(core);
        jobs.start(node, async move {
            // A node of 0.2.0 closes the stream. It follows every block.
            if let Err(error) = Box::pin(inquire(&core, node, lease, &Inquiry::LeaseChanged { lease })).await
            {
                tracing::debug!(%lease, %error, "cannot tell the other party that the lease has changed");
            }
            JobEnd::Done
        });
    }
}

/// The lease of an event, and the node that this one has to tell of it.
fn receiver(core: &Core, event: &MarketEvent) -> Option<(B256, B256)> {
    let (id, is_by_buyer) = match *event {
        MarketEvent::LeaseToppedUp { id, .. }
        | MarketEvent::LeaseEnded { id, reason: EndReason::Closed | EndReason::Rejected, .. } => (id, true),
        MarketEvent::LeaseEnded { id, reason: EndReason::ProviderClosed | EndReason::Finished, .. } => {
            (id, false)
        }
        _ => return None,
    };
    let lease = core.store.find::<ChainLease>(id.as_slice()).ok()??;
    let (buyer, provider) = lease.buyer_node().zip(lease.provider_node())?;
    let (from, to) = if is_by_buyer { (buyer, provider) } else { (provider, buyer) };
    (from == core.node && to != core.node).then_some((id, to))
}

/// Takes a hint from the peer `node`, if that is a party of this open lease.
pub fn take(core: &Core, node: B256, lease: B256) {
    let lease = core.store.get::<ChainLease>(lease.as_slice()).ok().flatten();
    if lease.is_some_and(|lease| [lease.buyer_node(), lease.provider_node()].contains(&Some(node))) {
        core.chain.tempo().take_hint();
    }
}
