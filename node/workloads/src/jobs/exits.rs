//! When a machine leaves its pool, and what that says about its provider. No I/O. `time` is the chain's, in seconds.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use sublet_fleet::{
    State,
    avoid::{self, Fault},
};
use sublet_market::text::clean;
use sublet_store::{Job, JobMachine};

use super::{
    leases::{Lease, has_notice, is_accepted},
    scheduler::Scheduler,
    sizing::Candidate,
    worker::Worker,
};

/// How long a machine may be without work, be silent, take for its image, and exceed a timeout; milliseconds.
const IDLE_LIMIT: u64 = 3_000;
const SILENCE_LIMIT: u64 = 300_000;
const SETUP_LIMIT: u64 = 3_600_000;
const TIMEOUT_MARGIN: u64 = 300_000;
/// How long a provider has to accept a bid, and is then not asked; seconds.
const BID_LIMIT: u64 = 30;
const AVOID_DECLINED: u64 = 30;
/// One that has declined may have been busy, and is asked again for so long; seconds.
const DECLINE_LIMIT: u64 = 6;
/// How long a provider's declines count after the last one, seconds.
const REMEMBER_DECLINES: u64 = 900;
/// How long a provider is not asked after its machine has failed, seconds.
const AVOID_FAILED: u64 = 180;
/// So many machines in a row may fail before their first result, and as many providers.
const MAX_FALSE_STARTS: usize = 3;

/// Why a machine leaves the pool.
pub(super) enum Exit {
    Unneeded,
    Declined(String),
    /// Its tasks may be too long for any lease.
    RunOut,
    Failed(String),
}

pub(super) fn exit_of(scheduler: &Scheduler, lease: &Lease, time: u64, job: &Job) -> Option<Exit> {
    let worker = scheduler.workers().get(&lease.record.lease)?;
    let now = scheduler.now;
    let purchase = &lease.purchase;
    let decline = purchase.declines.last().filter(|_| lease.settled().is_none());
    let cause = purchase.failure.as_deref().or(decline.map(|it| it.detail.as_str()));
    let failure = |otherwise: &str| clean(cause.or(worker.last_error.as_deref()).unwrap_or(otherwise));
    // Whether it became a lease that its buyer has not closed of their own will.
    let is_wanted = lease.settled().is_some() && (purchase.ending.is_none() || purchase.failure.is_some());
    let is_idle = worker.attempts.is_empty()
        && now - worker.needed_at >= IDLE_LIMIT
        && scheduler.task_for(worker).is_none();
    Some(match lease.state {
        _ if is_accepted(lease) => return None,
        _ if lease.record.revision != job.revision => Exit::Unneeded,
        _ if !scheduler.tally.progress.is_running() || scheduler.tally.avoids(worker.provider) => {
            Exit::Unneeded
        }
        _ if lease.has_run_out => Exit::RunOut,
        State::Leaving if is_wanted => Exit::Failed(failure("its lease has ended")),
        State::Leaving => Exit::Unneeded,
        State::Looking if cause.is_some() && time > lease.record.bid_at + DECLINE_LIMIT => {
            Exit::Declined(failure(""))
        }
        State::Looking if time > lease.record.bid_at + BID_LIMIT => {
            Exit::Declined(failure("it did not answer"))
        }
        _ if worker.silence(now) >= SILENCE_LIMIT || (is_idle && worker.is_silent(now)) => {
            Exit::Failed(failure("it does not answer"))
        }
        // Its provider earns the notice of each close.
        _ if is_idle && has_notice(lease) => {
            Exit::Failed("its provider has asked for it to leave".to_owned())
        }
        _ if is_idle => Exit::Unneeded,
        _ => Exit::Failed(defect(worker, now, job.command.timeout)?.to_owned()),
    })
}

fn defect(worker: &Worker, now: u64, timeout: u32) -> Option<&str> {
    if !worker.is_ready && worker.up_at.is_some_and(|at| now - at.max(worker.transfer_at) > SETUP_LIMIT) {
        Some("its image took more than an hour")
    } else if timeout > 0 && worker.longest_wait(now) > u64::from(timeout) * 1_000 + TIMEOUT_MARGIN {
        Some("it does not end a task at its timeout")
    } else {
        worker.defect.as_deref()
    }
}

/// What has gone wrong lately.
#[derive(Default)]
pub(super) struct Setbacks {
    /// Until when providers are not asked.
    resting: BTreeMap<Address, u64>,
    /// The providers that are asked last, as by every fleet.
    failed: Vec<(Address, u64)>,
    /// How often each provider has declined since it last accepted, and when.
    declines: BTreeMap<Address, (u32, u64)>,
    /// The provider of each machine that has failed before its first result, since another has last delivered one.
    false_starts: Vec<Address>,
    pub(super) last: Option<String>,
}

