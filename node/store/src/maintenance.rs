//! The maintenance that a provider has announced for a machine, as its buyer records it.

use serde::{Deserialize, Serialize};

/// A buyer waits out one maintenance of a machine in this time, seconds.
const ONCE_IN: u64 = 86_400;

/// Times are Unix seconds of chain time; 0 for never.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Maintenance {
    /// The end of the newest notice.
    pub until: u64,
    /// When the machine was first seen down under a notice.
    pub used_at: u64,
}

impl Maintenance {
    /// Whether a notice covers this moment.
    pub fn covers(&self, now: u64) -> bool {
        now < self.until
    }

    /// Whether the machine was down under the newest notice at some time between the two.
    pub fn touches(&self, from: u64, until: u64) -> bool {
        self.used_at > 0 && self.used_at < until && from < self.until
    }

    /// Takes a notice that ends at `until`, but at most `allowed` seconds from now. Refuses it, by returning false, once the
    /// machine has been down under a notice today: further notices would prolong an outage without end.
    pub fn announce(&mut self, until: u64, allowed: u64, now: u64) -> bool {
        let is_unused = self.used_at == 0 || now >= self.used_at.saturating_add(ONCE_IN);
        if is_unused {
            *self = Self { until: until.min(now.saturating_add(allowed)), used_at: 0 };
        }
        is_unused
    }

    /// Notes that the machine is down.
    pub fn note_down(&mut self, now: u64) {
        if self.covers(now) && self.used_at == 0 {
            self.used_at = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
