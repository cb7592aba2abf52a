//! Takes interruptible machines back: a notice on chain, and the buyer's close once it has run out.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_chain::{Call, PaymentCall};
use sublet_core::{Core, EngineError, error::ProviderError, follower};
use sublet_market::{LeaseState, interruptible::Stage};
use sublet_runtime::Runner;
use sublet_store::{ChainLease, Promise, Reclaimable};
use tokio_util::sync::CancellationToken;

use super::promises;

/// How often the wanted leases are checked. Without any, the chain is not asked.
const PASS_EVERY: Duration = Duration::from_secs(2);
/// After a failure: a transaction that reverts will not succeed a moment later.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// An interruptible lease that runs here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interruptible {
    /// Which.
    pub lease: B256,
    /// Its notice, seconds.
    pub notice: u32,
    /// Whether it is being taken back.
    pub is_wanted: bool,
    /// When its notice ends, chain time, once that is given.
    pub ends_at: Option<u64>,
}

pub(super) fn one(core: &Core, id: B256) -> Result<(), EngineError> {
    let is_known = core.store.update::<Reclaimable>(id.as_slice(), |one| one.is_wanted = true)?.is_some();
    if is_known && promises::exists(&core.store, id)? {
        Ok(())
    } else {
        Err(ProviderError::NotInterruptible { id }.into())
    }
}

/// Takes back the interruptible leases whose promises `is_meant` chooses.
pub(super) fn all_where(core: &Core, is_meant: impl Fn(&Promise) -> bool) -> Result<(), EngineError> {
    for one in core.store.all_where(|one: &Reclaimable| !one.is_wanted)? {
        let id = one.signed.consent.lease;
        if core.store.get::<Promise>(id.as_slice())?.is_some_and(|promise| is_meant(&promise)) {
            core.store.update::<Reclaimable>(id.as_slice(), |one| one.is_wanted = true)?;
        }
    }
    Ok(())
}

pub(super) async fn interruptible(core: &Core) -> Result<Vec<Interruptible>, EngineError> {
    let all = staged(core, |_, state| matches!(state, LeaseState::Opened | LeaseState::Active)).await?;
    let shown = all.into_iter().map(|(Reclaimable { signed, is_wanted }, stage)| Interruptible {
        lease: signed.consent.lease,
        notice: signed.consent.notice,
        is_wanted,
        ends_at: stage.end(),
    });
    Ok(shown.collect())
}

/// The records that `is_meant` chooses by their lease's state, with the stage of their notice at the newest block.
async fn staged(
    core: &Core,
    is_meant: impl Fn(&Reclaimable, LeaseState) -> bool,
) -> Result<Vec<(Reclaimable, Stage)>, EngineError> {
    let mut chosen = Vec::new();
    for one in core.store.all::<Reclaimable>()? {
        let lease = core.store.get::<ChainLease>(one.signed.consent.lease.as_slice())?;
        chosen.extend(lease.is_some_and(|lease| is_meant(&one, lease.view.state)).then_some(one));
    }
    if chosen.is_empty() {
        return Ok(Vec::new());
    }
    let times =
        core.chain.payments().notices_of(chosen.iter().map(|one| one.signed.consent.lease).collect()).await?;
    let now = core.chain.newest().head.timestamp;
    let staged = chosen.into_iter().zip(times).map(|(one, given_at)| {
        let stage = Stage::of(given_at, one.signed.consent.notice, now);
        (one, stage)
    });
    Ok(staged.collect())
}

pub(super) async fn run(core: &Core, stop: &CancellationToken) {
    let pass = || async {
        let passed = reclaim_pass(core).await;
        if passed.is_err() {
            tokio::time::sleep(RETRY_AFTER).await;
        }
        passed
    };
    Runner::every(PASS_EVERY, stop).interruptible().run("interruptible machines", pass).await;
}

async fn reclaim_pass(core: &Core) -> Result<(), EngineError> {
    forget_consents(core).await?;
    let mut result = Ok(());
    for (one, stage) in staged(core, |one, state| one.is_wanted && state == LeaseState::Active).await? {
        let lease = one.signed.consent.lease;
        // A notice ends by the time of the newest block.
        core.chain.tempo().follow_closely();
        let call = match stage {
            Stage::Unnoticed => PaymentCall::GiveNotice { lease },
            Stage::Noticed(_) => continue,
            Stage::Due(_) => PaymentCall::Reclaim(one.signed),
        };
        result = result.and(send_about(core, lease, Call::Payment(call)).await);
    }
    result
}

async fn send_about(core: &Core, lease: B256, call: Call) -> Result<(), EngineError> {
    let sent = core.account.execute(call).await;
    follower::refresh_lease(core, lease).await?;
    core.wake.provider.notify_one();
    match sent {
        Ok(report) => {
            tracing::info!(%lease, tx = %report.hash, call = report.call, "taking an interruptible machine back")
        }
        // Its buyer has closed it meanwhile.
        Err(error) if error.revert_name() == Some("NotItsProvider") => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// Drops the consents of promises that are over.
async fn forget_consents(core: &Core) -> Result<(), EngineError> {
    for one in core.store.all::<Reclaimable>()? {
        let id = one.signed.consent.lease;
        if !promises::exists(&core.store, id)? {
            // A consent is written just before its promise, in the same turn.
            let _turn = core.ledger.lock().await;
            if !promises::exists(&core.store, id)? {
                core.store.remove::<Reclaimable>(id.as_slice())?;
            }
        }
    }
    Ok(())
}
