//! The methods of [`Provider`] that no single part of it has.

use std::{collections::HashMap, sync::Arc};

use alloy_primitives::B256;
use sublet_core::EngineError;
use sublet_market::{AccessState, Decline, MoveProgress, SignedCall, Usage, maintenance::Window};
use tokio_util::sync::CancellationToken;

use super::{
    Provider,
    commitments::Commitments,
    drain::{is_draining, schedule::ScheduleError},
    hooks::Readings as _,
    policy::Pause,
    reclaim::{self, Interruptible},
    relay,
    set_aside::Issued,
    trial_boot::TrialBoots,
};

/// What a provider has promised beside the leases that run.
#[derive(Debug, Clone)]
pub struct Obligations {
    /// Its series of reservations that have hours left.
    pub series: Vec<Issued>,
    /// How many bids it has accepted that are not settled yet.
    pub unsettled: usize,
    /// How many disks of ended leases it keeps for their buyers.
    pub kept_disks: usize,
}

impl Provider {
    /// The offers that their policies hold back, by series.
    pub fn pauses(&self) -> Result<HashMap<u64, Pause>, EngineError> {
        self.offers.policies().pauses()
    }

    /// Why images are left out of offers, by series.
    pub fn image_faults(&self) -> HashMap<u64, String> {
        self.capacity.trial_boots().map(TrialBoots::faults).unwrap_or_default()
    }

    /// Answers bids until `stop`.
    pub async fn run_quotes(self: Arc<Self>, stop: CancellationToken) {
        Arc::clone(&self.quotes).run(stop).await;
    }

    /// Where the machine of `lease` is, for the peer that the bid names and nobody else.
    pub async fn access(&self, node: B256, lease: B256) -> Result<AccessState, Decline> {
        self.machines.access(node, lease, || self.move_progress(lease)).await
    }

    /// How far the machine of a lease is, while it is copied from here or to here.
    pub fn move_progress(&self, lease: B256) -> Option<MoveProgress> {
        self.transfers.progress(lease)
    }

    /// What the machine of a lease has used until now.
    ///
    /// # Errors
    /// When there is no machine for it any more, or the backend does not count.
    pub async fn usage_of(&self, lease: B256) -> Result<Usage, EngineError> {
        self.machines.usage(lease).await
    }

    /// Sends a call about a lease of this node that its buyer has signed, and pays the gas: the close, which frees the
    /// machine, and top-ups, which pay for it. Gives the transaction once it is in a block.
    pub async fn send_for(&self, node: B256, lease: B256, signed: SignedCall) -> Result<B256, Decline> {
        relay::send_for(&self.core, node, lease, signed).await
    }

    /// Takes a lease back after its notice.
    ///
    /// # Errors
    /// It is no interruptible lease of this node.
    pub fn reclaim(&self, id: B256) -> Result<(), EngineError> {
        reclaim::one(&self.core, id)
    }

    /// Takes all interruptible leases back.
    pub fn reclaim_all(&self) -> Result<(), EngineError> {
        reclaim::all_where(&self.core, |_| true)
    }

    /// The interruptible leases whose machines run or are starting.
    pub async fn interruptible(&self) -> Result<Vec<Interruptible>, EngineError> {
        reclaim::interruptible(&self.core).await
    }

    /// Whether this host is to be empty.
    pub fn is_draining(&self) -> Result<bool, EngineError> {
        is_draining(&self.core.store)
    }

    /// Sells nothing from now on, and asks the buyers to go; or sells again.
    pub fn set_draining(&self, draining: bool) -> Result<(), EngineError> {
        self.drain.set(draining, self.offers.recheck())
    }

    /// Announces a maintenance window that was ordered at the chain time `now`. With `force`, also one that buyers do not wait
    /// out or that reservations reach into.
    ///
    /// # Errors
    /// Another one is scheduled, or this one is out of bounds.
    pub async fn schedule_maintenance(
        &self,
        window: Window,
        force: bool,
        now: u64,
    ) -> Result<(), EngineError> {
        if !force && let Some(series) = self.reserved_in(window).await?.first().copied() {
            return Err(EngineError::input(ScheduleError::Reserved { series }));
        }
        self.drain.windows.add(window, force, now)
    }

    /// The numbers of this node's series of reservations that owe hours in a window.
    pub async fn reserved_in(&self, window: Window) -> Result<Vec<u32>, EngineError> {
        let overlaps = |one: &&Issued| {
            one.units_owed > 0
                && one.series.terms.start < window.until
                && window.from < one.series.terms.end()
        };
        Ok(self.set_aside.issued().await?.iter().filter(overlaps).map(|one| one.series.number).collect())
    }

    /// What this node has promised beside those leases.
    pub fn obligations(&self) -> Result<Obligations, EngineError> {
        let mut series = self.set_aside.owing();
        series.retain(|one| self.core.now() < one.series.terms.end());
        let unsettled = Commitments::read(&self.core.store)?.unsettled().count();
        Ok(Obligations { series, unsettled, kept_disks: self.disks.count() })
    }
}
