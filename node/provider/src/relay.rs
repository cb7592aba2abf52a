//! Relays the transactions of buyers that have no gas.

use alloy_primitives::B256;
use sublet_chain::{Call, Requester, read_relayed};
use sublet_core::{
    Core, follower,
    relay::{BLOCK_LIMIT, is_worth_sending, top_up_rule},
};
use sublet_market::{Decline, DeclineCode, LeaseState, SignedCall};
use sublet_store::Promise;

use super::declines::{busy, decline, not_yours};

/// Sends a call that the buyer of `lease` has signed. Returns the transaction once it is in a block.
pub(super) async fn send_for(
    core: &Core,
    node: B256,
    lease: B256,
    signed: SignedCall,
) -> Result<B256, Decline> {
    let promise = core.store.get::<Promise>(lease.as_slice()).map_err(|e| busy(&e))?;
    if promise.is_none_or(|promise| promise.bid.order.node != node) {
        return Err(not_yours());
    }
    let view = core.chain.lease(lease).await.map_err(|e| busy(&e))?;
    let relayed = read_relayed(&signed.call.data).filter(|call| match *call {
        Call::Close { id } => id == lease,
        Call::TopUp { id, secs } => id == lease && is_worth_sending(&view, secs, core.now()),
        _ => false,
    });
    let Some(relayed) = relayed.filter(|_| view.state == LeaseState::Active) else {
        let text = format!("this node sends only the close of an active lease, and {}", top_up_rule());
        return Err(decline(DeclineCode::Unable, &text));
    };
    let call = match core.account.voucher_behind(view.buyer, signed.call.from).await.map_err(|e| busy(&e))? {
        Some(_) => Call::Sponsored { account: view.buyer, call: signed, inner: Box::new(relayed) },
        None => Call::For { call: signed },
    };
    let sending = core.send_for(call, Requester { account: view.buyer, node, is_known: true });
    let report = match tokio::time::timeout(BLOCK_LIMIT, sending).await {
        Ok(sent) => sent.map_err(|error| decline(DeclineCode::Unable, &error.to_string()))?,
        Err(_) => return Err(decline(DeclineCode::Busy, "the call is in no block yet")),
    };
    tracing::info!(%lease, tx = %report.hash, gas = report.gas_used, "sent a call for the buyer of a lease");
    follower::refresh_lease(core, lease).await.map_err(|e| busy(&e))?;
    core.wake.provider.notify_one();
    Ok(report.hash)
}
