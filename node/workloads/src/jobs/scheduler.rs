//! Which task runs on which machine. No I/O, and no clock: its owner sets `now`.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, B256};
use sublet_store::{JobTask, TaskRun, TaskState};

use super::{
    archive::Output,
    error::RunError,
    protocol::AttemptId,
    queue::{Exclusions, Queue},
    tally::Tally,
    worker::{Attempt, Worker},
};

/// A task runs on so many machines at once at most.
const MAX_COPIES: usize = 3;
/// For how long after a restart no task is handed out that a machine may still have, milliseconds.
const RECONNECT_TIME: u64 = 30_000;
/// A run is overdue when it takes this much more than twice the longest so far, milliseconds.
const OVERDUE_MARGIN: u64 = 60_000;
/// So many runs in a row of each slot may go uncounted. It is the machine that asks for that.
const MAX_REPEATS: usize = 4;

pub(super) enum Order {
    Run(AttemptId, Box<JobTask>),
    Drop(AttemptId),
}

#[derive(Default)]
pub(super) struct Scheduler {
    /// Milliseconds since the job was loaded.
    pub(super) now: u64,
    pub(super) tally: Tally,
    queue: Queue,
    workers: BTreeMap<B256, Worker>,
    /// The machines of each task that has attempts.
    running: BTreeMap<u32, Vec<B256>>,
    /// The providers that have or offer a machine.
    available: BTreeSet<Address>,
    serial: u32,
}

impl Scheduler {
    /// `serial` is random, so that attempts from before a restart keep their names.
    pub(super) fn new(tally: Tally, serial: u32) -> Self {
        let mut scheduler = Self { tally, serial, ..Self::default() };
        scheduler.place_all();
        scheduler
    }

    pub(super) fn queue(&self) -> &Queue {
        &self.queue
    }

    pub(super) fn available(&self) -> &BTreeSet<Address> {
        &self.available
    }

    pub(super) fn workers(&self) -> &BTreeMap<B256, Worker> {
        &self.workers
    }

    pub(super) fn worker(&mut self, lease: B256) -> Option<&mut Worker> {
        self.workers.get_mut(&lease)
    }

    pub(super) fn add_worker(&mut self, worker: Worker) {
        self.workers.entry(worker.lease).or_insert(Worker { needed_at: self.now, ..worker });
    }

    /// Its tasks are queued again. If it `is_lost`, those that ran may be the cause.
    pub(super) fn remove_worker(&mut self, lease: B256, is_lost: bool) -> Option<Worker> {
        self.withdraw(lease, is_lost, |_| true);
        self.workers.remove(&lease)
    }

    /// The tasks that have a slot.
    pub(super) fn started(&self) -> BTreeSet<u32> {
        let attempts = self.workers.values().flat_map(|worker| &worker.attempts);
        attempts.filter(|it| it.started_at.is_some()).map(|it| it.id.task()).collect()
    }

    /// Whether machines may still report tasks from before a restart.
    pub(super) fn is_reconnecting(&self) -> bool {
        self.now < RECONNECT_TIME && self.workers.values().any(|worker| worker.is_inherited)
    }

    /// A session has begun, in which the machine has these attempts.
    pub(super) fn connect(&mut self, lease: B256, has: &[AttemptId]) {
        self.withdraw(lease, true, |attempt| !has.contains(&attempt.id));
        let Some(worker) = self.workers.get_mut(&lease) else { return };
        let is_inherited = std::mem::take(&mut worker.is_inherited);
        let mut adopted = Vec::new();
        (worker.drops, worker.last_error) = (Vec::new(), None);
        for &id in has {
            let is_wanted = self.tally.wants(id.task(), worker.provider)
                && id.is_current(&self.tally.tasks()[id.task() as usize]);
            match worker.attempt_of(id.task()) {
                Some(known) if known.id == id => {}
                None if is_inherited && is_wanted && worker.attempts.len() < 2 * worker.slots => {
                    worker.add(id, self.now);
                    self.running.entry(id.task()).or_default().push(lease);
                    adopted.push(id.task());
                }
                _ => worker.drops.push(id),
            }
        }
        worker.attempts.iter_mut().for_each(|attempt| (attempt.is_timed, attempt.is_sent) = (false, true));
        adopted.into_iter().for_each(|task| self.place(task));
    }

