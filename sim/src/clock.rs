//! The world's time. Each node's own clock follows it while the node runs.

use std::{cell::Cell, future::poll_fn, task::Poll, time::Duration};

/// The nodes take turns of this length, so a message between two of them takes up to this long.
pub(crate) const TICK: Duration = Duration::from_millis(200);
/// 2027-03-10 06:00 UTC.
pub(crate) const START: u64 = 1_804_658_400;
/// The first month, as bills name it.
pub const MONTH: &str = "2027-03";

thread_local! {
    static ELAPSED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The time since the world began.
pub fn elapsed() -> Duration {
    ELAPSED.get()
}

pub(crate) fn tick() {
    ELAPSED.set(elapsed() + TICK);
}

/// Unix seconds.
pub fn now() -> u64 {
    START + elapsed().as_secs()
}

/// Pauses a script. It needs no waker, because the world polls every script at every tick.
pub async fn sleep(seconds: u64) {
    let end = elapsed() + Duration::from_secs(seconds);
    poll_fn(|_| if elapsed() >= end { Poll::Ready(()) } else { Poll::Pending }).await;
}
