//! The flags by which a provider states a price for each resource.

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use sublet_market::{
    OfferTerms, Resources,
    pricing::{Price, PriceRule, Usd},
    rate_card::{MAX_RATE, RateCard, Rates},
};

use super::price_limit;
use crate::values::describe;

/// The names of the flags, for clap's groups.
pub(crate) const FLAGS: [&str; 3] = ["vcpu_price", "memory_price", "disk_price"];

/// A rate card, in tokens or in dollars.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct RateArgs {
    /// Sell any size, at this price for each vCPU, for example 0.5/h or 0.01USD/h.
    #[arg(long, value_parser = price, value_name = "PRICE", help_heading = "Price and funds")]
    vcpu_price: Option<Price>,
    /// Price of each GiB of memory, in the same currency; 0 includes it.
    #[arg(long, value_parser = price, value_name = "PRICE", help_heading = "Price and funds")]
    memory_price: Option<Price>,
    /// Price of each GiB of disk, for example 1/month; 0 includes it.
    #[arg(long, value_parser = price, value_name = "PRICE", help_heading = "Price and funds")]
    disk_price: Option<Price>,
}

/// What a resource costs that is included.
const FREE: Price = Price::PerSecond(0);

fn price(text: &str) -> anyhow::Result<Price> {
    if text.trim() == "0" { Ok(FREE) } else { price_limit::parse(text) }
}

impl RateArgs {
    /// The prices of a vCPU, a GiB of memory and a GiB of disk, as far as they are given.
    pub(crate) fn prices(&self) -> [Option<Price>; 3] {
        [self.vcpu_price, self.memory_price, self.disk_price]
    }

    /// All three prices, or none. Those that are not given are the `earlier` ones, in tokens.
    pub(crate) fn complete(&self, earlier: Option<Rates>) -> anyhow::Result<Option<[Price; 3]>> {
        let kept = |rate: fn(Rates) -> u64| earlier.map(|rates| Price::PerSecond(rate(rates)));
        if self.prices() == [None; 3] {
            return Ok(None);
        }
        let vcpu = self.vcpu_price.or(kept(|it| it.vcpu));
        let memory = self.memory_price.or(kept(|it| it.memory_gib));
        let disk = self.disk_price.or(kept(|it| it.disk_gib));
        let (Some(vcpu), Some(memory), Some(disk)) = (vcpu, memory, disk) else {
            bail!(
                "a rate card has three prices: give --vcpu-price, --memory-price and --disk-price, with 0 for what is included"
            );
        };
        Ok(Some([vcpu, memory, disk]))
    }
}

/// The rates of an offer whose smallest machine is `unit`, and that machine's price: in tokens, or 0 and a rule in dollars. Rates
/// in dollars are only proportions, which the node scales to the price.
pub(crate) fn resolve(
    prices: [Price; 3],
    unit: &Resources,
) -> anyhow::Result<(Rates, u64, Option<PriceRule>)> {
    let is_in_dollars = prices.iter().any(|price| matches!(price, Price::UsdPerHour(_)));
    let number = |price: Price| {
        let number = match price {
            Price::PerSecond(rate) if rate == 0 || !is_in_dollars => u128::from(rate),
            Price::UsdPerHour(Usd(hourly)) => hourly / DOLLAR_STEP,
            _ => bail!("give --vcpu-price, --memory-price and --disk-price all in dollars, or all in tokens"),
        };
        let rate = u64::try_from(number).ok().filter(|rate| *rate <= MAX_RATE);
        rate.with_context(|| format!("{price} is too much for one resource: check its unit of time"))
    };
    let [vcpu, memory, disk] = prices.map(number);
    let rates = Rates::new(vcpu?, memory?, disk?);
    let price =
        rates.price_of(unit).context("the smallest machine is too expensive to count: lower a price")?;
    ensure!(price > 0, "nothing is sold for free: raise a price above 0");
    if is_in_dollars {
        let hourly = Usd(u128::from(price) * DOLLAR_STEP);
        return Ok((rates, 0, Some(PriceRule::Fixed(Price::UsdPerHour(hourly)))));
    }
    Ok((rates, price, None))
}

/// Dollars an hour have 18 decimals, of which rates keep 12.
const DOLLAR_STEP: u128 = 1_000_000;

/// `any size up to 8 vCPU, …: 0.5 CTK/h a vCPU, …`, for an offer with a rate card.
pub(crate) fn describe_card(terms: &OfferTerms) -> Option<String> {
    let rates = terms.rates()?;
    let limit = RateCard::of(&terms.traits).map(|_| format!(" up to {}", describe(&terms.largest_unit())));
    Some(format!("any larger size{}: {rates}", limit.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIT: Resources =
        Resources { vcpus: 1, memory_mib: 512, disk_gib: 10, gpus: 0, disk_iops: 0, net_mbps: 0 };

    fn resolved(texts: [&str; 3]) -> anyhow::Result<(Rates, u64, Option<PriceRule>)> {
        resolve(texts.map(|text| price(text).unwrap()), &UNIT)
    }

    #[test]
    fn the_smallest_machine_costs_the_sum_of_its_parts_in_either_currency() {
        let milli = 10_u64.pow(15);
        assert_eq!(
            resolved(["3.6/h", "7.2/h", "0"]).unwrap(),
            (Rates::new(milli, 2 * milli, 0), 2 * milli, None)
        );
        let (_, tokens, rule) = resolved(["0.01USD/h", "0.004USD/h", "0.0001USD/h"]).unwrap();
        assert_eq!((tokens, rule), (0, Some(PriceRule::Fixed(price("0.013USD/h").unwrap()))));
    }

    #[test]
    fn a_card_that_means_nothing_is_refused_with_the_remedy() {
        let refusal = |texts| resolved(texts).unwrap_err().to_string();
        assert!(refusal(["1/h", "0.01USD/h", "0"]).contains("all in dollars, or all in tokens"));
        assert!(refusal(["0", "0", "0"]).contains("free"));
        assert!(refusal(["2/s", "0", "0"]).contains("unit of time"));
    }
}
