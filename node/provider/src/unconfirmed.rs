//! Tracks unconfirmed settlements, so that their machines pre-boot while the confirmations arrive.
//!
//! A settlement in the newest block may still be undone, so nothing is reported and nothing is owed because of it. But it cost
//! its buyer an escrow, so it is worth a boot: the machine waits behind its boot gate. A settlement that is undone loses its
//! machine, like any promise that was not settled in time (decide.rs).
//!
//! Only the fact that it was settled is stored: each new block is asked about the promises that are held.

use std::collections::HashMap;

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_base::phase::ProviderPhase;
use sublet_core::{Core, EngineError};
use sublet_market::LeaseState;
use sublet_runtime::Runner;
use sublet_store::Promise;
use tokio_util::sync::CancellationToken;

use super::promises;
use crate::each_block::EachBlock;

/// The settlements that the newest block shows, of promises that are held.
#[derive(Default)]
pub(super) struct Unconfirmed(Mutex<HashMap<B256, Settled>>);

#[derive(Clone, Copy)]
struct Settled {
    /// Chain time, seconds.
    activate_by: u64,
    /// Its machine was asked for. Once is enough: what did not work is done again when the settlement is confirmed.
    is_tried: bool,
}

impl Unconfirmed {
    /// Whether a machine should begin to boot.
    pub(super) fn wants(&self, id: &B256) -> bool {
        self.0.lock().get(id).is_some_and(|settled| !settled.is_tried)
    }

    /// Takes in what the newest block shows. Says whether something is new.
    fn set(&self, settled: impl Iterator<Item = (B256, u64)>) -> bool {
        let mut known = self.0.lock();
        let is_tried = |id| known.get(&id).is_some_and(|settled| settled.is_tried);
        let now: HashMap<_, _> =
            settled.map(|(id, activate_by)| (id, Settled { activate_by, is_tried: is_tried(id) })).collect();
        *known = now;
        known.values().any(|settled| !settled.is_tried)
    }

    /// Notes that a machine is asked for. Gives until when it must be activated, if its settlement is still there.
    pub(super) fn note_tried(&self, id: &B256) -> Option<u64> {
        let mut known = self.0.lock();
        let settled = known.get_mut(id)?;
        settled.is_tried = true;
        Some(settled.activate_by)
    }

    /// Reads the settlements of each new block, until `stop`.
    pub(super) async fn watch(&self, core: &Core, stop: &CancellationToken) {
        let reader = EachBlock { heads: core.chain.heads(), pass: || self.read_settlements(core) };
        Runner::on_demand(stop).delayed().run("unconfirmed settlements", reader).await;
    }

    async fn read_settlements(&self, core: &Core) -> Result<(), EngineError> {
        let held = core.store.all::<Promise>()?.into_iter();
        let held: Vec<B256> = held.filter(|p| p.phase == ProviderPhase::Held).map(|p| p.id).collect();
        let views = if held.is_empty() { Vec::new() } else { core.chain.leases(held.clone()).await? };
        let us = core.account.maker();
        let settled = held.into_iter().zip(views);
        let settled = settled.filter(|(_, view)| view.state == LeaseState::Opened && view.provider == us);
        let settled: Vec<_> = settled.map(|(id, view)| (id, u64::from(view.activate_by))).collect();
        for (id, _) in &settled {
            note_seen(core, *id)?;
        }
        if self.set(settled.into_iter()) {
            core.wake.provider.notify_one();
        }
        Ok(())
    }
}

/// Notes that a bid was settled, once: should that be undone, its buyer has done its part.
fn note_seen(core: &Core, id: B256) -> Result<(), EngineError> {
    let promise = core.store.get::<Promise>(id.as_slice())?;
    if promise.is_none_or(|promise| promise.settled_at > 0) {
        return Ok(());
    }
    let now = core.now();
    promises::update(&core.store, id, |promise| promise.settled_at = now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_settlement_is_worth_one_try_and_none_when_it_is_undone() {
        let unconfirmed = Unconfirmed::default();
        let id = B256::repeat_byte(1);
        let block = |settled: &[(B256, u64)]| unconfirmed.set(settled.iter().copied());
        assert!(!block(&[]) && !unconfirmed.wants(&id));
        assert!(block(&[(id, 900)]) && unconfirmed.wants(&id));
        assert_eq!(unconfirmed.note_tried(&id), Some(900));
        assert!(!block(&[(id, 900)]) && !unconfirmed.wants(&id));
        assert!(!block(&[]));
        assert_eq!(unconfirmed.note_tried(&id), None);
        assert!(block(&[(id, 950)]), "it has come back in another block");
    }
}
