//! Keeps a job's machines: one pass ends those that are lost or idle, renews the others, and rents what is missing.

use std::{collections::BTreeMap, sync::Arc};

use alloy_primitives::{Address, B256};
use sublet_buyer::Buyer;
use sublet_core::EngineError;
use sublet_fleet::{Fleet, State, Step, back_off};
use sublet_market::amount::format_about;
use sublet_store::{JobMachine, MachineCost, Purchase};
use tokio_util::sync::DropGuard;

use super::{
    exits::{Setbacks, exit_of},
    leases::{self, Lease, has_notice, is_accepted, miscounted},
    loaded::Loaded,
    order::LABEL,
    renter::{Need, Renter},
    scheduler::Scheduler,
    session,
    sizing::{self, Candidate},
    worker::Worker,
};

/// Machines are paid while they wait for the bundle, so only about this much is on its way at a time.
const UPLOAD_BYTES: u64 = 1 << 30;
/// A result must arrive so long before its lease's funds end, seconds.
const DELIVERY_MARGIN: u64 = 15;

pub(super) struct Pool {
    buyer: Arc<Buyer>,
    loaded: Arc<Loaded>,
    sessions: BTreeMap<B256, DropGuard>,
    setbacks: Setbacks,
    /// Chain time. A retry or a restart makes a new pool, which earlier failures do not delay.
    began_at: u64,
}

fn worker_of(lease: B256, provider: Address, slots: u32) -> Worker {
    Worker { lease, provider, slots: slots as usize, ..Worker::default() }
}

impl Pool {
    pub(super) fn new(buyer: Arc<Buyer>, loaded: Arc<Loaded>) -> Self {
        let began_at = buyer.core().now();
        Self { buyer, loaded, sessions: BTreeMap::new(), setbacks: Setbacks::default(), began_at }
    }

    /// Returns whether the job still runs or has a lease.
    pub(super) async fn pass(&mut self) -> Result<bool, EngineError> {
        let buyer = Arc::clone(&self.buyer);
        let loaded = Arc::clone(&self.loaded);
        self.bring_back()?;
        let leases = self.observe()?;
        if !loaded.with(|it| it.tally.progress.is_running()) {
            return Ok(!leases.is_empty());
        }
        let (budget, spent) = loaded.with(|it| (it.tally.limits.budget, it.tally.progress.spent));
        let ended = || leases::counted(buyer.core(), &loaded.job);
        let open = leases.iter().map(|it| it.cost);
        let left = buyer.core().ledger.left_of_job(&loaded.job, budget, spent, ended, open)?;
        let mut renter = Renter::new(&buyer, &loaded.job, &leases, left);
        let due =
            leases.iter().filter(|it| renter.is_due(it)).map(|it| Step::Renew(it.record.lease)).collect();
        Box::pin(Fleet::new(&buyer, &mut renter).apply(due, &[])).await?;
        let mut offers = renter.offers(&leases)?;
        let time = buyer.core().now();
        offers.iter_mut().for_each(|it| it.reluctance = self.setbacks.reluctance_of(it.provider, time));
        loaded.change(|scheduler| {
            offers.retain(|it| {
                !self.setbacks.is_resting(it.provider, time) && !scheduler.tally.avoids(it.provider)
            });
            drain(scheduler, &leases, &mut renter, &offers, time);
            scheduler.sweep(offers.iter().map(|it| it.provider).collect());
        })?;
        let problem = Box::pin(self.grow(&mut renter, &mut offers, leases.is_empty())).await;
        // A new bid does not end the wait.
        let has_no_machine = leases.iter().all(|it| matches!(it.state, State::Looking | State::Leaving));
        let declined = || self.setbacks.decline(time).filter(|_| has_no_machine);
        let problem = problem.unwrap_or_else(|error| Some(error.to_string())).or_else(declined);
        *loaded.problem.lock() = problem.or_else(|| self.stranded(&leases));
        Ok(true)
    }

    /// Why a job waits whose only leases are closing. Without gas or a provider, that can last until their funds end.
    fn stranded(&self, leases: &[Lease]) -> Option<String> {
        let is_idle = leases.iter().all(|it| it.state == State::Leaving)
            && self.loaded.with(|scheduler| scheduler.workers().is_empty());
        let lease = leases.first().filter(|_| is_idle)?.record.lease;
        Some(format!(
            "it gets no new machine at the moment, and its last lease has not ended: see `sublet lease show {lease}`"
        ))
    }

