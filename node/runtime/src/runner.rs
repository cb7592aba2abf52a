//! The timing and shutdown of a reconciler's passes.

use std::{future::pending, time::Duration};

use futures::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use tokio::{sync::Notify, time::sleep};
use tokio_util::sync::CancellationToken;

use crate::Jobs;

/// How long a stopping node waits for running steps. The next start resumes the rest.
pub const DRAIN_LIMIT: Duration = Duration::from_secs(10);

/// Says when a reconciler's next pass is due. The first is due at once. A pass is never interrupted, and a wake-up that arrives
/// during one causes another.
#[must_use]
pub struct Runner<'a> {
    stop: &'a CancellationToken,
    pause: Option<Duration>,
    wakers: Vec<&'a Notify>,
    pools: Vec<&'a Jobs>,
    is_due: bool,
}

impl<'a> Runner<'a> {
    /// Runs a pass at most `pause` after the end of the last one, until `stop`.
    pub fn every(pause: Duration, stop: &'a CancellationToken) -> Self {
        Self { pause: Some(pause), ..Self::on_demand(stop) }
    }

    /// Has no timer: passes follow only wake-ups and the triggers of [`Self::next_or`].
    pub fn on_demand(stop: &'a CancellationToken) -> Self {
        Self { stop, pause: None, wakers: Vec::new(), pools: Vec::new(), is_due: true }
    }

    /// Waits before the first pass too.
    pub fn delayed(self) -> Self {
        Self { is_due: false, ..self }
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

    /// Waits for the next pass. Returns `false` once the node stops and the jobs are drained.
    pub async fn next(&mut self) -> bool {
        self.next_or(pending()).await
    }

    /// As [`Self::next`], with one more trigger for this wait.
    pub async fn next_or(&mut self, trigger: impl Future<Output = ()>) -> bool {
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

/// A trigger for [`Runner::next_or`]: the next change of a watched value. It never fires once the sender is gone.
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
        assert_eq!(runner.next().now_or_never(), Some(true));
        assert_eq!(runner.next().now_or_never(), None);
        second.notify_one();
        second.notify_one();
        assert!(runner.next().await);
        assert_eq!(runner.next().now_or_never(), None);
        assert!(runner.next_or(async {}).await);
    }

    #[tokio::test]
    async fn a_delayed_runner_pauses_first() {
        let (stop, pause, began) =
            (CancellationToken::new(), Duration::from_millis(20), tokio::time::Instant::now());
        assert!(Runner::every(pause, &stop).delayed().next().await);
        assert!(began.elapsed() >= pause);
    }

    #[tokio::test]
    async fn a_stop_beats_a_due_pass_and_waits_for_running_jobs() {
        let stop = CancellationToken::new();
        let jobs = Jobs::new(stop.clone());
        jobs.start(B256::ZERO, async { JobEnd::Done });
        stop.cancel();
        assert!(jobs.is_running(&B256::ZERO));
        assert!(!Runner::on_demand(&stop).draining(&jobs).next().await);
        assert!(!jobs.is_running(&B256::ZERO));
    }
}
