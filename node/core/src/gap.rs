//! Recovers from blocks whose logs the endpoint has pruned. The contract's state says where each trade stands; what was paid in
//! those blocks stays unknown.

use std::collections::BTreeSet;

use alloy_primitives::B256;
use sublet_market::{EndReason, LeaseState};
use sublet_store::{ChainLease, Incident, LeaseEnd, Promise, Purchase};

use crate::{Core, EngineError, incidents::EVENTS_MISSED};

/// Brings every open trade up to date without the events of the blocks `from..=to`.
pub(crate) async fn bridge(core: &Core, from: u64, to: u64) -> Result<(), EngineError> {
    tracing::warn!(
        from,
        to,
        "the RPC has pruned the logs of unread blocks: reading the state of open trades"
    );
    let store = &core.store;
    let mut ids: BTreeSet<B256> = store.all::<ChainLease>()?.iter().map(|lease| lease.id).collect();
    ids.extend(store.all::<Purchase>()?.iter().map(|purchase| purchase.id));
    ids.extend(store.all::<Promise>()?.iter().map(|promise| promise.id));
    let until = core.chain.block_timestamp(to).await?.unwrap_or(u64::MAX);
    for id in &ids {
        read_state(core, *id, until).await?;
    }
    core.refresh_maker(core.account.maker()).await?;
    // Also without open trades: the store may be new, or from an old backup.
    let what = format!(
        "the RPC has pruned the logs of blocks {from} to {to}: bills lack their payments, and a lease from then that this \
         node has no record of is not found"
    );
    let remedy =
        "set chain.rpc_url to an endpoint that keeps logs for longer than the node is ever off".to_owned();
    Ok(store.incidents().raise(&Incident {
        kind: EVENTS_MISSED.into(),
        subject: from.to_string(),
        at: core.now(),
        what,
        remedy,
    })?)
}

/// The gap has ended at the chain time `until`.
async fn read_state(core: &Core, id: B256, until: u64) -> Result<(), EngineError> {
    let seen = core.chain.undisputed_lease(id).await?;
    let view = seen.view;
    let us = core.account.maker();
    // An ended lease is funded until its end, which a notice may have put off. A later end has its event.
    let at = u64::from(view.funded_until);
    let is_in_gap = |reason: &EndReason| {
        *reason == EndReason::Aborted || at <= until.saturating_add(core.chain.params().notice.into())
    };
    let known = core.store.update(id.as_slice(), |lease: &mut ChainLease| {
        if view.state == LeaseState::Ended && lease.end.is_none() {
            lease.end = view.reason.filter(is_in_gap).map(|reason| LeaseEnd { reason, at: at.min(until) });
        }
        lease.saw(view.clone(), seen.height, 0);
    })?;
    let is_open = matches!(view.state, LeaseState::Opened | LeaseState::Active);
    if known.is_none() && is_open && [view.buyer, view.provider].contains(&us) {
        core.store.put(&ChainLease {
            id,
            view,
            changed_at: Some(seen.height),
            events: Vec::new(),
            end: None,
        })?;
    }
    Ok(())
}
