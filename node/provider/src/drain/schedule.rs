//! The maintenance window that this host's operator has scheduled. Times are Unix seconds of chain time.

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_market::{
    amount::format_duration,
    maintenance::{MIN_WINDOW_INTERVAL_SECONDS, Objection, Window, WindowNotice},
};
use sublet_store::{Store, StoreError};

/// The store's key.
const SCHEDULE: &str = "maintenance_schedule";
/// How far ahead a window can begin, and how long one can be that is forced. Until it is over no longer lease is sold. Seconds.
const HORIZON: u64 = 30 * 86_400;
/// The shortest window, seconds.
const MIN_LENGTH: u64 = 60;
/// A window that is ended early leaves its machines so many seconds to boot.
const BOOT: u64 = 300;
/// How many earlier windows can still hold disks.
const MAX_HOLDS: usize = 16;

/// Why a window cannot be scheduled or ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ScheduleError {
    #[error("a window is scheduled already: run `sublet provider maintenance cancel` first")]
    Pending,
    #[error("no maintenance is scheduled: see `sublet provider maintenance schedule --help`")]
    Missing,
    #[error(
        "a window begins within the next 30 days: give such a time, or use `sublet provider drain` for now"
    )]
    Start,
    #[error("a window lasts from a minute to 30 days: give a duration like 4h")]
    Length,
    #[error(
        "buyers would not wait for their machines, because {0}; change that, or pass --force and risk their rejects"
    )]
    Objection(Objection),
    #[error(
        "buyers would not wait for their machines, because {}; begin it {} later, or pass --force and risk their rejects",
        .objection, format_duration(*.by)
    )]
    TooEarly { objection: Objection, by: u64 },
    #[error(
        "the reservations of series {series} have hours in that window, and their holders must be served: choose another \
         time, withdraw unsold hours with `sublet reserve retire {series}`, or pass --force and risk its bond"
    )]
    Reserved { series: u32 },
    #[error("those hours reach into this host's maintenance window: choose others, or cancel the window")]
    InWindow,
    #[error(
        "this host is drained for its maintenance window: `sublet provider maintenance cancel` ends that"
    )]
    Draining,
}

/// The newest window, and what earlier ones have left.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// `None` once it is cancelled.
    window: Option<Window>,
    announced_at: u64,
    /// The start of the last window before it that took place.
    previous: Option<u64>,
    /// The host sells again, and only its machines' boot is still excused.
    is_finished: bool,
    /// Until when a buyer may expect a window, so that changes are delivered.
    deliver_until: u64,
    /// Windows as they were announced: buyers may have closed leases, and count on their disks.
    holds: Vec<Window>,
}

impl Schedule {
    /// What the store has.
    pub fn read(store: &Store) -> Result<Self, StoreError> {
        Ok(store.meta(SCHEDULE)?.unwrap_or_default())
    }

    pub(super) fn write(&self, store: &Store) -> Result<(), StoreError> {
        store.put_meta(SCHEDULE, self)
    }

    /// The window that is to come, or under way.
    #[must_use]
    pub fn pending(&self, now: u64) -> Option<Window> {
        self.window.filter(|window| now < window.until && !self.is_finished)
    }

    /// When it was scheduled.
    #[must_use]
    pub const fn announced_at(&self) -> u64 {
        self.announced_at
    }

    /// Why buyers do not wait it out, if it was forced.
    #[must_use]
    pub fn objection(&self) -> Option<Objection> {
        self.window?.objection(self.announced_at, self.previous)
    }

    /// The start of the last window that has begun.
    fn last_start(&self, now: u64) -> Option<u64> {
        self.window.map(|window| window.from).filter(|from| *from <= now).or(self.previous)
    }

    /// Before this time no further window can begin that buyers wait out; `None` if that has passed.
    #[must_use]
    pub fn next_from(&self, now: u64) -> Option<u64> {
        self.last_start(now).map(|at| at.saturating_add(MIN_WINDOW_INTERVAL_SECONDS)).filter(|at| *at > now)
    }

    pub(super) fn is_draining(&self, now: u64) -> bool {
        self.pending(now).is_some_and(|window| now >= window.drains_at())
    }

    /// What a lease's buyer is to know, while there is something.
    pub(super) fn notice(&self, lease: B256, now: u64) -> Option<WindowNotice> {
        (now < self.deliver_until)
            .then(|| WindowNotice::new(lease, self.window, self.announced_at, self.previous))
    }

    /// From when the disk retention of a lease counts that has ended at `ended_at`.
    pub(crate) fn retention_from(&self, ended_at: u64) -> u64 {
        self.holds.iter().map(|window| window.retention_from(ended_at)).fold(ended_at, u64::max)
    }

