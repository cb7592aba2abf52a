//! The maintenance that a provider has announced for a machine, as its buyer records it.

use serde::{Deserialize, Serialize};
use sublet_market::maintenance::{Objection, Window, WindowNotice};

/// A buyer waits out one maintenance of a machine in this time, seconds.
const ONCE_IN: u64 = 86_400;

/// Times are Unix seconds of chain time; 0 for never.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Maintenance {
    /// The end of the newest notice that counts at once.
    pub until: u64,
    /// When the machine was first seen down under a notice.
    pub used_at: u64,
    /// The newest window that was announced and not cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Window>,
    /// Why that one is not waited out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objection: Option<Objection>,
    /// The last window that took place and was waited out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waited_out: Option<Window>,
}

impl Maintenance {
    /// The announced window, until it is over.
    pub fn window_ahead(&self, now: u64) -> Option<Window> {
        self.window.filter(|window| now < window.until)
    }

    /// The windows in which the machine need not run.
    fn excused(&self) -> impl Iterator<Item = Window> {
        self.window.filter(|_| self.objection.is_none()).into_iter().chain(self.waited_out)
    }

    /// The end of the newest notice, or of the window that has begun by `now`.
    pub fn ends(&self, now: u64) -> u64 {
        self.excused()
            .filter(|window| window.from <= now)
            .map(|window| window.until)
            .fold(self.until, u64::max)
    }

    /// Whether a notice or a window covers this moment.
    pub fn covers(&self, now: u64) -> bool {
        now < self.ends(now)
    }

    /// Whether some time between the two lies in a window, or the machine was down in it under the newest notice.
    pub fn touches(&self, from: u64, until: u64) -> bool {
        (self.used_at > 0 && self.used_at < until && from < self.until)
            || self.excused().any(|window| window.from < until && from < window.until)
    }

    /// Takes a provider's statement of its next window, and returns why that is not waited out. The window cannot have been
    /// announced before `not_before`, whatever the provider says.
    pub fn plan(&mut self, notice: &WindowNotice, not_before: u64, now: u64) -> Option<Objection> {
        if notice.window == self.window {
            return self.objection;
        }
        if let Some(old) = self.window.filter(|old| old.from <= now) {
            if let Some(new) = notice.window.filter(|new| new.from == old.from) {
                // One that has begun can only end early.
                self.window = Some(Window::new(old.from, old.until.min(new.until)));
                if self.waited_out == Some(old) {
                    self.waited_out = self.window;
                }
                return if new.until > old.until { Some(Objection::TooLong) } else { self.objection };
            }
            // A provider that denies a window loses its excuse for that time.
            if self.objection.is_none() && notice.previous == Some(old.from) {
                self.waited_out = Some(old);
            }
        }
        // Nothing is excused afterwards.
        self.window = notice.window.filter(|window| now.max(window.from) < window.until);
        let previous = self.waited_out.map(|window| window.from);
        self.objection =
            self.window.and_then(|it| it.objection(notice.announced_at.max(not_before), previous));
        self.objection
    }

    /// Takes a notice that ends at `until`, but at most `allowed` seconds from now. Refuses it, by returning false, once the
    /// machine has been down under a notice today: further notices would prolong an outage without end.
    pub fn announce(&mut self, until: u64, allowed: u64, now: u64) -> bool {
        let is_unused = self.used_at == 0 || now >= self.used_at.saturating_add(ONCE_IN);
        if is_unused {
            *self = Self { until: until.min(now.saturating_add(allowed)), used_at: 0, ..*self };
        }
        is_unused
    }

