//! Carries out the [`Schedule`]: tells each buyer until it has answered, and drains the host for the window.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sublet_base::home::Home;
use sublet_core::{Core, EngineError, moves::inquire, node_key};
use sublet_market::{
    LeaseState,
    inquiry::{Inquiry, Reply},
    maintenance::{Window, WindowNotice},
};
use sublet_runtime::{JobEnd, Jobs};
use sublet_store::{ChainLease, Promise, Store};
use tokio_util::sync::CancellationToken;

use super::schedule::{Schedule, ScheduleError};

/// The store's key of whether the window drains this host now. It is apart from the operator's own order, which outlasts it.
const DRAINING: &str = "draining_for_window";
/// The store's key of the buyers' answers.
const ANSWERS: &str = "maintenance_answers";
/// How often a buyer is told that has not answered. It believes a late notice only in its first minutes after an absence.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// How often one is told again that has answered: its node may have been restored from a backup.
const REPEAT_AFTER: Duration = Duration::from_secs(1_800);

/// What a buyer's node has said of a window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// It waits for the machine until the window's end.
    Waits,
    /// It does not, and why.
    Refuses(String),
}

/// By lease: the window that was answered, and how.
type Answers = BTreeMap<B256, (Window, Answer)>;

/// A lease that can last into the window.
#[derive(Debug, Clone)]
pub struct Affected {
    /// As the chain has it.
    pub lease: ChainLease,
    /// `None` while its buyer's node is offline, or too old to know of windows.
    pub answer: Option<Answer>,
    /// The pay and bond that a reject would burn, base units; 0 if its buyer waits.
    pub at_risk: u128,
}

pub(super) fn is_draining(store: &Store) -> Result<bool, EngineError> {
    Ok(store.meta(DRAINING)?.unwrap_or_default())
}

/// This host's scheduled maintenance.
pub struct Windows {
    core: Arc<Core>,
    home: Home,
    telling: Arc<Jobs>,
    /// Held while the schedule or the answers are changed.
    writing: Mutex<()>,
}

