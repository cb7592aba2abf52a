//! What the runs of a job's tasks amount to: results, retries, verification, and the standing of providers. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, keccak256};
use sublet_store::{JobHalt, JobLimits, JobProgress, JobTask, ProviderFault, TaskInput, TaskRun, TaskState};

use super::archive::Output;

/// A task is given up when so many machines were lost while they ran it.
const MAX_LOSSES: u8 = 3;
/// So many providers compare a task's output at most.
const MAX_VOTES: usize = 3;
/// The job pauses when so many tasks in a row are given up.
const MAX_FAILED_IN_A_ROW: u32 = 10;
/// A provider is avoided after so many faults in a row, and one more for each of its first results: some tasks fail at random.
const MIN_FAULTS: u32 = 3;
const MAX_FAULTS: u32 = 15;
/// Fewer durations say nothing about the next one.
const MIN_SAMPLES: u64 = 3;

/// How long successful runs have taken, milliseconds.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Durations {
    count: u64,
    sum: u64,
    pub(super) longest: u64,
}

impl Durations {
    fn add(&mut self, millis: u64) {
        *self = Self { count: self.count + 1, sum: self.sum + millis, longest: self.longest.max(millis) };
    }

    pub(super) fn mean(self) -> Option<u64> {
        (self.count >= MIN_SAMPLES).then(|| (self.sum / self.count).max(1))
    }
}

#[derive(Default)]
struct Standing {
    durations: Durations,
    results: u32,
    faults: u32,
    is_sampled: bool,
}

#[derive(Default)]
pub(super) struct Tally {
    pub(super) limits: JobLimits,
    pub(super) progress: JobProgress,
    tasks: Vec<JobTask>,
    /// The tasks that differ from the store.
    changed: BTreeSet<u32>,
    durations: Durations,
    providers: BTreeMap<Address, Standing>,
    failed_in_a_row: u32,
}

impl Tally {
    pub(super) fn new(limits: JobLimits, progress: JobProgress, tasks: Vec<JobTask>) -> Self {
        let mut tally = Self { limits, progress, ..Self::default() };
        for task in &tasks {
            task.last.iter().filter(|_| task.state == TaskState::Done).for_each(|run| tally.credit(run));
            task.votes.iter().for_each(|vote| tally.providers.entry(vote.0).or_default().is_sampled = true);
        }
        Self { tasks, ..tally }
    }

    pub(super) fn tasks(&self) -> &[JobTask] {
        &self.tasks
    }

    pub(super) fn take_changed(&mut self) -> BTreeSet<u32> {
        std::mem::take(&mut self.changed)
    }

    pub(super) fn durations(&self) -> Durations {
        self.durations
    }

    /// How long a task takes at a provider, milliseconds.
    pub(super) fn mean_at(&self, provider: Address) -> Option<u64> {
        self.providers.get(&provider)?.durations.mean()
    }

    pub(super) fn avoids(&self, provider: Address) -> bool {
        self.progress.avoided.contains_key(&provider)
    }

    /// The providers that may not run a task, because another has to confirm their output.
    pub(super) fn voters(&self, task: &JobTask) -> Vec<Address> {
        task.votes.iter().filter(|_| self.limits.verify_bps > 0).map(|vote| vote.0).collect()
    }

    /// Whether a provider's run of a task would count.
    pub(super) fn wants(&self, number: u32, provider: Address) -> bool {
        let open = self.tasks.get(number as usize).filter(|task| task.state == TaskState::Open);
        !self.avoids(provider) && open.is_some_and(|task| !self.voters(task).contains(&provider))
    }

    pub(super) fn pause(&mut self, why: impl ToString) {
        self.progress.halt.get_or_insert_with(|| JobHalt::Paused(why.to_string()));
    }

    /// Counts a run that has failed.
    pub(super) fn fail(&mut self, number: u32, run: TaskRun, why: String) {
        let retries = self.limits.retries;
        let task = self.change(number);
        task.failures.push(run.provider);
        (task.last, task.problem) = (Some(run), Some(why.clone()));
        if task.failures.len() > retries.into() {
            self.give_up(number, why);
        }
    }

    /// Counts a run whose machine was lost.
    pub(super) fn lose(&mut self, number: u32) {
        let task = self.change(number);
        task.losses = task.losses.saturating_add(1);
        if task.losses >= MAX_LOSSES {
            self.give_up(number, format!("{MAX_LOSSES} machines were lost while they ran it"));
        }
    }

    pub(super) fn give_up(&mut self, number: u32, why: String) {
        if self.tasks[number as usize].state != TaskState::Open {
            return;
        }
        self.set_state(number, TaskState::Failed).problem = Some(why);
        self.failed_in_a_row += 1;
        if self.failed_in_a_row >= MAX_FAILED_IN_A_ROW && !self.limits.keep_going && self.progress.left() > 0
        {
            self.pause(format!("{MAX_FAILED_IN_A_ROW} tasks in a row have failed; --keep-going allows that"));
        }
    }

