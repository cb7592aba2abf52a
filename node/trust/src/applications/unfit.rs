//! A host that cannot run a document keeps its stake: it stops reporting, so it is dealt no more seats, and resigns where even the
//! seats that it has could cost it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_adapter::ErrorKind;
use sublet_chain::Application;
use sublet_contracts::{
    Application as Contract,
    IApplication::{Epoch, HostView},
};
use sublet_core::{Core, EngineError, error::Kind};

use super::{
    decide::is_staying,
    plan::{Plan, Seat},
};

/// A host's last report puts it into this round and the next, so it can still be missed twice.
const ROUNDS_LEFT: u32 = 2;
/// Those two, and enough more that a later miss does not count together with them.
const PAUSE_ROUNDS: u32 = ROUNDS_LEFT + 3;

/// A confidential worker that waits for others: its key holders, or the server of its artifacts.
#[derive(Debug, Clone)]
struct Stall {
    /// Chain time.
    since: u64,
    worker: String,
    /// Of the last attempt.
    error: Option<String>,
}

impl Stall {
    fn why(&self) -> String {
        let error = self.error.as_deref().unwrap_or("its keys or artifacts are slow to arrive");
        format!("the worker {} has not started: {error}", self.worker)
    }
}

/// What this node cannot run. It holds until the document or its images change, or the node starts again.
#[derive(Debug, Clone)]
struct Unfit {
    version: u32,
    release: u32,
    why: String,
    must_resign: bool,
    /// After a [`Stall`], it also ends in this round, or when the workers are up.
    until_round: Option<u32>,
}

/// Whether the misses that can still come would burn a stake.
fn is_at_risk(misses: u32, max_misses: u8) -> bool {
    max_misses > 0 && misses.saturating_add(ROUNDS_LEFT) >= max_misses.into()
}

/// Whether trying again cannot help.
fn is_lasting(error: &EngineError) -> bool {
    match error {
        _ if error.kind() == Kind::Invalid => true,
        EngineError::Adapter(error) => {
            matches!(error.kind(), ErrorKind::Permanent | ErrorKind::Configuration)
        }
        _ => false,
    }
}

/// Whether this host can run its application's workers, and whether staying would cost its stake.
pub struct Fitness {
    core: Arc<Core>,
    unfit: Mutex<Option<Unfit>>,
    /// By machine.
    stalls: Mutex<BTreeMap<B256, Stall>>,
    /// The last report named something that the application blocks.
    pub(super) is_report_blocked: AtomicBool,
}

impl Fitness {
    pub(super) fn new(core: Arc<Core>) -> Self {
        Self { core, unfit: Mutex::default(), stalls: Mutex::default(), is_report_blocked: false.into() }
    }

    /// Records that a worker of this epoch could not be started, if the cause will last.
    pub(super) async fn note_unfit(
        &self,
        application: &Application,
        epoch: &Epoch,
        error: &EngineError,
    ) -> Result<(), EngineError> {
        if !is_lasting(error) {
            return Ok(());
        }
        self.stay_out(application, epoch, error.to_string(), None).await
    }

    /// Counts a confidential worker as stalled until a `start` succeeds, or fails for good.
    pub(super) async fn waiting_for(
        &self,
        seat: &Seat,
        start: impl Future<Output = Result<(), EngineError>>,
    ) -> Result<(), EngineError> {
        let stall = Stall { since: self.core.now(), worker: seat.name.clone(), error: None };
        let stall = self.stalls.lock().entry(seat.id).or_insert(stall).clone();
        let started = start.await;
        match &started {
            Err(error) if !is_lasting(error) => {
                self.stalls.lock().insert(seat.id, Stall { error: Some(error.to_string()), ..stall })
            }
            _ => self.stalls.lock().remove(&seat.id),
        };
        started
    }

