//! Keeps a job's machines: one pass ends those that are lost or idle, renews the others, and rents what is missing.

use std::{collections::BTreeMap, sync::Arc};

use alloy_primitives::{Address, B256};
use sublet_market::{amount::format_about, text::clean};
use sublet_store::JobMachine;
use tokio_util::sync::DropGuard;

use super::{
    leases::{Lease, Stage},
    loaded::Loaded,
    renter::Renter,
    scheduler::Scheduler,
    session,
    sizing::{self, Candidate},
    worker::Worker,
};
use crate::{EngineError, buyer::Buyer};

/// How long a machine may be without work, be silent, and take for its image and files; milliseconds.
const IDLE_LIMIT: u64 = 3_000;
const SILENCE_LIMIT: u64 = 300_000;
const SETUP_LIMIT: u64 = 3_600_000;
/// How long a provider has to accept a bid, and is then not asked; seconds.
const BID_LIMIT: u64 = 30;
const AVOID_DECLINED: u64 = 30;
/// How long a provider is not asked after its machine has failed, seconds.
const AVOID_FAILED: u64 = 180;
/// The job pauses when so many machines in a row fail before they are ready, and it has no other.
const MAX_FALSE_STARTS: u32 = 3;
/// A result must arrive so long before its lease's funds end, seconds.
const DELIVERY_MARGIN: u64 = 15;

/// Why a machine leaves the pool.
enum Exit {
    Unneeded,
    Declined(String),
    /// Its tasks may be too long for any lease.
    RunOut,
    Failed(String),
}

pub(super) struct Pool {
    buyer: Arc<Buyer>,
    loaded: Arc<Loaded>,
    sessions: BTreeMap<B256, DropGuard>,
    /// Until when providers are not asked, chain time.
    resting: BTreeMap<Address, u64>,
    false_starts: u32,
    last_failure: Option<String>,
}

fn worker_of(machine: &JobMachine, is_inherited: bool) -> Worker {
    Worker {
        lease: machine.lease,
        provider: machine.provider,
        slots: machine.slots as usize,
        is_inherited,
        ..Worker::default()
    }
}

/// `time` is the chain's.
fn exit_of(scheduler: &Scheduler, lease: &Lease, time: u64) -> Option<Exit> {
    let (worker, now) = (scheduler.workers().get(&lease.machine.lease)?, scheduler.now);
    let failure = |otherwise: &str| {
        clean(lease.failure.as_deref().or(worker.last_error.as_deref()).unwrap_or(otherwise))
    };
    let is_idle = worker.attempts.is_empty()
        && now - worker.needed_at >= IDLE_LIMIT
        && scheduler.task_for(worker).is_none();
    Some(match lease.stage {
        Stage::Accepted => return None,
        _ if !scheduler.tally.progress.is_running() || scheduler.tally.avoids(worker.provider) => {
            Exit::Unneeded
        }
        Stage::RunOut => Exit::RunOut,
        Stage::Closing | Stage::Over if lease.is_wanted => Exit::Failed(failure("its lease has ended")),
        Stage::Closing | Stage::Over => Exit::Unneeded,
        Stage::Bidding if time > lease.machine.bid_at + BID_LIMIT => {
            Exit::Declined(failure("it did not answer"))
        }
        _ if worker.silence(now) >= SILENCE_LIMIT || (is_idle && worker.is_silent(now)) => {
            Exit::Failed(failure("it does not answer"))
        }
        _ if !worker.is_ready && worker.up_at.is_some_and(|at| now - at > SETUP_LIMIT) => {
            Exit::Failed("its image and files took more than an hour".to_owned())
        }
        _ if is_idle => Exit::Unneeded,
        _ => Exit::Failed(worker.defect.clone()?),
    })
}

impl Pool {
    pub(super) fn new(buyer: Arc<Buyer>, loaded: Arc<Loaded>) -> Self {
        Self {
            buyer,
            loaded,
            sessions: BTreeMap::new(),
            resting: BTreeMap::new(),
            false_starts: 0,
            last_failure: None,
        }
    }