    /// Takes the cost of leases out of the job's record again, if a reorganisation has reverted their end.
    fn bring_back(&self) -> Result<(), EngineError> {
        let all = miscounted(self.buyer.core())?.into_iter().map(|(_, machine)| machine);
        let mut own: Vec<_> = all.filter(|it| it.job == self.loaded.job.id).collect();
        let costs: Vec<_> = own.iter_mut().filter_map(|it| it.cost.take()).map(|cost| cost.0).collect();
        self.loaded.change_with(&own, |Scheduler { tally, .. }| {
            tally.progress.spent = costs.into_iter().fold(tally.progress.spent, u128::saturating_sub);
        })
    }

    /// Brings the scheduler's machines and the leases into line, and returns the leases that are not over.
    fn observe(&mut self) -> Result<Vec<Lease>, EngineError> {
        let loaded = Arc::clone(&self.loaded);
        let time = self.buyer.core().now();
        let (mut leases, unposted) = leases::of_job(self.buyer.core(), loaded.job.id)?;
        // All before the first session, which must wait for what the others have.
        for lease in leases.iter().filter(|it| it.is_open()) {
            let worker = worker_of(lease.record.lease, lease.record.provider, lease.record.slots);
            loaded.with(|it| it.add_worker(Worker { is_inherited: lease.state == State::Up, ..worker }));
        }
        for lease in &mut leases {
            // This node may be the one that is cut off.
            if self.buyer.core().stall().is_some() && lease.state == State::Up {
                loaded.with_worker(lease.record.lease, |worker, now| {
                    (worker.heard_at, worker.transfer_at) = (Some(now), now)
                });
            }
            if let Some(exit) = loaded.with(|scheduler| exit_of(scheduler, lease, time, &loaded.job)) {
                if lease.is_open() {
                    self.buyer.endings.release(lease.record.lease)?;
                    lease.state = State::Leaving;
                }
                self.sessions.remove(&lease.record.lease);
                loaded.change(|scheduler| self.setbacks.remove(scheduler, lease, exit, time))?;
            } else if lease.state == State::Up {
                self.keep_session(&lease.record);
            } else if lease.state == State::Starting && !is_accepted(lease) {
                self.setbacks.note_accepted(lease.record.provider);
            }
        }
        let over = leases.extract_if(.., |it| !it.purchase.is_open()).map(|it| (it.record, it.cost.spent));
        let (ended, costs): (Vec<_>, Vec<_>) = over
            .chain(unposted.into_iter().map(|machine| (machine, 0)))
            .map(|(machine, spent)| (JobMachine { cost: Some(MachineCost(spent)), ..machine }, spent))
            .unzip();
        loaded.change_with(&ended, |Scheduler { tally, .. }| {
            tally.progress.spent = costs.into_iter().fold(tally.progress.spent, u128::saturating_add);
        })?;
        Ok(leases)
    }

    fn keep_session(&mut self, &JobMachine { lease, provider, slots, .. }: &JobMachine) {
        self.sessions.entry(lease).or_insert_with(|| {
            self.setbacks.note_accepted(provider);
            self.loaded.with_worker(lease, |worker, now| worker.up_at = Some(now));
            let stop = self.loaded.stop.child_token();
            let session = session::keep(Arc::clone(&self.buyer), Arc::clone(&self.loaded), lease, slots);
            tokio::spawn(stop.clone().run_until_cancelled_owned(session));
            stop.drop_guard()
        });
    }

    /// Fails while the fleet's back-off delays the first machine. A job that has one grows at once.
    fn check_back_off(&self) -> Result<(), EngineError> {
        let name = &self.loaded.job.name;
        let is_own =
            |it: &Purchase| it.settled_at >= self.began_at && it.policy.labels.get(LABEL) == Some(name);
        if self.loaded.with(|scheduler| scheduler.workers().is_empty()) {
            back_off::check_leases(self.buyer.core(), is_own)?;
        }
        Ok(())
    }

