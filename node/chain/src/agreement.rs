//! The chain time on which the endpoints agree.

use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use sublet_base::wall;
use tokio::time::Instant;

/// What endpoints have agreed on.
#[derive(Debug)]
pub(crate) struct Agreement {
    started: Instant,
    /// The chain's time that most of them told, and when.
    time: Mutex<Option<(u64, Instant)>>,
}

impl Default for Agreement {
    fn default() -> Self {
        Self { started: Instant::now(), time: Mutex::default() }
    }
}

impl Agreement {
    pub(crate) fn time(&self) -> MutexGuard<'_, Option<(u64, Instant)>> {
        self.time.lock()
    }

    /// What the chain's time should be: the one that was agreed on, carried on by the monotonic clock, or the wall
    /// clock's. The later one, as the first stands still while the host sleeps, and the second may be set wrong.
    pub(crate) fn expected(&self) -> u64 {
        let agreed = self.time().map_or(0, |(time, at)| time.saturating_add(at.elapsed().as_secs()));
        agreed.max(wall::unix_seconds())
    }

    /// How long no two endpoints have agreed.
    pub(crate) fn age(&self) -> Duration {
        self.time().map_or(self.started, |(_, at)| at).elapsed()
    }
}
