//! The world's time. Each node's own clock follows it while the node runs.

use std::{cell::Cell, future::poll_fn, task::Poll, time::Duration};

/// The nodes take turns of this length, so a message between two of them takes up to this long.
pub(crate) const TICK: Duration = Duration::from_millis(200);
pub(crate) const DAY: u64 = 86_400;
/// 2027-03-10 06:00 UTC.
const USUAL_START: u64 = 1_804_658_400;
/// The first month, as bills name it.
pub const MONTH: &str = "2027-03";

thread_local! {
    static ELAPSED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static START: Cell<u64> = const { Cell::new(USUAL_START) };
}

/// The Unix time at which [`elapsed`] was zero.
pub(crate) fn start() -> u64 {
    START.get()
}

/// Moves the date and time forward, so that midnight UTC is so many seconds away. Call it before the first node is added.
pub fn set_midnight_in(seconds: u64) {
    START.set(start() + (DAY - (now() + seconds) % DAY));
}

/// The time since the world began.
pub fn elapsed() -> Duration {
    ELAPSED.get()
}

pub(crate) fn tick() {
    ELAPSED.set(elapsed() + TICK);
}

/// Lets so many seconds pass in which nothing runs and no block is made. Simulating a day would take minutes.
pub(crate) fn skip(seconds: u64) {
    ELAPSED.set(elapsed() + Duration::from_secs(seconds));
}

/// Unix seconds.
pub fn now() -> u64 {
    start() + elapsed().as_secs()
}

/// Pauses a script. It needs no waker, because the world polls every script at every tick.
pub async fn sleep(seconds: u64) {
    let end = elapsed() + Duration::from_secs(seconds);
    poll_fn(|_| if elapsed() >= end { Poll::Ready(()) } else { Poll::Pending }).await;
}
