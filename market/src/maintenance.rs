//! Maintenance notices: a provider announces that a machine will be down, and its buyer waits for it.
//!
//! A [`MaintenanceNotice`] counts at once, for at most an hour. A [`WindowNotice`] names a [`Window`] in the future.

use alloy_primitives::{B256, B512};
use serde::{Deserialize, Serialize};

/// The longest maintenance that a buyer waits for, whatever an offer states. Seconds.
pub const MAX_MAINTENANCE_SECONDS: u64 = 3_600;

/// The longest window that a buyer waits out, seconds. The Market bills a machine that is down.
pub const MAX_WINDOW_SECONDS: u64 = DAY;
/// From the start of one window that a buyer waits out to the start of the next, at least. Seconds.
pub const MIN_WINDOW_INTERVAL_SECONDS: u64 = 14 * DAY;
/// So many seconds before a window its host drains, and small machines begin to move.
pub const DRAIN_AHEAD_SECONDS: u64 = HOUR;

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;

/// Separates these signatures from all others of a node's key.
const DOMAIN: &[u8] = b"sublet maintenance 1";
const WINDOW_DOMAIN: &[u8] = b"sublet maintenance window 1";

/// A provider's notice that the machine of a lease may be down from now on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MaintenanceNotice {
    /// The lease.
    pub lease: B256,
    /// When the machine runs again at the latest, Unix seconds of chain time.
    pub until: u64,
    /// By the provider's node, ed25519 (RFC 8032), over [`MaintenanceNotice::signed`].
    pub signature: B512,
}

impl MaintenanceNotice {
    /// The `until` of a notice that withdraws the earlier ones.
    pub const WITHDRAWN: u64 = 0;

    /// The bytes that the provider's node signs.
    #[must_use]
    pub fn signed(lease: B256, until: u64) -> Vec<u8> {
        [DOMAIN, lease.as_slice(), &until.to_be_bytes()].concat()
    }
}

/// A time in which a provider's machines may be down. Unix seconds of chain time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Window {
    /// Its start.
    pub from: u64,
    /// When the machines run again at the latest.
    pub until: u64,
}

/// Why a buyer does not wait out a window, and treats its outage like any other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Objection {
    /// It is longer than [`MAX_WINDOW_SECONDS`].
    #[error("the window is longer than a day")]
    TooLong,
    /// It comes sooner than [`Window::notice_needed`].
    #[error(
        "the notice is too short: a window needs an hour's notice, and a day's if it is longer than an hour"
    )]
    ShortNotice,
    /// It comes sooner than [`MIN_WINDOW_INTERVAL_SECONDS`] after another.
    #[error("the previous window began less than 14 days before it")]
    TooOften,
}

impl Window {
    /// The time between the two.
    #[must_use]
    pub const fn new(from: u64, until: u64) -> Self {
        Self { from, until }
    }

    /// Its length.
    #[must_use]
    pub const fn seconds(self) -> u64 {
        self.until.saturating_sub(self.from)
    }

    /// Whether a moment lies in it.
    #[must_use]
    pub const fn contains(self, moment: u64) -> bool {
        self.from <= moment && moment < self.until
    }

    /// When its host drains.
    #[must_use]
    pub const fn drains_at(self) -> u64 {
        self.from.saturating_sub(DRAIN_AHEAD_SECONDS)
    }

    /// How many seconds ahead it must be announced. A long one costs enough that a person should have time to decide.
    #[must_use]
    pub const fn notice_needed(self) -> u64 {
        if self.seconds() > MAX_MAINTENANCE_SECONDS { DAY } else { HOUR }
    }

    /// Why buyers do not wait it out, if it was announced at `announced_at` and the window before it began at `previous`.
    #[must_use]
    pub fn objection(self, announced_at: u64, previous: Option<u64>) -> Option<Objection> {
        if self.seconds() > MAX_WINDOW_SECONDS {
            Some(Objection::TooLong)
        } else if self.from.saturating_sub(announced_at) < self.notice_needed() {
            Some(Objection::ShortNotice)
        } else if previous.is_some_and(|at| self.from.saturating_sub(at) < MIN_WINDOW_INTERVAL_SECONDS) {
            Some(Objection::TooOften)
        } else {
            None
        }
    }