    /// Counts a run that has succeeded. Its output is the result, unless another provider has to confirm it first.
    pub(super) fn succeed(&mut self, number: u32, run: TaskRun, Output { digest, entries }: Output) {
        self.credit(&run);
        let is_sampled = self.sample(number, run.provider);
        let task = self.change(number);
        (task.last, task.problem) = (Some(run), None);
        if is_sampled {
            let is_confirmed = task.votes.iter().any(|vote| vote.1 == digest);
            task.votes.push((run.provider, digest));
            if !is_confirmed {
                if task.votes.len() >= MAX_VOTES {
                    self.give_up(
                        number,
                        "three providers gave three outputs: --verify needs a repeatable command".into(),
                    );
                }
                return;
            }
        } else {
            task.votes.clear();
        }
        let task = self.set_state(number, TaskState::Done);
        task.outputs = entries;
        let wrong: Vec<_> = task.votes.iter().filter(|vote| vote.1 != digest).map(|vote| vote.0).collect();
        let failed: BTreeSet<_> = task.failures.iter().copied().filter(|it| *it != run.provider).collect();
        failed.into_iter().for_each(|provider| self.blame(provider));
        wrong.into_iter().for_each(|provider| self.distrust(provider));
        self.failed_in_a_row = 0;
    }

    /// Counts something that has failed at a provider and works elsewhere.
    pub(super) fn blame(&mut self, provider: Address) {
        let standing = self.providers.entry(provider).or_default();
        standing.faults += 1;
        if standing.faults >= MAX_FAULTS.min(MIN_FAULTS + standing.results) {
            self.progress.avoided.entry(provider).or_insert(ProviderFault::Failing);
        }
    }

    /// Lets a task begin again, with its input as it is now.
    pub(super) fn reopen(&mut self, number: u32, input: Option<TaskInput>) {
        let task = self.set_state(number, TaskState::Open);
        task.revision = task.revision.wrapping_add((task.input != input).into());
        (task.input, task.failures, task.votes, task.losses, task.problem) =
            (input, Vec::new(), Vec::new(), 0, None);
    }

    /// Lets a halted job go on. Only providers with wrong output stay avoided.
    pub(super) fn resume(&mut self, limits: JobLimits) {
        (self.limits, self.progress.halt, self.failed_in_a_row) = (limits, None, 0);
        self.progress.avoided.retain(|_, fault| *fault == ProviderFault::WrongOutput);
    }

    /// Forgets the names of a withdrawn output once it is deleted: its owner may use them for something else.
    pub(super) fn forget_withdrawn(&mut self, number: u32) {
        let task = &self.tasks[number as usize];
        if task.state != TaskState::Done && !task.outputs.is_empty() {
            self.change(number).outputs.clear();
        }
    }

    /// Withdraws all that stands on a provider's word alone.
    fn distrust(&mut self, provider: Address) {
        self.progress.avoided.insert(provider, ProviderFault::WrongOutput);
        for number in 0..self.progress.tasks {
            let JobTask { state, votes, failures, last, .. } = &self.tasks[number as usize];
            let depends_on_it = match state {
                TaskState::Done => votes.is_empty() && last.is_some_and(|run| run.provider == provider),
                _ => failures.contains(&provider) || votes.iter().any(|vote| vote.0 == provider),
            };
            if depends_on_it {
                let task = self.set_state(number, TaskState::Open);
                task.votes.retain(|vote| vote.0 != provider);
                task.failures.retain(|it| *it != provider);
            }
        }
    }

    /// Whether an output needs a confirmation. Each provider's first one does.
    fn sample(&mut self, number: u32, provider: Address) -> bool {
        let task = &self.tasks[number as usize];
        let standing = self.providers.entry(provider).or_default();
        let is_drawn = || {
            let [a, b, c, d, ..] = keccak256([task.job, number.into()].map(u64::to_be_bytes).concat()).0;
            u32::from_be_bytes([a, b, c, d]) % 10_000 < u32::from(self.limits.verify_bps)
        };
        self.limits.verify_bps > 0
            && (!std::mem::replace(&mut standing.is_sampled, true) || !task.votes.is_empty() || is_drawn())
    }

    fn credit(&mut self, run: &TaskRun) {
        let standing = self.providers.entry(run.provider).or_default();
        (standing.results, standing.faults) = (standing.results + 1, 0);
        if let Some(millis) = run.millis {
            standing.durations.add(millis);
            self.durations.add(millis);
        }
    }

    fn set_state(&mut self, number: u32, new: TaskState) -> &mut JobTask {
        let old = std::mem::replace(&mut self.tasks[number as usize].state, new);
        for (state, count) in
            [(TaskState::Done, &mut self.progress.done), (TaskState::Failed, &mut self.progress.failed)]
        {
            *count = *count + u32::from(new == state) - u32::from(old == state);
        }
        self.change(number)
    }

    fn change(&mut self, number: u32) -> &mut JobTask {
        self.changed.insert(number);
        &mut self.tasks[number as usize]
    }
}