    /// Notes that the machine is down.
    pub fn note_down(&mut self, now: u64) {
        if now < self.until && self.used_at == 0 {
            self.used_at = now;
        }
        if self.objection.is_none() && self.window.is_some_and(|window| window.contains(now)) {
            self.waited_out = self.window;
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    const HOUR: u64 = 3_600;
    const DAY: u64 = 24 * HOUR;
    /// Four hours on the tenth day.
    const FIRST: Window = Window::new(10 * DAY, 10 * DAY + 4 * HOUR);

    fn notice(window: Option<Window>, announced_at: u64, previous: Option<u64>) -> WindowNotice {
        WindowNotice::new(B256::ZERO, window, announced_at, previous)
    }

    fn planned() -> Maintenance {
        let mut maintenance = Maintenance::default();
        assert_eq!(maintenance.plan(&notice(Some(FIRST), DAY, None), DAY, DAY), None);
        maintenance
    }

    #[test]
    fn a_window_excuses_its_own_time_and_no_other() {
        let maintenance = planned();
        let covered =
            [FIRST.from - 1, FIRST.from, FIRST.until - 1, FIRST.until].map(|at| maintenance.covers(at));
        assert_eq!(covered, [false, true, true, false]);
        assert_eq!(maintenance.ends(FIRST.from - 1), 0, "validators are told nothing ahead");
        assert!(maintenance.touches(FIRST.from - 300, FIRST.from + 300));
        assert!(!maintenance.touches(FIRST.from - 600, FIRST.from));
        assert!(!maintenance.touches(FIRST.until, FIRST.until + 600));
    }

    #[test]
    fn a_late_notice_is_believed_only_by_a_buyer_that_was_away() {
        let now = FIRST.from - HOUR;
        let backdated = notice(Some(FIRST), DAY, None);
        let mut present = Maintenance::default();
        assert_eq!(present.plan(&backdated, now - 600, now), Some(Objection::ShortNotice));
        assert_eq!(
            present.plan(&backdated, 0, now),
            Some(Objection::ShortNotice),
            "repeating it changes nothing"
        );
        assert!(!present.covers(FIRST.from) && !present.touches(FIRST.from, FIRST.until));
        assert_eq!(present.window_ahead(now), Some(FIRST), "its workloads move all the same");
        let mut away = Maintenance::default();
        assert_eq!(away.plan(&backdated, now - 2 * DAY, now), None);
        assert_eq!(away.plan(&backdated, now, now + 600), None);
        let mut too_late = Maintenance::default();
        too_late.plan(&backdated, 0, FIRST.until);
        assert!(!too_late.touches(FIRST.from, FIRST.until));
    }

    #[test]
    fn a_window_that_has_begun_can_end_early_and_cannot_be_prolonged() {
        let mut maintenance = planned();
        let now = FIRST.from + HOUR;
        maintenance.note_down(now);
        let ending = |until| notice(Some(Window::new(FIRST.from, until)), DAY, None);
        assert_eq!(maintenance.plan(&ending(FIRST.until + 1), 0, now), Some(Objection::TooLong));
        assert!(maintenance.covers(FIRST.until - 1) && !maintenance.covers(FIRST.until));
        assert_eq!(maintenance.plan(&ending(now + 300), 0, now), None);
        assert!(maintenance.covers(now + 299) && !maintenance.covers(now + 300));
    }

    #[test]
    fn a_window_that_took_place_bars_the_next_for_two_weeks_and_a_cancelled_one_does_not() {
        let now = 11 * DAY;
        let on_day = |day: u64| Some(Window::new(day * DAY, day * DAY + HOUR));
        for (was_seen_down, previous, took_place) in
            [(true, None, true), (false, Some(FIRST.from), true), (false, None, false)]
        {
            let mut maintenance = planned();
            if was_seen_down {
                maintenance.note_down(FIRST.from);
            }
            let objection = maintenance.plan(&notice(on_day(23), now, previous), now, now);
            assert_eq!(objection, took_place.then_some(Objection::TooOften));
            assert_eq!(maintenance.touches(FIRST.from, FIRST.until), took_place);
            assert_eq!(maintenance.plan(&notice(on_day(24), now, previous), now, now), None);
        }
        let mut cancelled = planned();
        cancelled.plan(&notice(None, 2 * DAY, None), 0, 2 * DAY);
        assert_eq!(cancelled, Maintenance::default());
    }

    #[test]
    fn notices_are_renewed_until_the_machine_is_down_and_then_once_a_day() {
        let mut maintenance = Maintenance::default();
        maintenance.note_down(900);
        assert!(maintenance.announce(u64::MAX, 600, 1_000));
        assert!(maintenance.covers(1_599) && !maintenance.covers(1_600), "no longer than the offer states");
        assert!(maintenance.announce(2_000, 600, 1_400) && maintenance.covers(1_999));
        assert!(!maintenance.touches(1_200, 1_800), "announced, and not used");
        maintenance.note_down(1_500);
        assert!(maintenance.touches(1_200, 1_800) && !maintenance.touches(2_000, 2_600));
        assert!(!maintenance.announce(2_500, 600, 1_900) && !maintenance.covers(2_000));
        assert!(maintenance.announce(u64::MAX, 600, 1_500 + ONCE_IN));
    }
}
