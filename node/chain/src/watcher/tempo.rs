//! How closely the chain is followed, and whether the watcher keeps up.
//!
//! The watcher polls fast while anybody has asked for it lately. Otherwise it rests between two polls, to spare a metered
//! endpoint. Readers and peers can end a rest for one extra poll, each within an allowance.

use std::time::Duration;

use sublet_base::wall;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

/// How long one request for attention lasts.
const LINGER: Duration = Duration::from_secs(10);
/// A poll that is younger is good enough for a reader.
const FRESH_FOR: Duration = Duration::from_secs(2);
/// How long a caller waits for the watcher to catch up.
const PATIENCE: Duration = Duration::from_secs(4);
/// A watcher that has had unread blocks for this long is behind.
const BEHIND_AFTER: Duration = Duration::from_secs(15);
/// So many unread blocks are the usual work of one poll.
const FEW_BLOCKS: u64 = 8;
/// How often a rest is checked for a suspension of the host.
const CHECK_CLOCK_EVERY: Duration = Duration::from_secs(1);
/// If the wall clock gains more seconds between two such checks, the host was suspended.
const SUSPENDED_SECONDS: u64 = 5;
/// An allowance regains one extra poll in this time: 144 a day, of six requests each.
const REFILL: Duration = Duration::from_secs(600);
/// Extra polls in a row for local readers: a person's commands of an hour.
const READERS_BURST: u32 = 60;
/// The same for all peers together.
const PEERS_BURST: u32 = 20;

/// Steers and observes the watcher, which shares it with the users of a [`Chain`](crate::Chain).
#[derive(Debug)]
pub struct Tempo(watch::Sender<State>);

#[derive(Debug)]
struct State {
    wanted_at: Instant,
    /// From the start of a rest until a poll has read every confirmed block again.
    is_stale: bool,
    /// When such a poll has last ended.
    polled_at: Instant,
    /// From the grant of an extra poll until its end.
    has_extra_poll: bool,
    readers: Allowance,
    peers: Allowance,
    /// When the last rest has ended, or will.
    rests_until: Option<Instant>,
    /// Confirmed blocks that are not read, and since when there have been some.
    backlog: Option<(u64, Instant)>,
}

impl State {
    fn is_wanted(&self) -> bool {
        self.wanted_at.elapsed() < LINGER
    }

    /// Whether a poll is under way or due that reads every confirmed block.
    fn is_awake(&self) -> bool {
        self.is_wanted() || self.has_extra_poll
    }
}

/// Who asks for an extra poll.
#[derive(Debug, Clone, Copy)]
enum Asker {
    Reader,
    Peer,
}

/// A token bucket of extra polls.
#[derive(Debug)]
struct Allowance {
    burst: u32,
    /// When it has regained all that was taken.
    full_at: Instant,
}

impl Allowance {
    fn new(burst: u32) -> Self {
        Self { burst, full_at: Instant::now() }
    }

    /// Takes one poll, if one is left.
    fn take(&mut self, now: Instant) -> bool {
        let full_at = self.full_at.max(now) + REFILL;
        let is_left = full_at <= now + REFILL * self.burst;
        if is_left {
            self.full_at = full_at;
        }
        is_left
    }
}

impl Default for Tempo {
    fn default() -> Self {
        Self(watch::Sender::new(State {
            wanted_at: Instant::now(),
            is_stale: false,
            polled_at: Instant::now(),
            has_extra_poll: false,
            readers: Allowance::new(READERS_BURST),
            peers: Allowance::new(PEERS_BURST),
            rests_until: None,
            backlog: None,
        }))
    }
}

impl Tempo {
    /// Has the watcher follow every block for the next ten seconds.
    pub fn follow_closely(&self) {
        self.0.send_modify(|state| state.wanted_at = Instant::now());
    }

    /// The same, and waits a few seconds at most until a resting watcher has polled. Chain time is then current, also on a host
    /// that was suspended.
    pub async fn wake(&self) {
        self.follow_closely();
        self.wait(PATIENCE, |state| !state.is_stale).await;
    }