    /// Returns whether the job still runs or has a lease.
    pub(super) async fn pass(&mut self) -> Result<bool, EngineError> {
        let (buyer, loaded) = (Arc::clone(&self.buyer), Arc::clone(&self.loaded));
        let leases = self.observe()?;
        let (is_running, unspent) = loaded.with(|Scheduler { tally, .. }| {
            (tally.progress.is_running(), tally.limits.budget.saturating_sub(tally.progress.spent))
        });
        if !is_running {
            return Ok(!leases.is_empty());
        }
        let mut renter = Renter::new(&buyer, &loaded.job, &leases, unspent);
        for lease in leases.iter().filter(|it| matches!(it.stage, Stage::Booting | Stage::Up)) {
            renter.renew(lease)?;
        }
        let mut offers = renter.offers()?;
        self.resting.retain(|_, until| *until > buyer.core().now());
        loaded.change(|scheduler| {
            offers.retain(|it| {
                !self.resting.contains_key(&it.provider) && !scheduler.tally.avoids(it.provider)
            });
            drain(scheduler, &leases, &renter, &offers);
            scheduler.sweep(offers.iter().map(|it| it.provider).collect());
        })?;
        let problem = Box::pin(self.grow(&mut renter, &mut offers, leases.is_empty())).await;
        *loaded.problem.lock() = problem.unwrap_or_else(|error| Some(error.to_string()));
        Ok(true)
    }

    /// Brings the scheduler's machines and the leases into line, and returns the leases that are not over.
    fn observe(&mut self) -> Result<Vec<Lease>, EngineError> {
        let (loaded, time) = (Arc::clone(&self.loaded), self.buyer.core().now());
        let mut leases = Lease::all_of(self.buyer.core(), loaded.job.id)?;
        let is_open = |lease: &Lease| !matches!(lease.stage, Stage::Closing | Stage::Over);
        // All before the first session, which must wait for what the others have.
        for lease in leases.iter().filter(|it| is_open(it)) {
            loaded
                .with(|scheduler| scheduler.add_worker(worker_of(&lease.machine, lease.stage == Stage::Up)));
        }
        for lease in &mut leases {
            if let Some(exit) = loaded.with(|scheduler| exit_of(scheduler, lease, time)) {
                if is_open(lease) {
                    self.buyer.release(lease.machine.lease)?;
                    lease.stage = Stage::Closing;
                }
                self.sessions.remove(&lease.machine.lease);
                loaded.change(|scheduler| self.remove(scheduler, lease, exit))?;
            } else if lease.stage == Stage::Up {
                self.keep_session(&lease.machine);
            }
        }
        let (ended, costs): (Vec<_>, Vec<_>) = leases
            .extract_if(.., |it| it.stage == Stage::Over)
            .map(|it| (it.machine.lease, it.spent))
            .unzip();
        loaded.change_and_forget(&ended, |Scheduler { tally, .. }| {
            tally.progress.spent = costs.into_iter().fold(tally.progress.spent, u128::saturating_add);
        })?;
        Ok(leases)
    }

    fn keep_session(&mut self, &JobMachine { lease, slots, .. }: &JobMachine) {
        self.sessions.entry(lease).or_insert_with(|| {
            self.loaded.with(|scheduler| {
                let now = scheduler.now;
                scheduler.worker(lease).into_iter().for_each(|worker| worker.up_at = Some(now));
            });
            let stop = self.loaded.stop.child_token();
            let session = session::keep(Arc::clone(&self.buyer), Arc::clone(&self.loaded), lease, slots);
            tokio::spawn(stop.clone().run_until_cancelled_owned(session));
            stop.drop_guard()
        });
    }

