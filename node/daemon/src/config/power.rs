//! `[provider.power]`: what the host's electricity costs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{
    amount::{format_amount, parse_amount},
    pricing::Usd,
};

use super::problem::{Problem, number, wrong};

/// A megawatt: more than any rack draws.
const MAX_WATTS: u64 = 1_000_000;

/// `[provider.power]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PowerConfig {
    /// The price of a kilowatt-hour, in tokens (`"2 CTK"`) or in dollars (`"0.30 USD"`). Dollars need a price feed.
    #[schemars(with = "String")]
    pub price_per_kwh: EnergyPrice,
    /// What the host draws while nothing is leased, in watts. Leave it at 0 for a host that would run anyway.
    #[serde(default)]
    pub idle_watts: u32,
    /// What each leased vCPU adds to that, in watts.
    #[serde(default)]
    pub watts_per_vcpu: u32,
}

impl PowerConfig {
    pub(super) fn check(&self) -> Result<(), Problem> {
        if self.idle_watts == 0 && self.watts_per_vcpu == 0 {
            return wrong(
                "provider.power",
                "needs idle_watts or watts_per_vcpu, for example idle_watts = 60",
            );
        }
        number("provider.power.idle_watts", self.idle_watts, 0, MAX_WATTS, 60)?;
        number("provider.power.watts_per_vcpu", self.watts_per_vcpu, 0, MAX_WATTS, 8)
    }
}

/// The price of a kilowatt-hour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum EnergyPrice {
    /// Base units.
    Tokens(u128),
    /// US dollars.
    Dollars(Usd),
}

impl TryFrom<String> for EnergyPrice {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let lower = text.trim().to_ascii_lowercase();
        let number = lower.strip_prefix('$').or_else(|| lower.strip_suffix("usd"));
        let dollars = || number?.trim().parse().ok().map(Self::Dollars);
        // A token that is named USD is the token.
        parse_amount(&text).ok().map(Self::Tokens).or_else(dollars).ok_or_else(|| {
            let tokens = format_amount(2 * sublet_market::amount::BASE_UNITS_PER_CTK);
            format!("{text:?} is no price: write one like \"{tokens}\" or \"0.30 USD\"")
        })
    }
}

impl From<EnergyPrice> for String {
    fn from(price: EnergyPrice) -> Self {
        match price {
            EnergyPrice::Tokens(amount) => format_amount(amount),
            EnergyPrice::Dollars(amount) => format!("${amount}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<PowerConfig, toml::de::Error> {
        toml::from_str(text)
    }

    #[test]
    fn a_price_is_in_tokens_or_dollars_and_is_written_as_it_is_read() {
        let cents = EnergyPrice::Dollars("0.3".parse().unwrap());
        let tokens = EnergyPrice::Tokens(2 * 10_u128.pow(18));
        for (text, price) in [("0.30 USD", cents), ("$0.3", cents), ("2 CTK", tokens)] {
            assert_eq!(read(&format!("price_per_kwh = '{text}'")).unwrap().price_per_kwh, price);
            assert_eq!(EnergyPrice::try_from(String::from(price)), Ok(price));
        }
        for wrong in ["0.30 EUR", "-1 USD", "", "2 CTK/h"] {
            let said = read(&format!("price_per_kwh = '{wrong}'")).unwrap_err().to_string();
            assert!(said.contains("write one like"), "{said}");
        }
    }

    #[test]
    fn a_host_that_draws_nothing_is_refused() {
        assert_eq!(read("price_per_kwh = '$1'").unwrap().check().unwrap_err().0, "provider.power");
        assert_eq!(read("price_per_kwh = '$1'\nwatts_per_vcpu = 8").unwrap().check(), Ok(()));
    }
}