    /// The time in which a lease can end without losing its disk before the window is over: the window and the day before it.
    #[must_use]
    pub const fn disk_hold(self) -> Self {
        Self::new(self.from.saturating_sub(DAY), self.until)
    }

    /// From when the disk retention of a lease counts that has ended at `ended_at`. So a buyer can close its lease instead of
    /// paying for the window, and revive it afterwards.
    #[must_use]
    pub const fn retention_from(self, ended_at: u64) -> u64 {
        if self.disk_hold().contains(ended_at) { self.until } else { ended_at }
    }
}

/// A provider's statement of its next window. It replaces every earlier one for the lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct WindowNotice {
    /// The lease.
    pub lease: B256,
    /// `None` cancels.
    pub window: Option<Window>,
    /// When the provider scheduled it, Unix seconds of chain time. A buyer believes that only as far as it was away itself.
    pub announced_at: u64,
    /// The start of the provider's last window that took place. A buyer that was away learns so whether one was cancelled.
    pub previous: Option<u64>,
    /// By the provider's node, ed25519 (RFC 8032), over [`WindowNotice::signed`].
    pub signature: B512,
}

impl WindowNotice {
    /// A notice that is not signed yet.
    #[must_use]
    pub fn new(lease: B256, window: Option<Window>, announced_at: u64, previous: Option<u64>) -> Self {
        Self { lease, window, announced_at, previous, signature: B512::ZERO }
    }

    /// The bytes that the provider's node signs. A missing time is 0.
    #[must_use]
    pub fn signed(&self) -> Vec<u8> {
        let Window { from, until } = self.window.unwrap_or(Window::new(0, 0));
        let times = [from, until, self.announced_at, self.previous.unwrap_or(0)].map(u64::to_be_bytes);
        [WINDOW_DOMAIN, self.lease.as_slice(), times.as_flattened()].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 100 * DAY;

    #[test]
    fn a_window_is_waited_out_only_within_its_bounds() {
        for (length, notice, since_previous, objection) in [
            (HOUR, HOUR, None, None),
            (HOUR, HOUR - 1, None, Some(Objection::ShortNotice)),
            (HOUR + 1, DAY - 1, None, Some(Objection::ShortNotice)),
            (DAY, DAY, Some(14 * DAY), None),
            (DAY + 1, 20 * DAY, None, Some(Objection::TooLong)),
            (60, DAY, Some(14 * DAY - 1), Some(Objection::TooOften)),
        ] {
            let previous = since_previous.map(|seconds: u64| START - seconds);
            let found = Window::new(START, START + length).objection(START - notice, previous);
            assert_eq!(found, objection, "{length} s after a notice of {notice} s");
        }
        assert_eq!(Window::new(START, START + 60).objection(u64::MAX, None), Some(Objection::ShortNotice));
    }

    #[test]
    fn the_disk_of_a_lease_that_ends_shortly_before_or_in_a_window_outlasts_it() {
        let window = Window::new(START, START + HOUR);
        for ended_at in [START - DAY, START - 1, START + HOUR - 1] {
            assert_eq!(window.retention_from(ended_at), START + HOUR);
        }
        for ended_at in [START - DAY - 1, START + 2 * HOUR] {
            assert_eq!(window.retention_from(ended_at), ended_at);
        }
    }

    #[test]
    fn the_signature_of_a_window_covers_every_field() {
        let notice = WindowNotice::new(B256::ZERO, Some(Window::new(5, 6)), 4, Some(1));
        for other in [
            WindowNotice { lease: B256::repeat_byte(1), ..notice },
            WindowNotice { window: None, ..notice },
            WindowNotice { window: Some(Window::new(4, 6)), ..notice },
            WindowNotice { window: Some(Window::new(5, 7)), ..notice },
            WindowNotice { announced_at: 3, ..notice },
            WindowNotice { previous: None, ..notice },
        ] {
            assert_ne!(other.signed(), notice.signed());
        }
    }
}
