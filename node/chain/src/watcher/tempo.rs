//! How closely the chain is followed, and whether the watcher keeps up.
//!
//! The watcher polls fast while anybody has asked for it lately. Otherwise it rests between two polls, to spare a metered
//! endpoint.

use std::time::Duration;

use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

/// How long one request for attention lasts.
const LINGER: Duration = Duration::from_secs(10);
/// How long a caller waits for the watcher to catch up.
pub(super) const PATIENCE: Duration = Duration::from_secs(4);
/// A watcher that has had unread blocks for this long is behind.
pub(super) const BEHIND_AFTER: Duration = Duration::from_secs(15);
/// So many unread blocks are the usual work of one poll.
pub(super) const FEW_BLOCKS: u64 = 8;

/// Shared by the watcher and its users.
#[derive(Debug)]
pub(crate) struct Tempo(pub(super) watch::Sender<State>);

#[derive(Debug)]
pub(super) struct State {
    pub(crate) wanted_at: Instant,
    /// From the start of a rest until a poll has read every confirmed block again.
    pub(crate) is_stale: bool,
    /// When the last rest has ended, or will.
    rests_until: Option<Instant>,
    /// Confirmed blocks that are not read, and since when there have been some.
    pub(crate) backlog: Option<(u64, Instant)>,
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
    pub(super) async fn wait(&self, limit: Duration, condition: impl FnMut(&State) -> bool) -> bool {
        timeout(limit, self.0.subscribe().wait_for(condition)).await.is_ok()
    }
}
