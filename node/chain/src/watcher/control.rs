//! How engines steer and observe the chain watcher.

use std::time::Duration;

use tokio::time::Instant;

use super::tempo::{BEHIND_AFTER, FEW_BLOCKS, PATIENCE};
use crate::client::Chain;

impl Chain {
    /// Has the watcher follow every block for the next ten seconds.
    pub fn follow_closely(&self) {
        self.tempo().0.send_modify(|state| state.wanted_at = Instant::now());
    }

    /// The same, and waits a few seconds at most until a resting watcher has polled. Chain time is then current, also on a host
    /// that was suspended.
    pub async fn wake(&self) {
        self.follow_closely();
        self.tempo().wait(PATIENCE, |state| !state.is_stale).await;
    }

    /// Whether an event of the next block would be seen in time. Waits a few seconds at most for that.
    pub async fn keeps_up(&self) -> bool {
        let is_usual =
            |(blocks, since): (u64, Instant)| blocks <= FEW_BLOCKS && since.elapsed() < BEHIND_AFTER;
        self.follow_closely();
        self.tempo().wait(PATIENCE, |state| !state.is_stale && state.backlog.is_none_or(is_usual)).await
    }

    /// How many confirmed blocks are unread, if the watcher has been behind for a while.
    #[must_use]
    pub fn blocks_behind(&self) -> Option<u64> {
        let (blocks, since) = self.tempo().0.borrow().backlog?;
        (since.elapsed() >= BEHIND_AFTER).then_some(blocks)
    }

    /// How long the watcher has looked for a new block in vain. A rest does not count.
    #[must_use]
    pub fn silence(&self) -> Duration {
        self.newest().age().min(self.tempo().awake_for())
    }
}