    /// Bids for the machines that are missing. Returns why a job without any gets none.
    async fn grow(
        &mut self,
        renter: &mut Renter<'_>,
        offers: &mut [Candidate],
        mut has_no_lease: bool,
    ) -> Result<Option<String>, EngineError> {
        let loaded = &*self.loaded;
        if loaded.with(|scheduler| self.setbacks.is_hopeless(scheduler, offers)) {
            let why = format!(
                "its machines fail before their first result; {}",
                self.setbacks.last.as_deref().unwrap_or_default()
            );
            return loaded.change(|it| has_no_lease.then(|| it.tally.pause(&why))).map(|_| Some(why));
        }
        let task_seconds = loaded.with(|it| task_seconds(it));
        let max_unready =
            (UPLOAD_BYTES / loaded.files.bundle().metadata().map_or(1, |file| file.len().max(1))).max(2);
        while renter.has_room()
            && (loaded.with(|it| unready(it)) as u64) < max_unready
            && let Some(offer) = loaded.with(|scheduler| sizing::choose(scheduler, offers))
        {
            if !renter.has_room_at(offer.provider) {
                offer.is_deferred = true;
                continue;
            }
            self.check_back_off()?;
            let need = Need { offer: *offer, task_seconds, is_only: has_no_lease };
            let Some(lease) = Fleet::new(&self.buyer, renter).rent(need).await? else {
                // Until the last lease has ended, its refund may pay for another.
                return loaded.change(|it| has_no_lease.then(|| pause_at_budget(it))).map(|_| None);
            };
            (offer.machines, has_no_lease) = (offer.machines - 1, false);
            loaded.with(|scheduler| scheduler.add_worker(worker_of(lease, offer.provider, offer.slots)));
        }
        if !has_no_lease {
            return Ok(self
                .setbacks
                .false_start()
                .filter(|_| loaded.with(|it| unready(it) == it.workers().len())));
        }
        if !offers.is_empty() {
            return Ok(Some("an output must be compared at another provider, and none fits: wait, or run `sublet job retry` with --verify 0".to_owned()));
        }
        let unfunded = renter.lack_of_funds().await?;
        // The Market had just the budget, and the book shows no offer to a buyer without funds.
        if unfunded.is_some() && renter.is_nearly_spent() {
            return loaded.change(pause_at_budget).map(|()| None);
        }
        let why = unfunded.or_else(|| self.setbacks.last.clone());
        Ok(Some(why.unwrap_or_else(|| "no offer fits at the moment: see `sublet offer list`".to_owned())))
    }
}

fn pause_at_budget(Scheduler { tally, .. }: &mut Scheduler) {
    let budget = format_about(tally.limits.budget);
    tally.pause(format!("the rest of its budget of {budget} pays for no machine; raise it with --budget"));
}

fn unready(scheduler: &Scheduler) -> usize {
    scheduler.workers().values().filter(|it| !it.is_ready).count()
}

/// The time that a lease needs for one more task.
fn task_seconds(scheduler: &Scheduler) -> u64 {
    scheduler.tally.durations().mean().unwrap_or(0) / 1_000 + DELIVERY_MARGIN
}

/// Gives no more tasks to machines that will stop, that cannot be paid for another one, or that a better offer should replace.
fn drain(
    scheduler: &mut Scheduler,
    leases: &[Lease],
    renter: &mut Renter<'_>,
    offers: &[Candidate],
    time: u64,
) {
    let up = || leases.iter().filter(|it| it.state == State::Up);
    let outdone = {
        let is_outdone = sizing::is_outdone(scheduler, offers);
        up().find(|it| is_outdone(it.record.provider, it.cost.rate, it.record.slots))
            .map(|it| it.record.lease)
    };
    let now = scheduler.now;
    let mean = scheduler.tally.durations().mean().unwrap_or(0);
    let needed = |worker: &Worker| worker.time_needed(now, mean) / 1_000 + DELIVERY_MARGIN;
    // The tasks that run come first.
    for lease in leases {
        scheduler.workers().get(&lease.record.lease).map(|worker| renter.reserve(lease, 0..needed(worker)));
    }
    for lease in up() {
        if let Some(worker) = scheduler.worker(lease.record.lease) {
            let next_at = if worker.free_slots() > 0 { DELIVERY_MARGIN } else { needed(worker) };
            let is_short =
                worker.has_worked && !renter.reserve(lease, needed(worker)..next_at + mean / 1_000);
            worker.is_outdone |= outdone == Some(worker.lease);
            let window = lease.purchase.maintenance.window_ahead(time);
            let is_cut_off =
                worker.has_worked && window.is_some_and(|it| it.from < time + next_at + mean / 1_000);
            worker.is_draining = has_notice(lease) || is_cut_off || is_short || worker.is_outdone;
        }
    }
}