impl Setbacks {
    pub(super) fn is_resting(&self, provider: Address, time: u64) -> bool {
        self.resting.get(&provider).is_some_and(|until| *until > time)
    }

    /// How many times in a row a provider has declined lately.
    fn declines_of(&self, provider: Address, time: u64) -> u32 {
        self.declines
            .get(&provider)
            .filter(|(_, at)| time < at + REMEMBER_DECLINES)
            .map_or(0, |(count, _)| *count)
    }

    /// See [`Candidate::reluctance`]. One decline may be chance.
    pub(super) fn reluctance_of(&self, provider: Address, time: u64) -> u32 {
        let has_failed = avoid::current(self.failed.iter().copied(), time).contains(&provider);
        self.declines_of(provider, time).saturating_sub(1) + u32::from(has_failed)
    }

    pub(super) fn note_accepted(&mut self, provider: Address) {
        self.declines.remove(&provider);
    }

    /// The last setback, if a provider has declined lately.
    pub(super) fn decline(&self, time: u64) -> Option<String> {
        self.last
            .clone()
            .filter(|_| self.declines.keys().any(|provider| self.declines_of(*provider, time) > 0))
    }

    /// Why machines fail before their first result, if they do.
    pub(super) fn false_start(&self) -> Option<String> {
        self.last.clone().filter(|_| !self.false_starts.is_empty())
    }

    /// Takes a machine out of the scheduler.
    pub(super) fn remove(&mut self, scheduler: &mut Scheduler, member: &Lease, exit: Exit, time: u64) {
        let JobMachine { lease, provider, .. } = member.record;
        let worker = scheduler.remove_worker(lease, matches!(exit, Exit::RunOut | Exit::Failed(_)));
        let (why, rest) = match exit {
            Exit::Unneeded | Exit::RunOut => return,
            Exit::Declined(why) => {
                // Bids that are declined together count once.
                if !self.is_resting(provider, time) {
                    self.declines.insert(provider, (self.declines_of(provider, time) + 1, time));
                }
                (format!("the provider {provider} did not accept a bid: {why}"), AVOID_DECLINED)
            }
            Exit::Failed(why) => {
                let works_elsewhere = scheduler
                    .workers()
                    .values()
                    .any(|it| it.is_ready && it.provider != provider && it.is_usable(scheduler.now));
                // Machines that fail together are one fault.
                if works_elsewhere && !self.is_resting(provider, time) {
                    scheduler.tally.blame(provider);
                }
                // A notice is no failure. It still counts as a false start, so that notices cannot use up the budget.
                avoid::record(
                    &mut self.failed,
                    (!has_notice(member)).then_some((provider, Fault::Failed)),
                    time,
                );
                self.false_starts
                    .extend(worker.filter(|it| !it.has_delivered && !it.is_inherited).map(|_| provider));
                (format!("a machine has failed: {why}"), AVOID_FAILED)
            }
        };
        tracing::warn!(%lease, "a job's pool: {why}");
        self.resting.insert(provider, time + rest);
        self.last = Some(why);
    }

    /// Whether another machine would most likely fail too.
    pub(super) fn is_hopeless(&mut self, scheduler: &Scheduler, offers: &[Candidate]) -> bool {
        if scheduler.workers().values().any(|it| it.has_delivered) {
            self.false_starts.clear();
        }
        let tried: BTreeSet<_> = self.false_starts.iter().collect();
        self.false_starts.len() >= MAX_FALSE_STARTS
            && (tried.len() >= MAX_FALSE_STARTS || offers.iter().all(|it| tried.contains(&it.provider)))
    }
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::BuyerPhase;
    use sublet_core::{ledger::Cost, samples::purchase};
    use sublet_store::{JobLimits, JobProgress, Purchase};

    use super::{super::tally::Tally, *};

    #[test]
    fn a_provider_that_gave_notice_rests_but_is_not_asked_last() {
        for (has_notice, notice_ends, reluctance) in [(false, None, 1), (true, None, 0), (false, Some(9), 0)]
        {
            let lease = Lease {
                record: JobMachine { has_notice, ..JobMachine::default() },
                purchase: Purchase { notice_ends, ..purchase(BuyerPhase::Leased) },
                lease: None,
                state: State::Leaving,
                has_run_out: false,
                cost: Cost::default(),
            };
            let tally = Tally::new(JobLimits::default(), JobProgress::default(), Vec::new());
            let mut setbacks = Setbacks::default();
            setbacks.remove(&mut Scheduler::new(tally, 0), &lease, Exit::Failed("it is gone".into()), 0);
            assert!(setbacks.is_resting(Address::ZERO, AVOID_FAILED - 1));
            assert_eq!(setbacks.reluctance_of(Address::ZERO, AVOID_FAILED), reluctance);
        }
    }
}
