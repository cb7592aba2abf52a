//! A daily budget: what leases may cost at most on any day (UTC), promised ones included.
//!
//! A lease costs its rate for each second, whenever it was paid for. So a month that is paid in advance counts day by day,
//! and one dear hour counts on its day. A bid does not say when its machine will start: each day counts as much of it as
//! could fall on that day.

use serde::{Deserialize, Serialize};

use crate::{
    amount::{format_about, format_amount},
    text_number,
};

/// Seconds of a day.
const DAY: u64 = 86_400;

/// The most that leases may cost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Budget {
    /// Base units on one day.
    #[serde(with = "text_number")]
    pub per_day: u128,
}

/// Time that is paid for, or will be, at a rate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spending {
    /// Base units per second.
    pub rate: u64,
    /// When it begins at the earliest, Unix seconds of chain time.
    pub from: u64,
    /// When it ends at the latest.
    pub until: u64,
    /// How many seconds between the two are paid for.
    pub seconds: u64,
}

impl Spending {
    /// From one moment to another.
    #[must_use]
    pub fn between(rate: u64, from: u64, until: u64) -> Self {
        Self { rate, from, until, seconds: until.saturating_sub(from) }
    }

    /// What of it can fall on the day that begins at `day`, base units.
    fn on(&self, day: u64) -> u128 {
        let end = day.saturating_add(DAY).min(self.until);
        let seconds = end.saturating_sub(self.from.max(day)).min(self.seconds);
        u128::from(self.rate).saturating_mul(seconds.into())
    }
}

/// A day on which more would be spent than may be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "this costs up to {} on one day, beside {} for other leases and bids, and the budget is {} a day: pay less, or for less \
     time, end something, or raise it with `sublet budget set`",
    format_about(*.new), format_about(*.others), format_amount(*.budget)
)]
pub struct OverBudget {
    /// When the day begins, Unix seconds.
    pub day: u64,
    /// What is wanted, on that day.
    pub new: u128,
    /// What others cost.
    pub others: u128,
    /// What may be spent.
    pub budget: u128,
}

impl Budget {
    /// Whether `new` can be paid for beside all `others`.
    ///
    /// # Errors
    /// The first day on which it cannot.
    pub fn check(&self, others: &[Spending], new: &Spending) -> Result<(), OverBudget> {
        let mut day = new.from.saturating_sub(new.from.checked_rem(DAY).unwrap_or(0));
        while day < new.until {
            let (wanted, others) = (new.on(day), self.spent_on(others, day));
            if wanted > 0 && wanted.saturating_add(others) > self.per_day {
                return Err(OverBudget { day, new: wanted, others, budget: self.per_day });
            }
            day = day.saturating_add(DAY);
        }
        Ok(())
    }

    /// What all cost on the day of `moment`.
    #[must_use]
    pub fn spent_on(&self, all: &[Spending], moment: u64) -> u128 {
        let day = moment.saturating_sub(moment.checked_rem(DAY).unwrap_or(0));
        all.iter().fold(0, |sum, spending| sum.saturating_add(spending.on(day)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const HOUR: u64 = 3_600;
    const TODAY: u64 = 20_000 * DAY;

    #[test]
    fn a_month_in_advance_counts_day_by_day_and_a_dear_hour_on_its_day() {
        let budget = Budget { per_day: 1_000 * u128::from(DAY) };
        let month = Spending::between(900, TODAY + HOUR, TODAY + 30 * DAY);
        budget.check(&[], &month).unwrap();
        let hour = |rate| Spending::between(rate, TODAY + 2 * HOUR, TODAY + 3 * HOUR);
        budget.check(&[month], &hour(2_400)).unwrap();
        let over = budget.check(&[month], &hour(3_500)).unwrap_err();
        assert_eq!((over.day, over.new), (TODAY, 3_500 * u128::from(HOUR)));
        assert!(over.to_string().contains("sublet budget set"), "{over}");
        budget.check(&[hour(24_000)], &Spending::between(900, TODAY + DAY, TODAY + 2 * DAY)).unwrap();
    }

    proptest! {
        /// Whenever the machines of checked bids start, no day costs more than the budget.
        #[test]
        fn no_day_costs_more_than_the_budget(
            wishes in prop::collection::vec((1..5_000_u64, 0..3 * DAY, 0..2 * HOUR, 300..2 * DAY, 0..=100_u64), 1..20),
        ) {
            let budget = Budget { per_day: 1_000 * u128::from(DAY) };
            let (mut taken, mut started) = (Vec::new(), Vec::new());
            for (rate, from, slack, seconds, late) in wishes {
                let (from, until) = (TODAY + from, TODAY + from + slack + seconds);
                let wish = Spending { rate, from, until, seconds };
                if budget.check(&taken, &wish).is_ok() {
                    taken.push(wish);
                    let begins = from + slack * late / 100;
                    started.push(Spending::between(rate, begins, begins + seconds));
                }
            }
            for day in 0..8 {
                prop_assert!(budget.spent_on(&started, TODAY + day * DAY) <= budget.per_day);
            }
        }
    }
}