impl Windows {
    pub(super) fn new(core: &Arc<Core>, home: &Home, stop: CancellationToken) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            home: home.clone(),
            telling: Jobs::new(stop),
            writing: Mutex::default(),
        })
    }

    pub(crate) fn add(&self, window: Window, force: bool, now: u64) -> Result<(), EngineError> {
        self.change(|schedule| schedule.add(window, force, now))?;
        tracing::info!(window.from, window.until, "the operator has scheduled maintenance");
        Ok(())
    }

    /// Withdraws the window, or ends it early if it has begun.
    ///
    /// # Errors
    /// There is none.
    pub fn cancel(&self) -> Result<(), EngineError> {
        self.change(|schedule| schedule.cancel(self.core.now()))?;
        tracing::info!("the operator has cancelled or ended the maintenance");
        Ok(())
    }

    /// Ends the window if it is under way, because the operator wants to sell again.
    ///
    /// # Errors
    /// The host is drained for one that has not begun. That is not cancelled in passing.
    pub fn resume(&self) -> Result<(), EngineError> {
        let now = self.core.now();
        match Schedule::read(&self.core.store)?.pending(now) {
            Some(window) if now >= window.from => self.cancel(),
            Some(window) if now >= window.drains_at() => Err(EngineError::input(ScheduleError::Draining)),
            _ => Ok(()),
        }
    }

    /// Refuses to promise the time between the two if it reaches into the window.
    pub fn require_outside(&self, from: u64, until: u64) -> Result<(), EngineError> {
        match Schedule::read(&self.core.store)?.pending(self.core.now()) {
            Some(window) if from < window.until && window.from < until => {
                Err(EngineError::input(ScheduleError::InWindow))
            }
            _ => Ok(()),
        }
    }

    fn change(
        &self,
        change: impl FnOnce(&mut Schedule) -> Result<(), ScheduleError>,
    ) -> Result<(), EngineError> {
        let store = &self.core.store;
        {
            let _writing = self.writing.lock();
            let mut schedule = Schedule::read(store)?;
            change(&mut schedule).map_err(EngineError::input)?;
            // Buyers drop a cancelled window, so their answers do not count if the same one is scheduled again.
            store.put_meta(ANSWERS, &Answers::new())?;
            schedule.write(store)?;
        }
        self.update_drain()?;
        store.all::<Promise>()?.iter().for_each(|promise| self.telling.hurry(promise.id));
        self.core.wake.provider.notify_one();
        Ok(())
    }

    /// Drains the host or ends that, as the time requires.
    fn update_drain(&self) -> Result<Schedule, EngineError> {
        let _writing = self.writing.lock();
        let schedule = Schedule::read(&self.core.store)?;
        let draining = schedule.is_draining(self.core.now());
        if draining != is_draining(&self.core.store)? {
            self.core.store.put_meta(DRAINING, &draining)?;
            tracing::info!(draining, "the maintenance window has changed whether this host sells");
        }
        Ok(schedule)
    }

    /// The leases that can last into the window, with their buyers' answers.
    pub fn affected(&self) -> Result<Vec<Affected>, EngineError> {
        let store = &self.core.store;
        let now = self.core.now();
        let Some(window) = Schedule::read(store)?.pending(now) else { return Ok(Vec::new()) };
        let mut answers: Answers = store.meta(ANSWERS)?.unwrap_or_default();
        let params = self.core.chain.params();
        let mut all = Vec::new();
        for promise in store.all::<Promise>()? {
            let lease = store.get::<ChainLease>(promise.id.as_slice())?;
            let lasts = |it: &ChainLease| it.view.is_paid(now) && u64::from(it.view.max_end) > window.from;
            let Some(lease) = lease.filter(lasts) else { continue };
            let answer = answers.remove(&promise.id).filter(|(of, _)| *of == window).map(|(_, it)| it);
            let bond = params.hold.saturating_add(params.notice).min(lease.view.bond_seconds);
            let burned = u128::from(lease.view.rate) * (u128::from(params.hold) + u128::from(bond));
            // Storage that does not answer is closed, and not rejected.
            let is_safe = answer == Some(Answer::Waits) || promise.is_storage();
            all.push(Affected { lease, answer, at_risk: if is_safe { 0 } else { burned } });
        }
        Ok(all)
    }

    /// Tells the buyers of the `open` promises what they do not know yet.
    pub(super) fn reconcile(self: &Arc<Self>, open: &[Promise]) -> Result<(), EngineError> {
        let schedule = self.update_drain()?;
        let now = self.core.now();
        for promise in open {
            let id = promise.id;
            let Some(notice) = schedule.notice(id, now) else { break };
            let lease = self.core.store.get::<ChainLease>(id.as_slice())?;
            if lease.is_none_or(|lease| lease.view.state != LeaseState::Active) {
                continue;
            }
            let windows = Arc::clone(self);
            let node = promise.bid.order.node;
            self.telling.start(id, async move {
                match windows.tell(node, notice).await {
                    Ok(true) => JobEnd::Later(REPEAT_AFTER),
                    Ok(false) => JobEnd::Later(RETRY_AFTER),
                    Err(error) => {
                        tracing::debug!(lease = %id, %error, "cannot tell a buyer of the maintenance window yet");
                        JobEnd::Later(RETRY_AFTER)
                    }
                }
            });
        }
        Ok(())
    }

    /// Returns whether the buyer has answered what is still the schedule.
    async fn tell(&self, node: B256, mut notice: WindowNotice) -> Result<bool, EngineError> {
        let unsigned = notice;
        notice.signature = node_key::sign(&self.home, &notice.signed())?;
        let answer = match inquire(&self.core, node, notice.lease, &Inquiry::Window(notice)).await?.0 {
            Reply::Noted => Answer::Waits,
            no @ Reply::Refused(_) => Answer::Refuses(no.to_string()),
            _ => return Ok(false),
        };
        let store = &self.core.store;
        let _writing = self.writing.lock();
        if Schedule::read(store)?.notice(notice.lease, self.core.now()) != Some(unsigned) {
            return Ok(false);
        }
        let Some(answered) = notice.window.map(|window| (window, answer)) else { return Ok(true) };
        let mut answers: Answers = store.meta(ANSWERS)?.unwrap_or_default();
        if answers.get(&notice.lease) != Some(&answered) {
            answers.retain(|id, _| !matches!(store.get::<Promise>(id.as_slice()), Ok(None)));
            answers.insert(notice.lease, answered);
            store.put_meta(ANSWERS, &answers)?;
        }
        Ok(true)
    }
}
