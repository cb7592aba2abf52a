//! Adapts the rate of requests to an endpoint's limit. Requests go out at once until one is refused. Each refusal then widens
//! the gap between them, and each answer narrows it a little.

use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep_until};

/// The gap after the first refusal.
const FIRST_GAP: Duration = Duration::from_millis(50);
/// The widest gap: no trade is made in time at fewer than two requests a second.
const MAX_GAP: Duration = Duration::from_millis(500);
/// A request fails instead of waiting longer than this, so that another endpoint can take over.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// The longest `Retry-After` that is honoured: leases need the chain.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);
/// The pause after a refusal without `Retry-After`. Limits are mostly counted over a second.
const PAUSE: Duration = Duration::from_millis(300);

/// The schedule of one endpoint.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// Serves waiting requests in their order.
    queue: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    gap: Duration,
    not_before: Option<Instant>,
    /// How often the gap was widened.
    widenings: u64,
}

/// Permission to send one request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turn(u64);

impl Throttle {
    /// Waits until a request may be sent. Fails with the time that is left of a long `Retry-After`.
    pub(crate) async fn turn(&self) -> Result<Turn, Duration> {
        let _first = self.queue.lock().await;
        loop {
            let now = Instant::now();
            let until = {
                let mut state = self.state();
                let Some(until) = state.not_before.filter(|until| *until > now) else {
                    state.not_before = Some(now + state.gap);
                    return Ok(Turn(state.widenings));
                };
                until
            };
            if until - now > MAX_WAIT {
                return Err(until - now);
            }
            sleep_until(until).await;
        }
    }

    /// Notes an answer.
    pub(crate) fn served(&self) {
        let mut state = self.state();
        state.gap = if state.gap < FIRST_GAP / 10 { Duration::ZERO } else { state.gap * 99 / 100 };
    }

    /// Notes a refusal. Requests that were sent at the same rate widen the gap once.
    pub(crate) fn refused(&self, turn: Turn, retry_after: Option<Duration>) {
        let mut state = self.state();
        if turn.0 == state.widenings {
            state.widenings += 1;
            state.gap = (state.gap * 3 / 2).clamp(FIRST_GAP, MAX_GAP);
        }
        let pause = retry_after.unwrap_or_default().clamp(PAUSE, MAX_RETRY_AFTER);
        state.not_before = state.not_before.max(Some(Instant::now() + pause));
    }

    /// Whether the endpoint has ever refused a request for its rate.
    pub(crate) fn was_limited(&self) -> bool {
        self.state().widenings > 0
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_burst_that_is_refused_widens_the_gap_once_and_answers_close_it_again() {
        let throttle = Throttle::default();
        let burst = [throttle.turn().await.unwrap(), throttle.turn().await.unwrap()];
        burst.into_iter().for_each(|turn| throttle.refused(turn, None));
        assert_eq!(throttle.state().gap, FIRST_GAP);
        (0..300).for_each(|_| throttle.served());
        assert_eq!(throttle.state().gap, Duration::ZERO);
    }

    #[tokio::test]
    async fn nothing_is_sent_before_retry_after_has_passed() {
        let (throttle, started) = (Throttle::default(), Instant::now());
        throttle.refused(throttle.turn().await.unwrap(), Some(Duration::from_secs(1)));
        let turn = throttle.turn().await.unwrap();
        assert!(started.elapsed() >= Duration::from_secs(1));
        throttle.refused(turn, Some(Duration::MAX));
        assert!((MAX_WAIT..=MAX_RETRY_AFTER).contains(&throttle.turn().await.unwrap_err()));
    }
}
