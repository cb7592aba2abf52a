//! Calls that buyers without gas money have this node send.

use alloy_primitives::B256;
use sublet_chain::{Call, Requester, read_errand};
use sublet_market::{Decline, DeclineCode, LeaseState, SignedCall};
use sublet_store::Promise;

use super::{
    Provider,
    declines::{busy, decline, not_yours},
};
use crate::{
    errands::{BLOCK_LIMIT, is_worth_sending, top_ups_sent},
    follower,
};

impl Provider {
    /// Sends a call about a lease of this node that its buyer has signed, and pays the gas: the close, which frees the
    /// machine, and top-ups, which pay for it. Gives the transaction once it is in a block.
    pub async fn send_for(&self, node: B256, lease: B256, signed: SignedCall) -> Result<B256, Decline> {
        let promise = self.core.store.get::<Promise>(lease.as_slice()).map_err(|e| busy(&e))?;
        if promise.is_none_or(|promise| promise.bid.order.node != node) {
            return Err(not_yours());
        }
        let view = self.core.chain.lease(lease).await.map_err(|e| busy(&e))?;
        let errand = read_errand(&signed.call.data).filter(|call| match *call {
            Call::Close { id } => id == lease,
            Call::TopUp { id, secs } => id == lease && is_worth_sending(&view, secs, self.core.now()),
            _ => false,
        });
        let Some(errand) = errand.filter(|_| view.state == LeaseState::Active) else {
            let text = format!("this node sends only the close of an active lease, and {}", top_ups_sent());
            return Err(decline(DeclineCode::Unable, &text));
        };
        let call = self.core.for_buyer(view.buyer, signed, errand).await.map_err(|e| busy(&e))?;
        let sending = self.core.send_for(call, Requester { account: view.buyer, node, is_known: true });
        let report = match tokio::time::timeout(BLOCK_LIMIT, sending).await {
            Ok(sent) => sent.map_err(|error| decline(DeclineCode::Unable, &error.to_string()))?,
            Err(_) => return Err(decline(DeclineCode::Busy, "the call is in no block yet")),
        };
        tracing::info!(%lease, tx = %report.hash, gas = report.gas_used, "sent a call for the buyer of a lease");
        follower::refresh_lease(&self.core, lease).await.map_err(|e| busy(&e))?;
        self.core.wake.provider.notify_one();
        Ok(report.hash)
    }
}