    /// The first queued task that a machine may run.
    pub(super) fn task_for(&self, worker: &Worker) -> Option<u32> {
        let takes = worker.is_usable(self.now) && !self.tally.avoids(worker.provider);
        self.queue.first(|exclusions| takes && worker.fits(exclusions, &self.available))
    }

    pub(super) fn next_order(&mut self, lease: B256) -> Option<Order> {
        if let Some(id) = self.workers.get_mut(&lease)?.drops.pop() {
            return Some(Order::Drop(id));
        }
        let worker = &self.workers[&lease];
        // While there is work for all, each slot has its next input at hand.
        let is_plenty = self.queue.len() > worker.slots * self.tally.limits.machines as usize;
        let room = worker.slots + if is_plenty { worker.timely_slots() } else { 0 };
        if worker.attempts.len() >= room || !self.tally.progress.is_running() {
            return None;
        }
        let mut task = self.task_for(worker)?;
        if self.is_reconnecting() {
            task = self
                .queue
                .last_new(self.workers.values().filter(|it| it.is_inherited).map(|it| 2 * it.slots).sum())?;
        }
        self.serial = self.serial.wrapping_add(1);
        let id = AttemptId::new(self.serial, &self.tally.tasks()[task as usize]);
        self.workers.get_mut(&lease)?.add(id, self.now);
        self.running.entry(task).or_default().push(lease);
        self.queue.remove(task);
        Some(Order::Run(id, Box::new(self.tally.tasks()[task as usize].clone())))
    }

    /// Whether the result of an attempt would count.
    pub(super) fn awaits(&self, lease: B256, id: AttemptId) -> bool {
        self.workers.get(&lease).is_some_and(|worker| {
            worker.attempt_of(id.task()).is_some_and(|it| it.id == id)
                && self.tally.wants(id.task(), worker.provider)
        })
    }

    /// Queues a task again whose run another task has spoilt. Returns `false` if that run is to count as a failure instead.
    pub(super) fn repeat(&mut self, lease: B256, id: AttemptId) -> bool {
        let Some(worker) = self.workers.get_mut(&lease).filter(|it| it.repeats < MAX_REPEATS * it.slots)
        else {
            return false;
        };
        worker.repeats += 1;
        self.withdraw(lease, false, |it| it.id == id);
        true
    }

    /// Counts an awaited run, and fills in its provider and duration.
    pub(super) fn finish(&mut self, lease: B256, mut run: TaskRun, outcome: Result<Output, RunError>) {
        let task = AttemptId(run.attempt).task();
        let Some(attempt) = self.detach(lease, task) else { return };
        let Some(worker) = self.workers.get_mut(&lease) else { return };
        run.provider = worker.provider;
        worker.has_delivered = true;
        run.millis = attempt.started_at.filter(|_| attempt.is_timed).map(|at| self.now - at);
        worker.failures =
            if outcome.is_ok() || self.tally.limits.keep_going { 0 } else { worker.failures + 1 };
        let output = match outcome {
            Ok(output) => output,
            Err(why) => return self.tally.fail(task, run, why.to_string()),
        };
        worker.repeats = 0;
        self.tally.succeed(task, run, output);
        for other in self.running.get(&task).into_iter().flatten().filter_map(|lease| self.workers.get(lease))
        {
            let is_overtaken =
                other.attempt_of(task).is_some_and(|it| it.is_overdue && it.started_at < attempt.started_at);
            if is_overtaken && other.provider != run.provider {
                self.tally.blame(other.provider);
            }
        }
    }

    /// The tasks whose records have changed. The queue and the machines follow them.
    pub(super) fn take_changed(&mut self) -> BTreeSet<u32> {
        let changed = self.tally.take_changed();
        changed.iter().for_each(|task| self.place(*task));
        changed
    }

