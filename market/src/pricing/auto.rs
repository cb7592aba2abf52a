//! Automatic prices.
//!
//! The target rises in a straight line from the floor, with nothing leased, to the ceiling, with everything leased. Where other
//! providers have lately sold for more, it moves halfway up to their price. Trades never lower it, because anybody can fake
//! them: a cheaper market shows as lower utilisation, which cannot be faked. The price approaches its target in small steps.

use std::collections::BTreeMap;

use alloy_primitives::Address;

use crate::Resources;

/// Seconds between two steps of a price.
pub const STEP_SECONDS: u64 = 60;
/// A step is at most 5 % of the price: a price doubles in a quarter of an hour.
const STEP_DIVISOR: u64 = 20;
/// Trades count for a day, in seconds.
const RECENT_SECONDS: u64 = 86_400;
/// Fewer providers make no market price: the median of three is the first that one of them cannot set.
const MIN_PROVIDERS: usize = 3;

/// A floor and a ceiling, in base units a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    floor: u64,
    ceiling: u64,
}

impl Bounds {
    /// `None` unless the floor is above zero and at most the ceiling.
    #[must_use]
    pub fn new(floor: u64, ceiling: u64) -> Option<Self> {
        (1..=ceiling).contains(&floor).then_some(Self { floor, ceiling })
    }

    /// The nearest price within them.
    #[must_use]
    pub fn clamp(self, price: u64) -> u64 {
        price.clamp(self.floor, self.ceiling)
    }

    /// The price to approach while `leased` of `units` are leased. `market` is from [`market_price`].
    #[must_use]
    pub fn target(self, leased: u32, units: u32, market: Option<u64>) -> u64 {
        let span = u128::from(self.ceiling.saturating_sub(self.floor));
        let rise =
            span.saturating_mul(leased.min(units).into()).checked_div(units.into()).unwrap_or_default();
        let own = self.floor.saturating_add(u64::try_from(rise).unwrap_or(u64::MAX));
        market.map_or(own, |market| own.midpoint(self.clamp(market).max(own)))
    }
}

/// The price after one step towards `target`. It never overshoots.
#[must_use]
pub fn step(price: u64, target: u64) -> u64 {
    let limit = (price / STEP_DIVISOR).max(1);
    target.clamp(price.saturating_sub(limit), price.saturating_add(limit))
}

/// A lease that was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trade {
    /// Who sold.
    pub provider: Address,
    /// Unix seconds.
    pub at: u64,
    /// The size of one unit.
    pub unit: Resources,
    /// The price of one unit, base units a second.
    pub price_per_second: u64,
}

/// What other providers than `own` have lately taken for a unit like this: the median of their medians, so that each has one
/// vote however often it trades. `None` if they are too few.
#[must_use]
pub fn market_price(trades: &[Trade], unit: &Resources, own: Address, now: u64) -> Option<u64> {
    let mut by_provider: BTreeMap<Address, Vec<u64>> = BTreeMap::new();
    for trade in trades {
        if trade.provider != own
            && now.saturating_sub(trade.at) <= RECENT_SECONDS
            && is_like(&trade.unit, unit)
        {
            by_provider.entry(trade.provider).or_default().push(trade.price_per_second);
        }
    }
    let votes: Vec<u64> = by_provider.into_values().filter_map(median).collect();
    if votes.len() < MIN_PROVIDERS { None } else { median(votes) }
}

/// The same processors and GPUs, and memory within a factor of two.
fn is_like(one: &Resources, other: &Resources) -> bool {
    let (less, more) = (one.memory_mib.min(other.memory_mib), one.memory_mib.max(other.memory_mib));
    (one.vcpus, one.gpus) == (other.vcpus, other.gpus) && more <= less.saturating_mul(2)
}

