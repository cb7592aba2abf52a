//! Chain time: the newest head's timestamp plus what has passed here since, by the monotonic clock.
//!
//! Every deadline of a trade is in chain time. The wall clock of this host plays no part, so a wrong one does no
//! harm. Between two heads time runs on by itself, also while the RPC is away. A new head sets it, which can
//! move it back by the jitter of block production.

use std::time::Duration;

use tokio::{sync::watch, time::Instant};

use super::rpc::Head;

/// A head and when this node first saw it.
#[derive(Debug, Clone, Copy)]
pub struct SeenHead {
    /// The head.
    pub head: Head,
    /// When it was first seen, by the monotonic clock.
    pub seen: Instant,
}

impl SeenHead {
    /// How long ago it was first seen: how long the node has been offline, when no newer one comes.
    #[must_use]
    pub fn age(&self) -> Duration {
        self.seen.elapsed()
    }

    /// The present chain time by this head, Unix seconds.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.head.timestamp.saturating_add(self.age().as_secs())
    }
}

/// The clock that heads set.
#[derive(Debug)]
pub(crate) struct HeadClock(watch::Sender<SeenHead>);

impl HeadClock {
    pub(crate) fn new(head: Head) -> Self {
        Self(watch::Sender::new(SeenHead { head, seen: Instant::now() }))
    }

    /// Sets the clock, unless this head is the one that has set it.
    pub(crate) fn set(&self, head: Head) {
        self.0.send_if_modified(|newest| {
            let changed = newest.head.hash != head.hash;
            if changed {
                *newest = SeenHead { head, seen: Instant::now() };
            }
            changed
        });
    }

    pub(crate) fn newest(&self) -> SeenHead {
        *self.0.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<SeenHead> {
        self.0.subscribe()
    }

    pub(crate) fn now(&self) -> u64 {
        self.newest().now()
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    #[test]
    fn the_clock_follows_new_heads_only() {
        let head =
            |n: u8| Head { number: n.into(), hash: B256::repeat_byte(n), timestamp: 1000 + u64::from(n) };
        let clock = HeadClock::new(head(1));
        let first = clock.newest().seen;
        clock.set(head(1));
        assert_eq!(clock.newest().seen, first, "the same head must not stop the clock");
        clock.set(head(9));
        assert!(clock.now() >= 1009);
        assert_eq!(clock.newest().head.number, 9);
    }
}
