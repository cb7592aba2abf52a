//! How much money is promised, and whether there may be more: counted before it is promised, so that no budget is ever
//! exceeded.
//!
//! What a lease may cost is known from the start: its rate for as long as it is funded, and what it costs to reject its
//! machine. On which days, is known as far as its beginning is.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sublet_market::{amount::format_about, text_number};

/// Seconds of a day.
pub const DAY: u64 = 86_400;

/// The most that a lease costs, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promised {
    /// Base units a second.
    #[serde(with = "text_number")]
    pub rate: u64,
    /// The first second in which it may begin, Unix time.
    pub earliest: u64,
    /// The last one.
    pub latest: u64,
    /// For so long it is paid, seconds.
    pub seconds: u64,
    /// What it may cost besides, at any moment, base units.
    #[serde(with = "text_number")]
    pub extra: u128,
}

impl Promised {
    /// All that it may cost, base units.
    #[must_use]
    pub fn total(&self) -> u128 {
        u128::from(self.rate).saturating_mul(u128::from(self.seconds)).saturating_add(self.extra)
    }

    /// The days on which it may cost something, counted from 1970.
    fn days(&self) -> std::ops::RangeInclusive<u64> {
        let last = self.latest.saturating_add(self.seconds).saturating_sub(1).max(self.earliest);
        self.earliest / DAY..=last / DAY
    }

    /// The most that it costs on a day.
    fn on(&self, day: u64) -> u128 {
        let begin = day.saturating_mul(DAY);
        let until = self.latest.saturating_add(self.seconds).min(begin.saturating_add(DAY));
        let seconds = until.saturating_sub(self.earliest.max(begin)).min(self.seconds);
        let extra = if self.days().contains(&day) { self.extra } else { 0 };
        u128::from(self.rate).saturating_mul(u128::from(seconds)).saturating_add(extra)
    }
}

/// All that is promised and spent, base units.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Spending {
    total: u128,
    days: BTreeMap<u64, u128>,
}

impl Spending {
    /// Counts one more lease.
    pub fn add(&mut self, promised: &Promised) {
        self.total = self.total.saturating_add(promised.total());
        for day in promised.days() {
            let sum = self.days.entry(day).or_default();
            *sum = sum.saturating_add(promised.on(day));
        }
    }

    /// From the first machine on.
    #[must_use]
    pub fn total(&self) -> u128 {
        self.total
    }

    /// On the day of a moment, Unix time.
    #[must_use]
    pub fn on_day_of(&self, now: u64) -> u128 {
        self.days.get(&(now / DAY)).copied().unwrap_or_default()
    }
}

/// Why nothing more may be promised.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {}", self.shortfall(), self.remedy())]
pub enum OverBudget {
    /// The whole is used up.
    Total {
        /// Base units.
        needed: u128,
        /// Base units.
        budget: u128,
        /// Base units.
        left: u128,
    },
    /// A day is.
    Day {
        /// Base units.
        needed: u128,
        /// Base units.
        budget: u128,
        /// Base units.
        left: u128,
    },
}

impl OverBudget {
    /// What is needed and what is left, in words.
    #[must_use]
    pub fn shortfall(&self) -> String {
        let (Self::Total { needed, budget, left } | Self::Day { needed, budget, left }) = *self;
        let [needed, budget, left] = [needed, budget, left].map(format_about);
        match self {
            Self::Total { .. } => {
                format!("this needs up to {needed}, and of the total budget of {budget} there is {left} left")
            }
            Self::Day { .. } => {
                format!("this needs up to {needed} on a day whose budget of {budget} has {left} left")
            }
        }
    }

    /// What the author of a deployment file can do.
    #[must_use]
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Total { .. } => "raise `total` in the deployment's budget",
            Self::Day { .. } => {
                "it goes on the next day (UTC), or raise `per_day` in the deployment's budget"
            }
        }
    }
}

impl Budget {
    /// Whether one more lease may be promised beside all that is.
    ///
    /// # Errors
    /// Which limit it would break.
    pub fn check(&self, spent: &Spending, new: &Promised) -> Result<(), OverBudget> {
        if let Some(budget) = self.total {
            let (needed, left) = (new.total(), budget.saturating_sub(spent.total));
            if needed > left {
                return Err(OverBudget::Total { needed, budget, left });
            }
        }
        if let Some(budget) = self.per_day {
            for day in new.days() {
                let sum = spent.days.get(&day).copied().unwrap_or_default();
                let (needed, left) = (new.on(day), budget.saturating_sub(sum));
                if needed > left {
                    return Err(OverBudget::Day { needed, budget, left });
                }
            }
        }
        Ok(())
    }

