//! Finds a provider's typed prices that are far from the market's. Most come from a wrong unit of time or currency.

use std::collections::BTreeMap;

use sublet_api::{
    client::ApiClient,
    types::{OfferInfo, OffersWanted},
};
use sublet_market::{
    Resources,
    amount::{format_hourly, format_monthly},
    pricing::{Price, PriceRule},
    storage,
};

use super::dollars;
use crate::formats;

/// A price is far if it differs by more than this factor. The smallest slip, a day for an hour, is one of 24.
pub(crate) const FAR: u64 = 10;
const REMEDY: &str = "check its currency and its unit of time";

/// The warnings for a provider's price of a unit: a `fixed` one in base units a second, or a rule.
pub(super) async fn of_offer(
    client: &ApiClient,
    unit: &Resources,
    fixed: Option<u64>,
    rule: Option<PriceRule>,
) -> anyhow::Result<Vec<String>> {
    dollars::learn(client).await;
    let typed = match rule {
        Some(PriceRule::Fixed(price)) => vec![price],
        Some(PriceRule::Auto { floor, ceiling }) => vec![floor, ceiling],
        _ => fixed.map(Price::PerSecond).into_iter().collect(),
    };
    let offers = if *unit == storage::UNIT {
        client.storage_offers().await?
    } else {
        client.offers(&OffersWanted::default()).await?
    };
    let rates = typed.into_iter().filter_map(|price| price.per_second(dollars::rate()));
    Ok(rates.filter_map(|rate| doubt(&offers, unit, rate)).collect())
}

fn doubt(offers: &[OfferInfo], unit: &Resources, rate: u64) -> Option<String> {
    let (low, high) = usual(offers, unit)?;
    let (how, near) = if rate > high.saturating_mul(FAR) {
        (format!("over {FAR} times"), high)
    } else if rate.saturating_mul(FAR) < low {
        (format!("under 1/{FAR} of"), low)
    } else {
        return None;
    };
    let show = |rate: u64| if *unit == storage::UNIT { format_monthly(rate) } else { format_hourly(rate) };
    Some(format!(
        "{} is {how} what other providers ask for this size, about {}: {REMEDY}",
        show(rate),
        show(near)
    ))
}

/// The range of what other providers ask for a unit of this size. Each counts once, so that many offers move no median.
fn usual(offers: &[OfferInfo], unit: &Resources) -> Option<(u64, u64)> {
    let mut lowest = BTreeMap::new();
    for offer in offers.iter().filter(|offer| !offer.mine) {
        if let Some(range) = scaled(offer, unit) {
            let known = lowest.entry(offer.provider).or_insert(range);
            *known = range.min(*known);
        }
    }
    let median = |mut prices: Vec<u64>| {
        prices.sort_unstable();
        formats::median(&prices)
    };
    let (lows, highs): (Vec<u64>, Vec<u64>) = lowest.into_values().unzip();
    median(lows).zip(median(highs))
}

/// An offer's price, scaled to `unit` by each resource that may decide it: the lowest and the highest result.
fn scaled(offer: &OfferInfo, unit: &Resources) -> Option<(u64, u64)> {
    let theirs = &offer.terms.unit;
    let shares = match (unit.gpus, theirs.gpus) {
        _ if *unit == storage::UNIT => vec![(unit.disk_gib, theirs.disk_gib)],
        (0, 0) => vec![(unit.vcpus, theirs.vcpus), (unit.memory_mib, theirs.memory_mib)],
        (0, _) => return None,
        gpus => vec![gpus],
    };
    let price = |(own, other): (u32, u32)| {
        let price = (u128::from(offer.terms.price_per_second) * u128::from(own)).checked_div(other.into())?;
        u64::try_from(price).ok()
    };
    let prices: Vec<u64> = shares.into_iter().map(price).collect::<Option<_>>()?;
    Some((*prices.iter().min()?, *prices.iter().max()?))
}

#[cfg(test)]
mod tests {
    use super::{super::quote::tests::offer, *};

    #[test]
    fn a_price_is_compared_with_the_median_for_its_size() {
        let offers = [offer(1, 1, 1, &[]), offer(2, 600, 1, &[]), offer(3, 700, 1, &[])];
        let unit = offers[0].terms.unit;
        let said = |unit: &Resources, rate| doubt(&offers, unit, rate).unwrap_or_default();
        assert_eq!([60, 600, 6_000].map(|rate| said(&unit, rate)), ["", "", ""]);
        assert!(
            said(&unit, 600 * 60).contains("over 10 times") && said(&unit, 600 / 24).contains("under 1/10")
        );
        assert_eq!(said(&unit.checked_mul(64).unwrap(), 600 * 60), "", "a larger machine costs more");
        assert_eq!(said(&Resources { gpus: 1, ..unit }, 600 * 60), "", "nobody else sells GPUs");
        assert_eq!(doubt(&[], &unit, 1), None);
    }
}