    fn remove(&mut self, scheduler: &mut Scheduler, Lease { machine, .. }: &Lease, exit: Exit) {
        let worker = scheduler.remove_worker(machine.lease, matches!(exit, Exit::RunOut | Exit::Failed(_)));
        let (why, rest) =
            match exit {
                Exit::Unneeded | Exit::RunOut => return,
                Exit::Declined(why) => (format!("a provider has declined: {why}"), AVOID_DECLINED),
                Exit::Failed(why) => {
                    if scheduler.workers().values().any(|it| {
                        it.is_ready && it.provider != machine.provider && it.is_usable(scheduler.now)
                    }) {
                        scheduler.tally.blame(machine.provider);
                    }
                    self.false_starts += u32::from(worker.is_some_and(|it| !it.is_ready && !it.is_inherited));
                    (format!("a machine has failed: {why}"), AVOID_FAILED)
                }
            };
        tracing::warn!(job = self.loaded.job.name, lease = %machine.lease, "{why}");
        self.resting.insert(machine.provider, self.buyer.core().now() + rest);
        self.last_failure = Some(why);
    }

    /// Bids for the machines that are missing. Returns why a job without any gets none.
    async fn grow(
        &mut self,
        renter: &mut Renter<'_>,
        offers: &mut [Candidate],
        mut has_no_lease: bool,
    ) -> Result<Option<String>, EngineError> {
        let loaded = &*self.loaded;
        if loaded.with(|scheduler| scheduler.workers().values().any(|it| it.is_ready)) {
            (self.false_starts, self.last_failure) = (0, None);
        } else if self.false_starts >= MAX_FALSE_STARTS {
            let why = format!("no machine gets ready; {}", self.last_failure.as_deref().unwrap_or_default());
            return loaded.change(|it| has_no_lease.then(|| it.tally.pause(&why))).map(|_| Some(why));
        }
        let (task_seconds, budget) = loaded.with(|it| (task_seconds(it), it.tally.limits.budget));
        while renter.starts.has_room()
            && let Some(offer) = loaded.with(|scheduler| sizing::choose(scheduler, offers))
        {
            if !renter.starts.has_room_at(offer.provider) {
                offer.is_deferred = true;
                continue;
            }
            let Some(machine) = renter.rent(offer, task_seconds, has_no_lease).await? else {
                // Until the last lease has ended, its refund may pay for another.
                let why = format!(
                    "the rest of its budget of {} pays for no machine; raise it with --budget",
                    format_about(budget)
                );
                return loaded.change(|it| has_no_lease.then(|| it.tally.pause(why))).map(|_| None);
            };
            (offer.machines, has_no_lease) = (offer.machines - 1, false);
            loaded.with(|scheduler| scheduler.add_worker(worker_of(&machine, false)));
        }
        if !has_no_lease {
            return Ok(self.last_failure.clone());
        }
        if !offers.is_empty() {
            return Ok(Some("an output must be compared at another provider, and none fits: wait, or run `sublet job retry` with --verify 0".to_owned()));
        }
        let why = renter.lack_of_funds().await?.or_else(|| self.last_failure.clone());
        Ok(Some(why.unwrap_or_else(|| "no offer fits at the moment: see `sublet offer list`".to_owned())))
    }
}

/// The time that a lease needs for one more task.
fn task_seconds(scheduler: &Scheduler) -> u64 {
    scheduler.tally.durations().mean().unwrap_or(0) / 1_000 + DELIVERY_MARGIN
}

/// Gives no more tasks to machines that will stop, that cannot be paid for another one, or that a better offer should replace.
fn drain(scheduler: &mut Scheduler, leases: &[Lease], renter: &Renter<'_>, offers: &[Candidate]) {
    let up = || leases.iter().filter(|it| it.stage == Stage::Up);
    let outdone = {
        let is_outdone = sizing::is_outdone(scheduler, offers);
        up().find(|it| is_outdone(it.machine.provider, it.rate, it.machine.slots)).map(|it| it.machine.lease)
    };
    let needed = task_seconds(scheduler);
    for lease in up() {
        if let Some(worker) = scheduler.worker(lease.machine.lease) {
            let is_short = worker.has_worked && renter.time_left(lease) < needed;
            worker.is_outdone |= outdone == Some(worker.lease);
            worker.is_draining = lease.machine.has_notice || is_short || worker.is_outdone;
        }
    }
}