    /// The longest time that may be promised, at most that of `new` and at least `least` seconds.
    ///
    /// # Errors
    /// Why not even that.
    pub fn affordable(&self, spent: &Spending, new: &Promised, least: u64) -> Result<u64, OverBudget> {
        let first = self.check(spent, new);
        let shorter = [1, 2, 4, 8, 16].into_iter().filter_map(|part| new.seconds.checked_div(part));
        let mut shorter = shorter.filter(|seconds| *seconds >= least);
        let found =
            shorter.find(|seconds| self.check(spent, &Promised { seconds: *seconds, ..*new }).is_ok());
        found.map_or_else(|| first.map(|()| new.seconds), Ok)
    }
}

/// Limits of spending, base units; none where nothing is said.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Budget {
    /// For each day from midnight to midnight UTC.
    #[serde(default, with = "text_number::option", skip_serializing_if = "Option::is_none")]
    pub per_day: Option<u128>,
    /// From the first machine to the last.
    #[serde(default, with = "text_number::option", skip_serializing_if = "Option::is_none")]
    pub total: Option<u128>,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn lease(rate: u64, earliest: u64, latest: u64, seconds: u64) -> Promised {
        Promised { rate, earliest, latest, seconds, extra: 0 }
    }

    #[test]
    fn a_lease_over_midnight_counts_for_both_days() {
        let mut spent = Spending::default();
        spent.add(&lease(2, DAY - 100, DAY - 100, 300));
        assert_eq!((spent.on_day_of(0), spent.on_day_of(DAY), spent.total()), (200, 400, 600));
        // It may begin any moment of the last hour: then either day may have to pay for all of it.
        let mut spent = Spending::default();
        spent.add(&lease(2, DAY - 3_600, DAY, 300));
        assert_eq!((spent.on_day_of(0), spent.on_day_of(DAY), spent.total()), (600, 600, 600));
    }

    #[test]
    fn what_is_promised_counts_before_anything_is_paid() {
        let budget = Budget { per_day: Some(1_000), total: Some(1_500) };
        let mut spent = Spending::default();
        let one = lease(1, 0, 0, 800);
        budget.check(&spent, &one).unwrap();
        spent.add(&one);
        assert!(matches!(budget.check(&spent, &one), Err(OverBudget::Total { left: 700, .. })));
        let smaller = lease(1, 0, 0, 300);
        assert!(matches!(budget.check(&spent, &smaller), Err(OverBudget::Day { left: 200, .. })));
        budget.check(&spent, &lease(1, DAY, DAY, 300)).unwrap();
        budget.check(&spent, &Promised { extra: 300, ..lease(1, DAY, DAY, 500) }).unwrap_err();
        assert_eq!(budget.affordable(&spent, &one, 100), Ok(200), "a quarter of the time");
        budget.affordable(&spent, &one, 300).unwrap_err();
    }

    proptest! {
        /// Whatever leases are asked for and whenever they really begin, what is allowed stays within the budget.
        #[test]
        fn no_day_and_no_total_is_ever_exceeded(
            asked in prop::collection::vec((1_u64..50, 0_u64..3 * DAY, 0_u64..7_200, 1_u64..2 * DAY, 0_u128..99, 0_u64..=100), 1..40),
        ) {
            let budget = Budget { per_day: Some(1_500_000), total: Some(4_000_000) };
            let (mut spent, mut total, mut days) = (Spending::default(), 0, BTreeMap::<u64, u128>::new());
            for (rate, earliest, slack, seconds, extra, part) in asked {
                let new = Promised { rate, earliest, latest: earliest + slack, seconds, extra };
                if budget.check(&spent, &new).is_err() {
                    continue;
                }
                spent.add(&new);
                let begin = earliest + slack * part / 100;
                let end = begin + seconds;
                for day in begin / DAY..=(end - 1) / DAY {
                    let length = end.min((day + 1) * DAY) - begin.max(day * DAY);
                    *days.entry(day).or_default() += u128::from(rate * length);
                }
                total += u128::from(rate * seconds);
                *days.entry(begin / DAY).or_default() += extra;
                total += extra;
            }
            prop_assert!(total <= 4_000_000);
            prop_assert!(days.values().all(|paid| *paid <= 1_500_000), "{days:?}");
        }
    }
}
