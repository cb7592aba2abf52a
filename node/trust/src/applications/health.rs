//! What keeps a host from earning its pay, for its owner: workers that are down, and steps that fail.

use std::{collections::BTreeMap, time::Duration};

use alloy_primitives::B256;
use sublet_market::{amount::format_duration, text::clean};
use tokio::time::Instant;

/// Most workers boot within this time.
const REPORT_DOWN_AFTER: Duration = Duration::from_secs(120);
/// Two of the longest pauses between attempts.
const REPORT_FAILURE_AFTER: Duration = Duration::from_secs(60);

/// Why a host that has a stake gets no workers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exclusion {
    /// It is out of this epoch, and validators have missed its workers, lately or not.
    Missed {
        /// Rounds that count against it.
        misses: u32,
        /// So many burn a stake; 0 for never.
        limit: u8,
    },
    /// It is expelled or blocked.
    Expelled,
    /// It has left, and has not withdrawn its stake.
    Left {
        /// It is also expelled or blocked, which may be why its node has left.
        is_expelled: bool,
    },
}

/// A task of the orchestrator that can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    Pass,
    /// By its id in `Jobs`.
    Job(B256),
}

/// A worker that should be up and is not.
#[derive(Debug)]
struct Down {
    since: Instant,
    name: String,
    /// The test that it has failed last.
    test: Option<String>,
}

/// A host's present problems.
#[derive(Debug, Default)]
pub(super) struct Health {
    /// By machine.
    down: BTreeMap<B256, Down>,
    /// When `down` was last known to be true.
    observed_at: Option<Instant>,
    /// Since when each task has failed, and its last error.
    failures: BTreeMap<Task, (Instant, String)>,
    /// Why no host can run a group of confidential workers.
    pub(super) unsealed: Option<String>,
    /// Early epochs keep the round from ending.
    pub(super) is_unpaid: bool,
}

impl Health {
    /// Records which workers are down now, and forgets the failures of jobs that are not wanted any more.
    pub(super) fn observe<'a>(&mut self, down: impl Iterator<Item = (B256, &'a str)>, jobs: &[B256]) {
        let mut before = std::mem::take(&mut self.down);
        let entry = |(id, name): (B256, &str)| {
            let new = || Down { since: Instant::now(), name: name.to_owned(), test: None };
            (id, before.remove(&id).unwrap_or_else(new))
        };
        self.down = down.map(entry).collect();
        self.observed_at = Some(Instant::now());
        self.failures.retain(|task, _| match task {
            Task::Pass => true,
            Task::Job(id) => jobs.contains(id),
        });
    }

    /// Records how a task has ended, and returns whether that is a new error.
    pub(super) fn note(&mut self, task: Task, error: Option<String>) -> bool {
        let before = self.failures.remove(&task);
        let Some(error) = error else { return false };
        let is_new = before.as_ref().is_none_or(|(_, last)| *last != error);
        self.failures.insert(task, (before.map_or_else(Instant::now, |(since, _)| since), error));
        is_new
    }

    /// Records which test a running worker fails, if any.
    pub(super) fn note_test(&mut self, machine: B256, failing: Option<String>) {
        if let Some(down) = self.down.get_mut(&machine) {
            down.test = failing;
        }
    }

    /// Whether a failure that is reported has kept the workers from being polled.
    fn is_blind(&self) -> bool {
        self.failures.get(&Task::Pass).is_some_and(|(since, _)| since.elapsed() >= REPORT_FAILURE_AFTER)
            && self.observed_at.is_none_or(|at| at.elapsed() >= REPORT_FAILURE_AFTER)
    }

    /// The worker that has been down longest, once it has had time to start.
    pub(super) fn down_worker(&self) -> Option<String> {
        let (id, Down { since, name, test }) = self.down.iter().min_by_key(|(_, down)| down.since)?;
        if since.elapsed() < REPORT_DOWN_AFTER || self.is_blind() {
            return None;
        }
        let why = match (self.failures.get(&Task::Job(*id)), test) {
            (Some((_, error)), _) => error.clone(),
            (None, Some(test)) => format!("it fails the test `{}`", clean(test)),
            (None, None) => "it is still starting".to_owned(),
        };
        let minutes = format_duration(since.elapsed().as_secs() / 60 * 60);
        Some(format!(
            "the worker {name} has been down for {minutes}, which can cost this host's pay and stake: {why}"
        ))
    }

    /// A lasting failure of anything but a worker's start.
    pub(super) fn failure(&self) -> Option<String> {
        let is_start = |task: &Task| matches!(task, Task::Job(id) if self.down.contains_key(id));
        let (_, (_, error)) = self
            .failures
            .iter()
            .find(|(task, (since, _))| !is_start(task) && since.elapsed() >= REPORT_FAILURE_AFTER)?;
        Some(format!("this node cannot do its part in its application: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const WORKER: B256 = B256::repeat_byte(7);

    #[tokio::test(start_paused = true)]
    async fn a_worker_is_reported_with_its_error_once_it_has_had_time_to_start() {
        let mut health = Health::default();
        for _ in 0..2 {
            health.observe([(WORKER, "web-1-1")].into_iter(), &[WORKER]);
            health.note(Task::Job(WORKER), Some("no space left".to_owned()));
            assert_eq!(health.down_worker(), None);
            advance(REPORT_DOWN_AFTER / 2).await;
        }
        let text = health.down_worker().unwrap();
        assert!(
            text.starts_with("the worker web-1-1 has been down for 2m") && text.ends_with("no space left"),
            "{text}"
        );
        assert_eq!(health.failure(), None);
        health.note(Task::Job(WORKER), None);
        health.note_test(WORKER, Some("tcp 80".to_owned()));
        assert!(health.down_worker().unwrap().ends_with("it fails the test `tcp 80`"));
        health.observe([].into_iter(), &[]);
        assert_eq!((health.down_worker(), health.failure()), (None, None));
    }

    #[tokio::test(start_paused = true)]
    async fn a_worker_that_is_no_longer_polled_gives_way_to_the_reason() {
        let mut health = Health::default();
        health.observe([(WORKER, "web-1-1")].into_iter(), &[WORKER]);
        health.note(Task::Pass, Some("no document".to_owned()));
        advance(REPORT_DOWN_AFTER).await;
        assert_eq!(health.down_worker(), None);
        assert!(health.failure().unwrap().ends_with("no document"));
        health.observe([(WORKER, "web-1-1")].into_iter(), &[WORKER]);
        assert!(health.down_worker().unwrap().contains("down for 2m"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_reported_while_it_lasts_and_its_job_is_wanted() {
        let (mut health, report) = (Health::default(), Task::Job(B256::ZERO));
        assert!(health.note(report, Some("no gas".to_owned())));
        assert_eq!(health.failure(), None);
        advance(REPORT_FAILURE_AFTER).await;
        assert!(!health.note(report, Some("no gas".to_owned())));
        health.observe([].into_iter(), &[B256::ZERO]);
        assert!(health.failure().unwrap().ends_with("no gas"));
        health.observe([].into_iter(), &[]);
        assert_eq!(health.failure(), None);
    }
}
