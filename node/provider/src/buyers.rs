//! What becomes of the leases and accepts of buyers, in the history of partners.

use alloy_primitives::B256;
use sublet_base::{
    history::{Outcome, Role},
    phase::ProviderPhase,
};
use sublet_core::{Core, EngineError};
use sublet_market::EndReason;
use sublet_store::{ChainLease, Promise};

use super::promises;

/// What was accepted is not on chain, and cannot be any more: what it held is free. That counts against the buyer if it
/// is its doing.
pub(super) fn lapse(core: &Core, id: B256) -> Result<(), EngineError> {
    let Some(promise) = core.store.get::<Promise>(id.as_slice())? else { return Ok(()) };
    let settle_by = promise.accept.order.settle_by;
    let is_to_blame = has_not_settled(&promise) && !core.pace.stood_still(promise.accepted_at, settle_by);
    if is_to_blame {
        note(core, &promise, Outcome::NotSettled, settle_by);
    }
    let lapsed_at = if is_to_blame { core.now() } else { 0 };
    promises::update(&core.store, id, |p| {
        p.phase = ProviderPhase::Lapsed;
        p.lapsed_at = lapsed_at;
    })
}

/// The lease is over: its buyer has paid, or rejected it.
pub(super) fn note_buyer(core: &Core, id: B256) -> Result<(), EngineError> {
    let promise = core.store.get::<Promise>(id.as_slice())?;
    let lease = core.store.get::<ChainLease>(id.as_slice())?;
    let Some((promise, end)) = promise.zip(lease.and_then(|lease| lease.end)) else { return Ok(()) };
    match end.reason {
        EndReason::Closed | EndReason::Finished => note(core, &promise, Outcome::Worked, end.at),
        EndReason::Rejected => note(core, &promise, Outcome::Rejected, end.at),
        // Its buyer has never said from where the machine was to come.
        EndReason::Aborted if promise.manifest.migrate_from.is_some() && promise.arrival.is_none() => {
            note(core, &promise, Outcome::NeverCame, end.at);
        }
        // Nobody but this node has ended these.
        EndReason::Aborted | EndReason::ProviderClosed | EndReason::Cancelled => {}
    }
    Ok(())
}

fn note(core: &Core, promise: &Promise, outcome: Outcome, at: u64) {
    let bid = &promise.bid.order;
    core.partners.note(Role::Buyer, bid.buyer, bid.node, outcome, at);
}

/// Whether the buyer has not done its part. What this node was to send, and could not, is not the buyer's; nor is a
/// settlement that was in a block which a reorganisation has replaced.
fn has_not_settled(promise: &Promise) -> bool {
    match promise.mandate {
        _ if promise.phase == ProviderPhase::Leased => false,
        Some(_) => promise.refused,
        None => promise.settled_at == 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sublet_core::samples::{SETTLE_BY, promise};

    #[test]
    fn a_settlement_that_was_taken_back_is_not_held_against_its_buyer() {
        let held = promise(ProviderPhase::Held);
        assert!(has_not_settled(&held), "none was ever seen");
        assert!(!has_not_settled(&promise(ProviderPhase::Leased)), "it was deep enough to count");
        assert!(
            !has_not_settled(&Promise { settled_at: SETTLE_BY - 10, ..held }),
            "it was in the newest block"
        );
    }

    #[test]
    fn who_leaves_the_settlement_to_its_provider_is_to_blame_only_for_what_the_contract_refuses() {
        let held = promise(ProviderPhase::Held);
        let ordered = Promise { mandate: Some(held.accept.clone()), ..held };
        assert!(!has_not_settled(&ordered), "this node has not sent it");
        // This node's own note that it has sent one says nothing of the money behind it.
        let refused = Promise { refused: true, settled_at: SETTLE_BY - 10, ..ordered };
        assert!(has_not_settled(&refused));
    }
}
