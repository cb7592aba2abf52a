//! The loop of a reconciler: timing, errors and shutdown.

use std::{fmt::Display, future::pending, time::Duration};

use futures::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use crate::Jobs;

/// How long a stopping node waits for running steps. The next start resumes the rest.
pub const DRAIN_LIMIT: Duration = Duration::from_secs(10);

/// An error that repeats is logged this often.
const LOG_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// What a [`Runner`] calls. A closure that returns a future is one; a reconciler with state of its own implements the trait.
pub trait Reconciler: Send {
    /// Why a pass has failed.
    type Error: Display;

    /// Compares what is with what should be, and starts the steps that close the gap.
    fn pass(&mut self) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Ends when a pass is due for a reason that the runner does not know.
    fn trigger(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }
}

impl<F, P, E> Reconciler for F
where
    F: FnMut() -> P + Send,
    P: Future<Output = Result<(), E>> + Send,
    E: Display,
{
    type Error = E;

    fn pass(&mut self) -> impl Future<Output = Result<(), E>> + Send {
        self()
    }
}

/// Runs a reconciler's passes. The first is due at once, and a wake-up that arrives during one causes another.
#[must_use]
pub struct Runner<'a> {
    stop: &'a CancellationToken,
    pause: Option<Duration>,
    wakers: Vec<&'a Notify>,
    pools: Vec<&'a Jobs>,
    is_due: bool,
    is_interruptible: bool,
}

impl<'a> Runner<'a> {
    /// Runs a pass at most `pause` after the end of the last one, until `stop`.
    pub fn every(pause: Duration, stop: &'a CancellationToken) -> Self {
        Self { pause: Some(pause), ..Self::on_demand(stop) }
    }

    /// Has no timer: passes follow only wake-ups and [`Reconciler::trigger`].
    pub fn on_demand(stop: &'a CancellationToken) -> Self {
        Self {
            stop,
            pause: None,
            wakers: Vec::new(),
            pools: Vec::new(),
            is_due: true,
            is_interruptible: false,
        }
    }

    /// Waits before the first pass too.
    pub fn delayed(self) -> Self {
        Self { is_due: false, ..self }
    }

    /// Drops a running pass when the node stops. By default the runner waits for its end.
    pub fn interruptible(self) -> Self {
        Self { is_interruptible: true, ..self }
    }

    /// Also runs a pass when `waker` is notified.
    pub fn woken_by(mut self, waker: &'a Notify) -> Self {
        self.wakers.push(waker);
        self
    }

    /// Gives these jobs [`DRAIN_LIMIT`] to end when the node stops.
    pub fn draining(mut self, jobs: &'a Jobs) -> Self {
        self.pools.push(jobs);
        self
    }

    /// Runs passes until the node stops. A failed pass is logged under the name `subject`, and the next one tries again.
    pub async fn run(mut self, subject: &'static str, mut reconciler: impl Reconciler) {
        let mut logged: Option<(String, Instant)> = None;
        while self.next_or(reconciler.trigger()).await {
            let error = tokio::select! {
                biased;
                result = Box::pin(reconciler.pass()) => result.err().map(|error| error.to_string()),
                () = self.stop.cancelled(), if self.is_interruptible => None,
            };
            match (error, &logged) {
                (None, _) => logged = None,
                (Some(error), Some((last, at))) if error == *last && at.elapsed() < LOG_AGAIN_AFTER => {}
                (Some(error), _) => {
                    tracing::warn!(%error, "a pass over {subject} failed; the next one tries again");
                    logged = Some((error, Instant::now()));
                }
            }
        }
    }

    /// Waits for the next pass, which `trigger` also causes. Returns `false` once the node stops and the jobs are drained.
    async fn next_or(&mut self, trigger: impl Future<Output = ()>) -> bool {
        if !std::mem::take(&mut self.is_due) {
            let mut woken: FuturesUnordered<_> = self.wakers.iter().copied().map(Notify::notified).collect();
            tokio::select! {
                biased;
                () = self.stop.cancelled() => {}
                Some(()) = woken.next() => {}
                () = trigger => {}
                () = sleep(self.pause.unwrap_or_default()), if self.pause.is_some() => {}
            }
        }
        if !self.stop.is_cancelled() {
            return true;
        }
        let drains: Vec<_> = self.pools.iter().map(|jobs| jobs.drain(DRAIN_LIMIT)).collect();
        join_all(drains).await;
        false
    }
}

/// A [`Reconciler::trigger`]: the next change of a watched value. It never fires once the sender is gone.
pub async fn changed<T>(value: &mut tokio::sync::watch::Receiver<T>) {
    if value.changed().await.is_err() {
        pending().await
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;
    use futures::FutureExt as _;

    use super::*;
    use crate::JobEnd;

    #[tokio::test]
    async fn a_pass_is_due_at_the_start_and_once_for_the_wake_ups_during_the_last() {
        let (stop, first, second) = (CancellationToken::new(), Notify::new(), Notify::new());
        let mut runner = Runner::on_demand(&stop).woken_by(&first).woken_by(&second);
        assert_eq!(runner.next_or(pending()).now_or_never(), Some(true));
        assert_eq!(runner.next_or(pending()).now_or_never(), None);
        second.notify_one();
        second.notify_one();
        assert!(runner.next_or(pending()).await);
        assert_eq!(runner.next_or(pending()).now_or_never(), None);
        assert!(runner.next_or(async {}).await);
    }

    #[tokio::test]
    async fn a_failed_pass_is_followed_by_the_next() {
        let stop = CancellationToken::new();
        let mut passes = 0;
        let pass = || {
            passes += 1;
            if passes == 3 {
                stop.cancel();
            }
            std::future::ready(Err("the store is full"))
        };
        Runner::every(Duration::ZERO, &stop).run("tests", pass).await;
        assert_eq!(passes, 3);
    }

    #[test]
    fn a_stop_ends_only_an_interruptible_pass() {
        for is_interruptible in [false, true] {
            let stop = CancellationToken::new();
            let pass = || {
                stop.cancel();
                pending::<Result<(), &str>>()
            };
            let runner = Runner { is_interruptible, ..Runner::on_demand(&stop) };
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
            let _entered = runtime.enter();
            assert_eq!(runner.run("tests", pass).now_or_never().is_some(), is_interruptible);
        }
    }

    #[tokio::test]
    async fn a_delayed_runner_pauses_first() {
        let (stop, pause, began) =
            (CancellationToken::new(), Duration::from_millis(20), tokio::time::Instant::now());
        assert!(Runner::every(pause, &stop).delayed().next_or(pending()).await);
        assert!(began.elapsed() >= pause);
    }

    #[tokio::test]
    async fn a_stop_beats_a_due_pass_and_waits_for_running_jobs() {
        let stop = CancellationToken::new();
        let jobs = Jobs::new(stop.clone());
        jobs.start(B256::ZERO, async { JobEnd::Done });
        stop.cancel();
        assert!(jobs.is_running(&B256::ZERO));
        assert!(!Runner::on_demand(&stop).draining(&jobs).next_or(pending()).await);
        assert!(!jobs.is_running(&B256::ZERO));
    }
}
