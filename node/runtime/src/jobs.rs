//! Steps that take longer than a pass: one at a time for each lease, with a growing pause after a failure.

use std::{collections::HashMap, future::Future, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use alloy_primitives::B256;
use futures::FutureExt as _;
use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// The first pause after a failure; doubles with each further one.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// What is kept of a job that has not run for this long is forgotten.
const FORGET_AFTER: Duration = Duration::from_secs(600);
/// The longest pause: short enough that a healed RPC or host is used again within half a minute.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// How many steps may be under way at once; the others wait for a later pass.
const MOST_RUNNING: usize = 64;

/// How a step ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobEnd {
    /// The next step may follow at once.
    Done,
    /// Nothing failed, and looking again makes sense only after a while.
    Later(Duration),
    /// Failed: the pause grows with each failure.
    Failed,
}

/// The steps under way.
pub struct Jobs {
    state: Mutex<HashMap<B256, JobState>>,
    tracker: TaskTracker,
    done: Notify,
    stop: CancellationToken,
}

#[derive(Default)]
struct JobState {
    running: bool,
    /// Its pause is left out when it ends.
    is_hurried: bool,
    failures: u32,
    not_before: Option<Instant>,
}

impl Jobs {
    /// No steps yet. A step that panics cancels `stop`: the node goes down rather than limp.
    pub fn new(stop: CancellationToken) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), tracker: TaskTracker::new(), done: Notify::new(), stop })
    }

    /// Starts `step` for `id` unless one is running, the pause after a failure is not over, or too many run.
    pub fn start(self: &Arc<Self>, id: B256, step: impl Future<Output = JobEnd> + Send + 'static) {
        let _ = self.try_start(id, step);
    }

    /// As [`Self::start`], for a caller that remembers what it has started. Returns false if `step` was dropped.
    #[must_use]
    pub fn try_start(
        self: &Arc<Self>,
        id: B256,
        step: impl Future<Output = JobEnd> + Send + 'static,
    ) -> bool {
        {
            let mut state = self.state.lock();
            let now = Instant::now();
            let stale = |job: &JobState| job.not_before.is_some_and(|at| now > at + FORGET_AFTER);
            state.retain(|_, job| job.running || !stale(job));
            if state.values().filter(|job| job.running).count() >= MOST_RUNNING || self.stop.is_cancelled() {
                return false;
            }
            let job = state.entry(id).or_default();
            if job.running || job.not_before.is_some_and(|at| now < at) {
                return false;
            }
            job.running = true;
        }
        let jobs = Arc::clone(self);
        self.tracker.spawn(async move {
            let end = match AssertUnwindSafe(step).catch_unwind().await {
                Ok(end) => end,
                Err(_) => {
                    tracing::error!(lease = %id, "a step of the engine panicked; stopping the node");
                    jobs.stop.cancel();
                    JobEnd::Failed
                }
            };
            jobs.finish(id, end);
        });
        true
    }

    /// Lets the next step for `id` start without a pause, also after one that is running now.
    pub fn hurry(&self, id: B256) {
        if let Some(job) = self.state.lock().get_mut(&id) {
            (job.is_hurried, job.not_before) = (job.running, job.not_before.map(|_| Instant::now()));
        }
    }

    /// Notified when a step has ended, so that the next pass can follow at once.
    pub fn finished(&self) -> &Notify {
        &self.done
    }

    /// True while a step for `id` is under way.
    pub fn is_running(&self, id: &B256) -> bool {
        self.state.lock().get(id).is_some_and(|job| job.running)
    }

    /// Waits for all steps to end, at most `limit`.
    pub(crate) async fn drain(&self, limit: Duration) {
        self.tracker.close();
        if tokio::time::timeout(limit, self.tracker.wait()).await.is_err() {
            tracing::warn!("steps were still under way at shutdown; the next start resumes them");
        }
    }

    fn finish(&self, id: B256, end: JobEnd) {
        let mut state = self.state.lock();
        let job = state.entry(id).or_default();
        job.running = false;
        match if job.is_hurried { JobEnd::Done } else { end } {
            JobEnd::Done => {
                state.remove(&id);
            }
            JobEnd::Later(pause) => {
                *job = JobState { not_before: Some(Instant::now() + pause), ..JobState::default() };
            }
            JobEnd::Failed => {
                let pause = FIRST_PAUSE.saturating_mul(1 << job.failures.min(8)).min(LONGEST_PAUSE);
                job.failures = job.failures.saturating_add(1);
                job.not_before = Some(Instant::now() + pause);
            }
        }
        drop(state);
        self.done.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn one_step_at_a_time_and_a_pause_after_a_failure() {
        let jobs = Jobs::new(CancellationToken::new());
        let id = B256::repeat_byte(1);
        let gate = Arc::new(Notify::new());
        let held = Arc::clone(&gate);
        jobs.start(id, async move {
            held.notified().await;
            JobEnd::Failed
        });
        assert!(jobs.is_running(&id));
        jobs.start(id, async { unreachable!("a second step for the same lease") });
        gate.notify_one();
        jobs.finished().notified().await;
        jobs.start(id, async { unreachable!("within the pause") });
        assert!(!jobs.is_running(&id));
    }

    #[tokio::test]
    async fn a_step_that_is_not_started_is_reported() {
        let jobs = Jobs::new(CancellationToken::new());
        let starts =
            |n: usize| jobs.try_start(B256::left_padding_from(&n.to_be_bytes()), std::future::pending());
        assert_eq!([starts(0), starts(0)], [true, false]);
        assert!((1..MOST_RUNNING).all(starts));
        assert!(!starts(MOST_RUNNING));
    }

    #[tokio::test]
    async fn a_panicking_step_stops_the_node() {
        let stop = CancellationToken::new();
        let jobs = Jobs::new(stop.clone());
        jobs.start(B256::ZERO, async { panic!("a bug") });
        stop.cancelled().await;
    }

    #[tokio::test]
    async fn a_hurried_job_has_no_pause_whether_it_was_running_or_waiting() {
        let (jobs, id) = (Jobs::new(CancellationToken::new()), B256::ZERO);
        let starts = || {
            jobs.start(id, async { JobEnd::Later(FORGET_AFTER) });
            jobs.is_running(&id)
        };
        assert!(starts());
        jobs.hurry(id);
        jobs.finished().notified().await;
        assert!(starts());
        jobs.finished().notified().await;
        assert!(!starts());
        jobs.hurry(id);
        assert!(starts());
    }
}
