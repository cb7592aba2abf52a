//! Machines that boot while the settlements that pay for them get deep.
//!
//! A settlement in the newest block may still be undone, so nothing is told on its account and nothing is owed. But it cost
//! its buyer an escrow, so it is worth a boot: when it is deep enough, the machine waits behind its door. What is undone
//! loses its machine as any promise does that was not settled in time (decide.rs).
//!
//! Of this only that it was settled is on disk: each new block is asked about the promises that are held.

use std::{collections::HashMap, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_base::phase::ProviderPhase;
use sublet_market::LeaseState;
use sublet_runtime::{Runner, changed};
use sublet_store::Promise;
use tokio_util::sync::CancellationToken;

use super::{Provider, steps::order_of};
use crate::EngineError;

/// The settlements that the newest block shows, of promises that are held.
#[derive(Default)]
pub(super) struct Young(Mutex<HashMap<B256, Settled>>);

#[derive(Clone, Copy)]
struct Settled {
    /// Chain time, seconds.
    activate_by: u64,
    /// Its machine was asked for. Once is enough: what did not work is done again when the settlement is deep.
    is_tried: bool,
}

impl Young {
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
    fn note_tried(&self, id: &B256) -> Option<u64> {
        let mut known = self.0.lock();
        let settled = known.get_mut(id)?;
        settled.is_tried = true;
        Some(settled.activate_by)
    }
}

impl Provider {
    /// Looks at each new block for settlements, until `stop`.
    pub(super) async fn keep_looking_for_settlements(&self, stop: &CancellationToken) {
        let mut heads = self.core.chain.heads();
        let mut runner = Runner::on_demand(stop).delayed();
        while runner.next_or(changed(&mut heads)).await {
            if let Err(error) = self.look_for_settlements().await {
                tracing::debug!(%error, "cannot look for young settlements; the next block is asked again");
            }
        }
    }

    async fn look_for_settlements(&self) -> Result<(), EngineError> {
        let held = self.core.store.all::<Promise>()?.into_iter();
        let held: Vec<B256> = held.filter(|p| p.phase == ProviderPhase::Held).map(|p| p.id).collect();
        let views = if held.is_empty() { Vec::new() } else { self.core.chain.leases(held.clone()).await? };
        let us = self.core.account.maker();
        let settled = held.into_iter().zip(views);
        let settled = settled.filter(|(_, view)| view.state == LeaseState::Opened && view.provider == us);
        let settled: Vec<_> = settled.map(|(id, view)| (id, u64::from(view.activate_by))).collect();
        for (id, _) in &settled {
            self.note_seen(*id)?;
        }
        if self.young.set(settled.into_iter()) {
            self.core.wake.provider.notify_one();
        }
        Ok(())
    }

    /// Notes that a bid was settled, once: should that be undone, its buyer has done its part.
    fn note_seen(&self, id: B256) -> Result<(), EngineError> {
        let promise = self.core.store.get::<Promise>(id.as_slice())?;
        if promise.is_none_or(|promise| promise.settled_at > 0) {
            return Ok(());
        }
        let now = self.core.now();
        self.update_if_there(id, |promise| promise.settled_at = now)
    }

    /// Lets the machine of a young settlement boot.
    pub(super) async fn prepare(&self, id: B256) -> Result<(), EngineError> {
        let Some(activate_by) = self.young.note_tried(&id) else { return Ok(()) };
        let Some(pre_boot) = self.adapter.capabilities().pre_boot else { return Ok(()) };
        self.core.store.check_writable()?;
        let Some(promise) = self.core.store.get::<Promise>(id.as_slice())? else { return Ok(()) };
        let order = order_of(promise);
        self.disks.make_room(&order, self.unexplained().disk_gib).await?;
        pre_boot.prepare(&order).await?;
        let Some(watchdog) = self.adapter.capabilities().watchdog else { return Ok(()) };
        // Should this node die now and never come back, nobody pays for the machine.
        let left = Duration::from_secs(activate_by.saturating_sub(self.core.now()));
        Ok(watchdog.stop_after(id, left).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_settlement_is_worth_one_try_and_none_when_it_is_undone() {
        let (young, id) = (Young::default(), B256::repeat_byte(1));
        let block = |settled: &[(B256, u64)]| young.set(settled.iter().copied());
        assert!(!block(&[]) && !young.wants(&id));
        assert!(block(&[(id, 900)]) && young.wants(&id));
        assert_eq!(young.note_tried(&id), Some(900));
        assert!(!block(&[(id, 900)]) && !young.wants(&id));
        assert!(!block(&[]));
        assert_eq!(young.note_tried(&id), None);
        assert!(block(&[(id, 950)]), "it has come back in another block");
    }
}