    /// Pauses this host once a worker has waited for a quarter of an epoch, before validators miss it. Its stake must not pay for
    /// others' outages.
    pub(super) async fn review_stalls(
        &self,
        application: &Application,
        epoch: &Epoch,
        plan: &Plan,
        up: &BTreeSet<B256>,
    ) -> Result<(), EngineError> {
        let down = &plan.ids() - up;
        let has_recovered = down.is_empty() && !plan.seats.is_empty();
        self.unfit
            .lock()
            .take_if(|unfit| unfit.until_round.is_some_and(|round| has_recovered || epoch.round >= round));
        self.stalls.lock().retain(|machine, _| down.contains(machine));
        let is_long = |stall: &&Stall| self.core.now().saturating_sub(stall.since) >= plan.epoch_seconds / 4;
        let Some(why) = self.stalls.lock().values().find(is_long).map(Stall::why) else {
            return Ok(());
        };
        self.stay_out(application, epoch, why, Some(epoch.round.saturating_add(PAUSE_ROUNDS))).await
    }

    async fn stay_out(
        &self,
        application: &Application,
        epoch: &Epoch,
        why: String,
        until_round: Option<u32>,
    ) -> Result<(), EngineError> {
        if self.unfit.lock().is_some() {
            return Ok(());
        }
        let (release, _) = application.artifacts().await?;
        let must_resign = self.is_at_risk(application).await?;
        *self.unfit.lock() = Some(Unfit { version: epoch.version, release, why, must_resign, until_round });
        Ok(())
    }

    async fn is_at_risk(&self, application: &Application) -> Result<bool, EngineError> {
        let settings = application.ask(Contract::settingsCall {}).await?;
        Ok(is_at_risk(application.misses(self.core.chain.address()).await?, settings.mostMisses))
    }

    /// Whether staying would cost a stake. Validators reach workers through the node that a report names, so a manager who
    /// blocks the first one has them miss workers that run.
    pub(super) async fn is_trapped(
        &self,
        application: &Application,
        own: &HostView,
    ) -> Result<bool, EngineError> {
        if !is_staying(own) || own.node == self.core.node {
            self.is_report_blocked.store(false, Ordering::SeqCst);
            return Ok(false);
        }
        // Only the report shows that a worker's address is blocked.
        let is_refused = self.is_report_blocked.load(Ordering::SeqCst);
        Ok((is_refused || application.shuts_out(own).await?) && self.is_at_risk(application).await?)
    }

    /// Gives another document, or other images, a new try.
    pub(super) fn forget_unfit_before(&self, version: u32, release: u32) {
        self.unfit.lock().take_if(|unfit| (unfit.version, unfit.release) != (version, release));
    }

    /// `None` while this node can run the document; otherwise whether it has to resign.
    pub(super) fn must_resign(&self) -> Option<bool> {
        self.unfit.lock().as_ref().map(|unfit| unfit.must_resign)
    }

    /// Why a confidential worker of this node waits.
    #[must_use]
    pub fn stalled_worker(&self) -> Option<String> {
        self.stalls.lock().values().find(|stall| stall.error.is_some()).map(Stall::why)
    }

    /// Why this node does not run the workers of its application, for its owner.
    #[must_use]
    pub fn unfit_host(&self) -> Option<String> {
        let Unfit { version, why, must_resign, until_round, .. } = self.unfit.lock().clone()?;
        let outcome = if must_resign {
            "resigns, as more misses would burn its stake"
        } else if until_round.is_some() {
            "takes no slots for a few epochs, to keep its stake"
        } else {
            "takes no more slots, to keep its stake"
        };
        Some(format!("this node cannot run version {version} of its application and {outcome}: {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_resigns_only_where_two_more_misses_would_burn_its_stake() {
        let cases = [(0, 3, false), (1, 3, true), (0, 2, true), (0, 1, true), (9, 0, false), (2, 5, false)];
        for (misses, most, is_risky) in cases {
            assert_eq!(is_at_risk(misses, most), is_risky, "{misses} of {most}");
        }
    }
}