    /// With `force`, also a window that buyers do not wait out.
    pub(super) fn add(&mut self, window: Window, force: bool, now: u64) -> Result<(), ScheduleError> {
        if self.pending(now).is_some() {
            return Err(ScheduleError::Pending);
        } else if !(now..=now.saturating_add(HORIZON)).contains(&window.from) {
            return Err(ScheduleError::Start);
        } else if !(MIN_LENGTH..=HORIZON).contains(&window.seconds()) {
            return Err(ScheduleError::Length);
        }
        let previous = self.last_start(now);
        match window.objection(now, previous).filter(|_| !force) {
            None => {}
            Some(objection @ Objection::TooLong) => return Err(ScheduleError::Objection(objection)),
            Some(objection) => {
                let earliest = (now + window.notice_needed()).max(self.next_from(now).unwrap_or(0));
                let by = earliest.saturating_sub(window.from).next_multiple_of(60);
                return Err(ScheduleError::TooEarly { objection, by });
            }
        }
        self.holds.push(window);
        self.holds.drain(..self.holds.len().saturating_sub(MAX_HOLDS));
        self.window = Some(window);
        self.announced_at = now;
        self.previous = previous;
        self.is_finished = false;
        self.deliver_until = self.deliver_until.max(window.until);
        Ok(())
    }

    /// Withdraws the window, or ends it early if it has begun.
    pub(super) fn cancel(&mut self, now: u64) -> Result<(), ScheduleError> {
        let window = self.pending(now).ok_or(ScheduleError::Missing)?;
        self.is_finished = true;
        self.window = (window.from <= now).then(|| Window::new(window.from, window.until.min(now + BOOT)));
        if now < window.disk_hold().from {
            self.holds.pop();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600;
    const DAY: u64 = 24 * HOUR;
    const NOW: u64 = 100 * DAY;
    const WINDOW: Window = Window::new(NOW + 3 * DAY, NOW + 3 * DAY + 4 * HOUR);

    fn scheduled() -> Schedule {
        let mut schedule = Schedule::default();
        schedule.add(WINDOW, false, NOW).unwrap();
        schedule
    }

    #[test]
    fn a_window_that_buyers_would_not_wait_out_needs_force_and_a_senseless_one_is_refused() {
        let add =
            |from, seconds, force| Schedule::default().add(Window::new(from, from + seconds), force, NOW);
        let short = ScheduleError::TooEarly { objection: Objection::ShortNotice, by: 22 * HOUR };
        assert!(short.to_string().contains("begin it 22h later"), "{short}");
        assert_eq!(add(NOW + 2 * HOUR, 2 * HOUR, false), Err(short));
        assert_eq!(add(NOW + DAY, 2 * DAY, false), Err(ScheduleError::Objection(Objection::TooLong)));
        assert_eq!(add(NOW, 2 * DAY, true), Ok(()));
        assert_eq!(add(NOW - 1, HOUR, true), Err(ScheduleError::Start));
        assert_eq!(add(NOW + 31 * DAY, HOUR, true), Err(ScheduleError::Start));
        assert_eq!(add(NOW + DAY, 0, true), Err(ScheduleError::Length));
        assert_eq!(scheduled().add(WINDOW, true, NOW), Err(ScheduleError::Pending));
    }

    #[test]
    fn the_host_drains_an_hour_ahead_and_sells_again_at_the_end() {
        let times = [WINDOW.from - HOUR - 1, WINDOW.from - HOUR, WINDOW.until - 1, WINDOW.until];
        assert_eq!(times.map(|now| scheduled().is_draining(now)), [false, true, true, false]);
    }

    #[test]
    fn a_cancellation_is_delivered_until_the_window_would_have_ended_and_bars_no_other() {
        let mut schedule = scheduled();
        schedule.cancel(NOW + HOUR).unwrap();
        assert_eq!(schedule.notice(B256::ZERO, WINDOW.until - 1).unwrap().window, None);
        assert_eq!(schedule.notice(B256::ZERO, WINDOW.until), None);
        assert_eq!(schedule.retention_from(WINDOW.from), WINDOW.from);
        assert_eq!(schedule.cancel(NOW + HOUR), Err(ScheduleError::Missing));
        assert_eq!(schedule.add(WINDOW, false, NOW + HOUR), Ok(()));
    }

    #[test]
    fn a_window_that_ends_early_still_counts_and_keeps_the_disks_that_it_promised() {
        let mut schedule = scheduled();
        let now = WINDOW.from + HOUR;
        schedule.cancel(now).unwrap();
        assert!(!schedule.is_draining(now));
        assert_eq!(
            schedule.notice(B256::ZERO, now).unwrap().window,
            Some(Window::new(WINDOW.from, now + BOOT))
        );
        assert_eq!(schedule.retention_from(WINDOW.from - HOUR), WINDOW.until);
        let next = |day: u64| Window::new(WINDOW.from + day * DAY, WINDOW.until + day * DAY);
        let too_often = ScheduleError::TooEarly { objection: Objection::TooOften, by: DAY };
        assert_eq!(schedule.add(next(13), false, now), Err(too_often));
        schedule.add(next(14), false, now).unwrap();
        assert_eq!(schedule.notice(B256::ZERO, now).unwrap().previous, Some(WINDOW.from));
    }
}
