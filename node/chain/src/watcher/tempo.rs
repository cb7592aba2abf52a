//! How closely the chain is followed, and whether the watcher keeps up.
//!
//! The watcher polls fast while anybody has asked for it lately. Otherwise it rests between two polls, to spare a metered
//! endpoint.

use std::time::{Duration, Instant};

use tokio::{sync::watch, time::timeout};

use crate::client::Chain;

/// How long one request for attention lasts.
const LINGER: Duration = Duration::from_secs(10);
/// How long a caller waits for the watcher to catch up.
const PATIENCE: Duration = Duration::from_secs(4);
/// A watcher that has had unread blocks for this long is behind.
const BEHIND_AFTER: Duration = Duration::from_secs(15);
/// So many unread blocks are the usual work of one poll.
const FEW_BLOCKS: u64 = 8;

/// Shared by the watcher and its users.
#[derive(Debug)]
pub(crate) struct Tempo(watch::Sender<State>);

#[derive(Debug)]
struct State {
    wanted_at: Instant,
    /// From the start of a rest until a poll has read every confirmed block again.
    is_stale: bool,
    /// When the last rest has ended, or will.
    rests_until: Option<Instant>,
    /// Confirmed blocks that are not read, and since when there have been some.
    backlog: Option<(u64, Instant)>,
}

impl Default for Tempo {
    fn default() -> Self {
        Self(watch::Sender::new(State {
            wanted_at: Instant::now(),
            is_stale: false,
            rests_until: None,
            backlog: None,
        }))
    }
}

impl Tempo {
    pub(super) fn is_wanted(&self) -> bool {
        self.0.borrow().wanted_at.elapsed() < LINGER
    }

    /// Waits so long, or until somebody wants the chain followed.
    pub(super) async fn rest(&self, pause: Duration) {
        self.0.send_modify(|state| {
            (state.is_stale, state.rests_until) = (true, Instant::now().checked_add(pause))
        });
        self.wait(pause, |state| state.wanted_at.elapsed() < LINGER).await;
        self.0.send_modify(|state| state.rests_until = Some(Instant::now()));
    }

    /// The last rest has ended so long ago.
    pub(crate) fn awake_for(&self) -> Duration {
        self.0.borrow().rests_until.map_or(Duration::MAX, |end| end.elapsed())
    }

    /// A poll has done what it could for those who wait.
    pub(super) fn polled(&self) {
        self.0.send_modify(|state| state.is_stale = false);
    }

    pub(super) fn note_backlog(&self, blocks: u64) {
        self.0.send_modify(|state| {
            let since = state.backlog.map_or_else(Instant::now, |(_, since)| since);
            state.backlog = (blocks > 0).then_some((blocks, since));
        });
    }

    /// Says whether the condition came true in time.
    async fn wait(&self, limit: Duration, condition: impl FnMut(&State) -> bool) -> bool {
        timeout(limit, self.0.subscribe().wait_for(condition)).await.is_ok()
    }
}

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
