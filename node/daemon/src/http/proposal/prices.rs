//! Estimates the market's prices of a vCPU, a GiB of memory and a GiB of disk.
//!
//! Offers are free and trades with oneself are cheap, so each provider has one vote, and the median of the votes counts.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use sublet_api::proposal::{MarketRates, PriceBasis};
use sublet_market::{
    OfferTerms, Resources,
    amount::BASE_UNITS_PER_CTK,
    interruptible::is_interruptible,
    pricing::{DollarRate, Usd, auto::Trade},
    rate_card::{MAX_RATE, Rates},
};
use sublet_store::is_sublet;

/// A vCPU costs as much as 8 GiB of memory or 250 GiB of disk, roughly as in public clouds.
const PROPORTIONS: Rates = Rates::new(1_000_000, 125_000, 4_000);
/// Seconds for which a trade counts.
const RECENT: u64 = 7 * 86_400;
const ONE_VCPU: Resources =
    Resources { vcpus: 1, memory_mib: 0, disk_gib: 0, gpus: 0, disk_iops: 0, net_mbps: 0 };
/// An hour of a vCPU on an empty market: in dollars, or without a price feed in base units a second.
const DEFAULT_USD: Usd = Usd(BASE_UNITS_PER_CTK / 100);
const DEFAULT_RATE: u64 = 1_000_000_000_000_000_000 / 3_600;

/// The rates of other providers' `offers`, or else an estimate from those and their `trades`. `None` if nobody sells.
pub(super) fn of_market(offers: &[(Address, OfferTerms)], trades: &[Trade], now: u64) -> Option<MarketRates> {
    let is_plain = |unit: &Resources| unit.vcpus > 0 && unit.gpus == 0;
    let offers = offers.iter().filter(|(_, terms)| {
        is_plain(&terms.unit) && !is_interruptible(&terms.traits) && !is_sublet(&terms.traits)
    });
    let cards = offers.clone().filter_map(|(provider, terms)| Some((*provider, terms.rates()?)));
    vote(cards, PriceBasis::RateCards).or_else(|| {
        let asked = offers
            .map(|(provider, terms)| (*provider, PROPORTIONS.scaled_to(&terms.unit, terms.price_per_second)));
        let trades = trades.iter().filter(|one| is_plain(&one.unit) && now.saturating_sub(one.at) <= RECENT);
        let paid = trades.map(|one| (one.provider, PROPORTIONS.scaled_to(&one.unit, one.price_per_second)));
        vote(asked.chain(paid), PriceBasis::OffersAndTrades)
    })
}

/// The rates where nobody else sells.
pub(super) fn of_empty_market(dollars: Option<DollarRate>) -> MarketRates {
    let vcpu = dollars.and_then(|rate| rate.per_second(DEFAULT_USD)).unwrap_or(DEFAULT_RATE);
    MarketRates::new(PROPORTIONS.scaled_to(&ONE_VCPU, vcpu), PriceBasis::Default, 0)
}

fn vote(samples: impl Iterator<Item = (Address, Rates)>, basis: PriceBasis) -> Option<MarketRates> {
    let mut by_provider = BTreeMap::<Address, Vec<Rates>>::new();
    for (provider, rates) in samples {
        by_provider.entry(provider).or_default().push(rates);
    }
    let votes: Vec<Rates> = by_provider.values().filter_map(|own| medians(own)).collect();
    let mut rates = medians(&votes)?;
    // No offer can be free.
    rates.vcpu = rates.vcpu.clamp(1, MAX_RATE);
    Some(MarketRates::new(rates, basis, votes.len()))
}

/// The median of each rate. Of two middle ones it is the higher: a price that is too low is bound by leases, and one that is
/// too high can be changed.
fn medians(all: &[Rates]) -> Option<Rates> {
    let median = |rate: fn(&Rates) -> u64| {
        let mut rates: Vec<u64> = all.iter().map(rate).collect();
        rates.sort_unstable();
        rates.get(rates.len() / 2).copied()
    };
    Some(Rates::new(median(|one| one.vcpu)?, median(|one| one.memory_gib)?, median(|one| one.disk_gib)?))
}

#[cfg(test)]
mod tests {
    use sublet_market::Traits;

    use super::*;

    /// In [`PROPORTIONS`] it costs as much as four vCPUs.
    const UNIT: Resources = Resources { vcpus: 2, memory_mib: 8_192, disk_gib: 250, ..ONE_VCPU };
    const NOW: u64 = 2_000_000_000;

    fn offer(provider: u8, price_per_second: u64, traits: &[&str]) -> (Address, OfferTerms) {
        let terms = OfferTerms {
            unit: UNIT,
            units: 1,
            price_per_second,
            bond_seconds: 600,
            min_duration: 300,
            max_duration: 600,
            activate_within: 300,
            burn: false,
            traits: Traits::new(traits.iter().copied()).unwrap(),
        };
        (Address::repeat_byte(provider), terms)
    }

    fn card(provider: u8, rates: Rates) -> (Address, OfferTerms) {
        offer(provider, rates.price_of(&UNIT).unwrap(), &[&rates.to_trait()])
    }

    #[test]
    fn rate_cards_decide_and_a_provider_with_many_has_one_vote() {
        let mut offers =
            vec![card(1, Rates::new(100, 30, 1)), card(2, Rates::new(120, 20, 2)), offer(3, 1, &[])];
        offers.extend(std::iter::repeat_n(card(4, Rates::new(1, 1, 0)), 50));
        let expected = MarketRates::new(Rates::new(100, 20, 1), PriceBasis::RateCards, 3);
        assert_eq!(of_market(&offers, &[], NOW), Some(expected));
    }

    #[test]
    fn without_cards_fixed_offers_and_recent_trades_of_plain_machines_decide() {
        let trade = |provider, price_per_second, at| Trade {
            provider: Address::repeat_byte(provider),
            at,
            unit: UNIT,
            price_per_second,
        };
        let mut with_gpu = offer(5, 900_000, &[]);
        with_gpu.1.unit.gpus = 1;
        let offers =
            [offer(1, 2_000, &[]), offer(2, 9_000, &[]), offer(4, 4, &["interruptible=120s"]), with_gpu];
        let trades = [trade(3, 4_000, NOW), trade(6, 4, NOW - RECENT - 1)];
        let expected = MarketRates::new(Rates::new(1_000, 125, 4), PriceBasis::OffersAndTrades, 3);
        assert_eq!(of_market(&offers, &trades, NOW), Some(expected));
        assert_eq!(of_market(&offers[2..], &trades[1..], NOW), None);
    }

    #[test]
    fn an_empty_market_has_a_default_in_dollars_or_in_tokens() {
        let vcpu = |dollars| Rates::from(of_empty_market(dollars).rates).vcpu;
        assert_eq!(vcpu(None), DEFAULT_RATE);
        assert_eq!(vcpu(DollarRate::new(Usd(BASE_UNITS_PER_CTK / 3_600))) / 10_u64.pow(12), 10_000);
    }
}