    /// Has a resting watcher read all confirmed blocks once, and waits a few seconds at most for that. Who calls this again and
    /// again uses up an allowance, and then gets the state of the last regular poll.
    pub async fn refresh(&self) {
        if self.has_rested(FRESH_FOR) {
            self.ask(Asker::Reader);
        }
        self.wait(PATIENCE, |state| !state.is_stale || !state.is_awake()).await;
    }

    /// The same for a peer's hint that something has changed, with an allowance of its own and without waiting.
    pub fn take_hint(&self) {
        self.ask(Asker::Peer);
    }

    /// Whether the watcher has polled only seldom for the last ten seconds. Other periodic reads can then wait too.
    #[must_use]
    pub fn is_resting(&self) -> bool {
        self.has_rested(LINGER)
    }

    fn has_rested(&self, at_least: Duration) -> bool {
        let state = self.0.borrow();
        state.is_stale && state.polled_at.elapsed() >= at_least
    }

    /// Whether an event of the next block would be seen in time. Waits a few seconds at most for that.
    pub async fn keeps_up(&self) -> bool {
        let is_usual =
            |(blocks, since): (u64, Instant)| blocks <= FEW_BLOCKS && since.elapsed() < BEHIND_AFTER;
        self.follow_closely();
        self.wait(PATIENCE, |state| !state.is_stale && state.backlog.is_none_or(is_usual)).await
    }

    /// How many confirmed blocks are unread, if the watcher has been behind for a while.
    #[must_use]
    pub fn blocks_behind(&self) -> Option<u64> {
        let (blocks, since) = self.0.borrow().backlog?;
        (since.elapsed() >= BEHIND_AFTER).then_some(blocks)
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.0.borrow().is_wanted()
    }

    pub(super) fn has_extra_poll(&self) -> bool {
        self.0.borrow().has_extra_poll
    }

    /// Grants an extra poll, unless one is coming anyway or the allowance is used up.
    fn ask(&self, asker: Asker) {
        self.0.send_if_modified(|state| {
            if state.is_awake() {
                return false;
            }
            state.has_extra_poll = match asker {
                Asker::Reader => state.readers.take(Instant::now()),
                Asker::Peer => state.peers.take(Instant::now()),
            };
            state.has_extra_poll
        });
    }

    /// Waits so long, or until somebody wants a poll.
    pub(super) async fn rest(&self, pause: Duration) {
        let began = Instant::now();
        self.0.send_modify(|state| (state.is_stale, state.rests_until) = (true, began.checked_add(pause)));
        while began.elapsed() < pause {
            let before = wall::unix_seconds();
            if self.wait(pause.saturating_sub(began.elapsed()).min(CHECK_CLOCK_EVERY), State::is_awake).await
            {
                break;
            }
            // Chain time stands still on a suspended host, so a deadline may be nearer than it seems.
            if wall::unix_seconds().saturating_sub(before) > SUSPENDED_SECONDS {
                self.follow_closely();
            }
        }
        self.0.send_modify(|state| state.rests_until = Some(Instant::now()));
    }

    /// The last rest has ended so long ago.
    pub(crate) fn awake_for(&self) -> Duration {
        self.0.borrow().rests_until.map_or(Duration::MAX, |end| end.elapsed())
    }

    /// A poll has done what it could for those who wait.
    pub(super) fn polled(&self) {
        self.0.send_modify(|state| {
            state.is_stale = false;
            state.has_extra_poll = false;
            state.polled_at = Instant::now();
        });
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn asking_every_second_gets_the_burst_and_144_polls_a_day() {
        let mut allowance = Allowance::new(PEERS_BURST);
        let start = Instant::now();
        let mut granted = |seconds: std::ops::RangeInclusive<u64>| {
            seconds.filter(|second| allowance.take(start + Duration::from_secs(*second))).count()
        };
        assert_eq!(granted(0..=599), 20);
        assert_eq!(granted(600..=86_400), 144);
        assert_eq!(granted(1_000_000..=1_000_599), 20, "a long pause saves up no more than the burst");
    }
}
