//! Infers a feed's heartbeat, the longest time that it leaves between two updates, from its recent rounds.
//!
//! A feed also updates when the price moves, so many gaps are shorter than the heartbeat. An outage makes one longer.

use std::{collections::BTreeMap, time::Duration};

/// Rounds that are remembered.
const KEPT_ROUNDS: usize = 256;
const HOUR: u64 = 3_600;
/// The heartbeat of most slow feeds, seconds.
const DAY: u64 = 24 * HOUR;
/// The bounds of a measured age, seconds.
const MIN_AGE: u64 = 600;
const MAX_AGE: u64 = 7 * DAY + HOUR;
/// The age that is allowed at least while the rounds show no regular heartbeat, seconds.
const UNKNOWN_AGE: u64 = 2 * HOUR;
/// So many gaps can show that a heartbeat is regular.
const REGULAR_AFTER: usize = 4;

/// When a feed's recent rounds were published.
#[derive(Debug, Clone, Default)]
pub struct FeedHistory {
    /// Unix seconds by round id.
    updates: BTreeMap<u128, u64>,
}

impl FeedHistory {
    /// The age above which an answer is stale: two heartbeats, or one and an hour if that is less.
    #[must_use]
    pub fn max_age(&self) -> Duration {
        let gap = |(id, at): (&u128, &u64)| Some(self.updated_at(id.checked_add(1)?)?.saturating_sub(*at));
        let mut gaps: Vec<u64> = self.updates.iter().filter_map(gap).collect();
        gaps.sort_unstable();
        let heartbeat = match gaps[..] {
            [] => 0,
            [only] => only,
            [.., longest] if (DAY - HOUR..=DAY + HOUR).contains(&longest) => longest,
            // The longest may be an outage.
            [.., second, _] => second,
        };
        let on_time = gaps.iter().filter(|gap| gap.abs_diff(heartbeat) <= heartbeat / 10).count();
        let is_regular = gaps.len() >= REGULAR_AFTER && on_time * 4 >= gaps.len() * 3;
        let repeats = gaps.iter().filter(|gap| gap.abs_diff(heartbeat) <= heartbeat / 100).count() >= 2;
        let least = if is_regular {
            MIN_AGE
        } else if repeats || gaps.len() < REGULAR_AFTER {
            UNKNOWN_AGE
        } else {
            // Every round may have followed a move of the price, and the heartbeat may be a day.
            DAY + HOUR
        };
        Duration::from_secs(heartbeat.saturating_add(heartbeat.min(HOUR)).clamp(least, MAX_AGE))
    }

    pub(super) fn updated_at(&self, round: u128) -> Option<u64> {
        self.updates.get(&round).copied()
    }

    pub(super) fn note(&mut self, round: u128, updated_at: u64) {
        self.updates.insert(round, updated_at);
        if self.updates.len() > KEPT_ROUNDS {
            self.updates.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn max_age(gaps: &[u64]) -> u64 {
        let mut history = FeedHistory::default();
        let mut at = 1_000;
        history.note(1, at);
        for (round, gap) in (2..).zip(gaps) {
            at += gap;
            history.note(round, at);
        }
        history.max_age().as_secs()
    }

    #[test]
    fn the_allowed_age_follows_a_regular_heartbeat() {
        for (heartbeat, age) in
            [(30, 600), (1_200, 2_400), (HOUR, 2 * HOUR), (DAY, 25 * HOUR), (30 * DAY, MAX_AGE)]
        {
            assert_eq!(max_age(&[heartbeat; 8]), age, "{heartbeat}");
        }
    }

    #[test]
    fn updates_for_a_moving_price_do_not_shorten_it() {
        assert_eq!(max_age(&[600, DAY + 24, 90, 7_000, 300]), 25 * HOUR + 24);
        assert_eq!(max_age(&[60, 200, 90, 400, 30]), 25 * HOUR, "no round has waited for the heartbeat");
        assert_eq!(max_age(&[60, HOUR, 90, HOUR + 12, 30]), 2 * HOUR);
    }

    #[test]
    fn one_outage_does_not_lengthen_it() {
        assert_eq!(max_age(&[HOUR, HOUR, 3 * DAY, HOUR, HOUR]), 2 * HOUR);
    }

    #[test]
    fn a_young_feed_gets_two_hours_or_its_only_gap() {
        assert_eq!([&[][..], &[60], &[DAY]].map(max_age), [2 * HOUR, 2 * HOUR, 25 * HOUR]);
    }

    #[test]
    fn rounds_of_two_aggregators_have_no_gap_between_them() {
        let mut history = FeedHistory::default();
        history.note((1 << 64) + 9, 1_000);
        history.note((2 << 64) + 1, 1_000 + DAY);
        assert_eq!(history.max_age().as_secs(), 2 * HOUR);
    }
}
