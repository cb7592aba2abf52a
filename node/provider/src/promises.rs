//! Reads and changes the stored promises, for all parts of the provider.

use alloy_primitives::B256;
use sublet_base::phase::ProviderPhase;
use sublet_chain::{Call, Requester};
use sublet_core::{
    Core, EngineError,
    error::ProviderError,
    follower,
    moves::{never, not_now},
};
use sublet_market::{Bid, Decline, DeclineCode, LeaseState, MoveAnswer};
use sublet_store::{ChainLease, Promise, Store};

use super::declines::{busy, decline, not_yours};

/// Changes a promise; one that was lost with the store has nothing to change.
pub fn update(store: &Store, id: B256, change: impl FnOnce(&mut Promise)) -> Result<(), EngineError> {
    Ok(store.update(id.as_slice(), change).map(drop)?)
}

/// Changes a promise that must exist.
pub(super) fn update_existing(
    store: &Store,
    id: B256,
    change: impl FnOnce(&mut Promise),
) -> Result<(), EngineError> {
    let changed = store.update(id.as_slice(), change)?;
    changed.map(|_: Promise| ()).ok_or_else(|| EngineError::from(ProviderError::NoReservation { id }))
}

/// Whether an open promise explains a lease or a machine, as of now.
pub(super) fn exists(store: &Store, lease: B256) -> Result<bool, EngineError> {
    Ok(store.get::<Promise>(lease.as_slice())?.is_some())
}

/// The promise of a running lease, for the peer that its bid names and nobody else.
pub(super) fn running(store: &Store, node: B256, lease: B256) -> Result<Promise, Decline> {
    let unable = |why| Err(decline(DeclineCode::Unable, why));
    let record = store.find::<ChainLease>(lease.as_slice()).map_err(|e| busy(&e))?;
    let Some(promise) = store.find::<Promise>(lease.as_slice()).map_err(|e| busy(&e))? else {
        let theirs = record.is_some_and(|record| record.buyer_node() == Some(node));
        return if theirs {
            unable("this provider has lost its record of the order")
        } else {
            Err(not_yours())
        };
    };
    if promise.bid.order.node != node {
        return Err(not_yours());
    }
    match (promise.phase, record.map(|record| record.view.state)) {
        (ProviderPhase::Leased, Some(LeaseState::Active)) => Ok(promise),
        (ProviderPhase::Held | ProviderPhase::Leased, None | Some(LeaseState::None | LeaseState::Opened)) => {
            Err(decline(DeclineCode::Busy, "the machine has not started yet"))
        }
        _ => unable("the lease is over"),
    }
}

/// The promise of a lease that the peer `node` has bought.
#[expect(clippy::result_large_err, reason = "a refusal is what is answered, once a request")]
pub fn bought_by(store: &Store, node: B256, lease: B256) -> Result<Promise, MoveAnswer> {
    let promise = store.get::<Promise>(lease.as_slice()).map_err(|e| not_now(&e))?;
    let promise = promise.filter(|promise| promise.bid.order.node == node);
    promise.ok_or_else(|| never("no machine of yours runs here under this lease"))
}

/// Sends a transaction about a lease. A revert means that the chain is ahead of what we knew: read again.
pub async fn transact(core: &Core, call: Call, id: B256) -> Result<(), EngineError> {
    // Why a lease is given up stays readable after its end.
    let gives_up = matches!(call, Call::Abort { .. } | Call::ProviderClose { .. });
    let sent = core.account.execute(call).await;
    follower::refresh_lease(core, id).await?;
    let report = sent?;
    tracing::info!(lease = %id, call = report.call, tx = %report.hash, gas = report.gas_used, "transaction confirmed");
    if gives_up {
        return Ok(());
    }
    // A lease whose promise was lost has no last error to clear.
    update(&core.store, id, |p| p.trouble = None)
}

pub(super) fn requester_of(bid: &Bid, unknown: bool) -> Requester {
    Requester { account: bid.buyer, node: bid.node, is_known: !unknown }
}
