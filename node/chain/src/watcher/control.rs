//! How engines steer and observe the chain watcher.

use std::time::Duration;

use tokio::time::Instant;

use super::tempo::{Asker, BEHIND_AFTER, FEW_BLOCKS, LINGER, PATIENCE};
use crate::client::Chain;

/// A poll that is younger is good enough for a reader.
const FRESH_FOR: Duration = Duration::from_secs(2);

impl Chain {
    /// Has the watcher follow every block for the next ten seconds.
    pub fn follow_closely(&self) {
        self.tempo().want();
    }

    /// The same, and waits a few seconds at most until a resting watcher has polled. Chain time is then current, also on a host
    /// that was suspended.
    pub async fn wake(&self) {
        self.follow_closely();
        self.tempo().wait(PATIENCE, |state| !state.is_stale).await;
    }

    /// Has a resting watcher read all confirmed blocks once, and waits a few seconds at most for that. Who calls this again and
    /// again uses up an allowance, and then gets the state of the last regular poll.
    pub async fn refresh(&self) {
        if self.has_rested(FRESH_FOR) {
            self.tempo().ask(Asker::Reader);
        }
        self.tempo().wait(PATIENCE, |state| !state.is_stale || !state.is_awake()).await;
    }

    /// The same for a peer's hint that something has changed, with an allowance of its own and without waiting.
    pub fn take_hint(&self) {
        self.tempo().ask(Asker::Peer);
    }

    /// Whether the watcher has polled only seldom for the last ten seconds. Other periodic reads can then wait too.
    #[must_use]
    pub fn is_resting(&self) -> bool {
        self.has_rested(LINGER)
    }

    fn has_rested(&self, at_least: Duration) -> bool {
        let state = self.tempo().0.borrow();
        state.is_stale && state.polled_at.elapsed() >= at_least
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