    /// Marks overdue runs, and takes back tasks that would start sooner elsewhere. `offering` are the providers with fitting offers.
    pub(super) fn sweep(&mut self, offering: BTreeSet<Address>) {
        let now = self.now;
        let durations = self.tally.durations();
        let usable = || self.workers.values().filter(|it| it.is_usable(now));
        let is_starved = self.queue.len() == 0 && usable().any(|it| it.is_ready && it.free_slots() > 0);
        self.available =
            usable().map(|it| it.provider).chain(offering).filter(|it| !self.tally.avoids(*it)).collect();
        let limit = durations.mean().map_or(u64::MAX, |_| 2 * durations.longest + OVERDUE_MARGIN);
        let mut changed = Vec::new();
        let mut blocked = Vec::new();
        for worker in self.workers.values_mut() {
            let is_silent = worker.is_silent(now);
            for attempt in &mut worker.attempts {
                let is_overdue = attempt.started_at.is_some_and(|at| is_silent || now - at > limit);
                if std::mem::replace(&mut attempt.is_overdue, is_overdue) != is_overdue {
                    changed.push(attempt.id.task());
                }
            }
            // A silent machine may have started them.
            let may_take_back = !(is_silent && self.tally.limits.no_duplicates);
            blocked.extend((may_take_back && (is_starved || !worker.is_usable(now))).then_some(worker.lease));
        }
        blocked.into_iter().for_each(|lease| self.withdraw(lease, false, |it| it.started_at.is_none()));
        changed.into_iter().for_each(|task| self.place(task));
        let needed =
            self.workers.values().filter(|it| !it.attempts.is_empty() || self.task_for(it).is_some());
        for lease in needed.map(|it| it.lease).collect::<Vec<_>>() {
            self.workers.entry(lease).and_modify(|worker| worker.needed_at = now);
        }
    }

    fn withdraw(&mut self, lease: B256, is_lost: bool, which: impl Fn(&Attempt) -> bool) {
        let attempts = self.workers.get(&lease).into_iter().flat_map(|worker| &worker.attempts);
        let chosen: Vec<_> = attempts
            .filter(|it| which(it))
            .map(|it| (it.id.task(), it.started_at.is_some() && it.is_sent))
            .collect();
        for (task, has_started) in chosen {
            self.detach(lease, task);
            if is_lost && has_started {
                self.tally.lose(task);
            }
            self.place(task);
        }
    }

    fn detach(&mut self, lease: B256, task: u32) -> Option<Attempt> {
        let machines = self.running.get_mut(&task)?;
        machines.retain(|it| *it != lease);
        if machines.is_empty() {
            self.running.remove(&task);
        }
        self.workers.get_mut(&lease)?.remove(task, self.now)
    }

    /// Call it after a change of the limits.
    pub(super) fn place_all(&mut self) {
        (0..self.tally.progress.tasks).for_each(|task| self.place(task));
    }

    /// Ends the attempts of a task that would not count, and queues it if it needs another.
    fn place(&mut self, number: u32) {
        let mut exclusions = Exclusions::default();
        let mut is_covered = false;
        for lease in self.running.get(&number).cloned().unwrap_or_default() {
            let Some(worker) = self.workers.get(&lease).filter(|it| self.tally.wants(number, it.provider))
            else {
                self.detach(lease, number);
                continue;
            };
            is_covered |=
                self.tally.limits.no_duplicates || worker.attempt_of(number).is_some_and(|it| !it.is_overdue);
            exclusions.machines.push(lease);
            exclusions.suspects.push(worker.provider);
        }
        let task = &self.tally.tasks()[number as usize];
        if task.state != TaskState::Open || is_covered || exclusions.machines.len() >= MAX_COPIES {
            return self.queue.remove(number);
        }
        // Once it has failed at two providers, the cause is the task.
        exclusions
            .suspects
            .extend(task.failures.first().filter(|first| task.failures.iter().all(|it| it == *first)));
        (exclusions.voters, exclusions.has_failed) = (self.tally.voters(task), !task.failures.is_empty());
        self.queue.insert(number, task.input.as_ref().map_or(0, |input| input.bytes), exclusions);
    }
}

#[cfg(test)]
mod tests {
    use sublet_store::JobProgress;

    use super::*;

    #[test]
    fn a_run_that_another_task_has_spoilt_costs_no_retry_but_a_machine_cannot_claim_that_for_ever() {
        let progress = JobProgress { tasks: 1, ..JobProgress::default() };
        let tally = Tally::new(sublet_store::JobLimits::default(), progress, vec![JobTask::default()]);
        let mut scheduler = Scheduler::new(tally, 0);
        scheduler.add_worker(Worker { slots: 2, ..Worker::default() });
        let mut repeats = 0;
        while let Some(order) = scheduler.next_order(B256::ZERO) {
            if let Order::Run(id, _) = order {
                repeats += usize::from(scheduler.repeat(B256::ZERO, id));
            }
        }
        let task = &scheduler.tally.tasks()[0];
        assert_eq!((repeats, task.failures.len(), task.losses), (2 * MAX_REPEATS, 0, 0));
    }
}