/// The upper one, of an even number.
fn median(mut prices: Vec<u64>) -> Option<u64> {
    prices.sort_unstable();
    prices.get(prices.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW: u64 = 1_000_000;
    const OWN: Address = Address::ZERO;

    fn unit() -> Resources {
        Resources { vcpus: 1, memory_mib: 512, disk_gib: 2, ..Resources::default() }
    }

    fn trade(provider: u8, price_per_second: u64) -> Trade {
        Trade { provider: Address::repeat_byte(provider), at: NOW, unit: unit(), price_per_second }
    }

    #[test]
    fn the_target_follows_utilisation_and_a_dearer_market() {
        let bounds = Bounds::new(100, 500).unwrap();
        assert_eq!([0, 1, 4, 9].map(|leased| bounds.target(leased, 4, None)), [100, 200, 500, 500]);
        assert_eq!([1, 400, u64::MAX].map(|market| bounds.target(1, 4, Some(market))), [200, 300, 350]);
        assert_eq!((bounds.target(0, 0, None), Bounds::new(0, 1), Bounds::new(2, 1)), (100, None, None));
    }

    #[test]
    fn own_old_and_unlike_trades_do_not_count() {
        let with = |third| market_price(&[trade(1, 10), trade(2, 20), third], &unit(), OWN, NOW);
        assert_eq!(with(trade(3, 30)), Some(20));
        for third in [
            trade(0, 30),
            trade(2, 30),
            Trade { at: NOW - RECENT_SECONDS - 1, ..trade(3, 30) },
            Trade { unit: Resources { vcpus: 2, ..unit() }, ..trade(3, 30) },
            Trade { unit: Resources { memory_mib: 1_025, ..unit() }, ..trade(3, 30) },
        ] {
            assert_eq!(with(third), None, "{third:?}");
        }
    }

    proptest! {
        #[test]
        fn a_price_reaches_its_target_without_overshooting(mut price in 1..u64::MAX, target in 1..u64::MAX) {
            for _ in 0..1_000 {
                let next = step(price, target);
                prop_assert!((price.min(target)..=price.max(target)).contains(&next));
                price = next;
            }
            prop_assert_eq!(price, target);
        }

        /// Demand falls with the price, and each lease ends after half an hour.
        #[test]
        fn a_price_settles_where_demand_answers_it(mut price in 1_000..=5_000_u64, top in 2_000..=8_000_u64) {
            let bounds = Bounds::new(1_000, 5_000).unwrap();
            let (mut leases, mut prices) = ([0_u32; 30], Vec::new());
            for minute in 0..1_200 {
                leases[minute % 30] = u32::try_from(100 * top.saturating_sub(price) / top).unwrap();
                price = step(price, bounds.target(leases.iter().sum(), 3_000, None));
                prices.push(price);
            }
            let last = &prices[1_100..];
            prop_assert!(last.iter().max().unwrap() - last.iter().min().unwrap() <= price / 50, "{last:?}");
        }

        #[test]
        fn fewer_fakers_than_honest_providers_leave_the_market_price_among_the_honest_ones(
            honest in prop::collection::vec(100..200_u64, 3..8),
            fakes in prop::collection::vec((101..=102_u8, any::<u64>().prop_map(|it| it >> (it % 64))), 0..200),
        ) {
            let mut trades: Vec<_> = (1..).zip(honest).map(|(provider, price)| trade(provider, price)).collect();
            trades.extend(fakes.into_iter().map(|(provider, price)| trade(provider, price)));
            prop_assert!((100..200).contains(&market_price(&trades, &unit(), OWN, NOW).unwrap()));
        }

        #[test]
        fn no_market_price_lowers_the_target_or_takes_it_beyond_the_ceiling(
            one in 1..u64::MAX, other in 1..u64::MAX, leased: u32, units: u32, market: u64,
        ) {
            let bounds = Bounds::new(one.min(other), one.max(other)).unwrap();
            let alone = bounds.target(leased, units, None);
            prop_assert!(alone >= bounds.floor);
            prop_assert!((alone..=bounds.ceiling).contains(&bounds.target(leased, units, Some(market))));
        }
    }
}
