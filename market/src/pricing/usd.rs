//! US dollars, and their exchange rate with the market's token.

use std::{fmt, str::FromStr};

use alloy_primitives::U256;
use serde::{Deserialize, Serialize};

use super::PriceError;
use crate::{
    Token,
    amount::{BASE_UNITS_PER_CTK, about, parse_amount, plain},
};

const CENT: u128 = BASE_UNITS_PER_CTK / 100;
pub(super) const HOUR: u128 = 3_600;

/// An amount in 10^-18 of a dollar. Its text, also in JSON, is the exact number of dollars: `0.05`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Usd(pub u128);

impl Usd {
    /// For people: cents from a dollar on (`$129.60`), and three significant digits below (`$0.00417`).
    #[must_use]
    pub fn about(self) -> String {
        let digits = self.0.checked_ilog10().unwrap_or_default();
        let step = 10_u128.saturating_pow(digits.saturating_sub(2)).min(CENT);
        let rounded = self.0.saturating_add(step / 2).checked_div(step).unwrap_or_default();
        let text = plain(rounded.saturating_mul(step));
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        format!("${whole}.{fraction:0<2}")
    }
}

impl FromStr for Usd {
    type Err = PriceError;

    fn from_str(text: &str) -> Result<Self, PriceError> {
        // Dollars have as many decimals as tokens.
        let read = parse_amount(&format!("{text} {}", Token::adopted()));
        read.map(Self).map_err(|_| PriceError::NotDollars(text.to_owned()))
    }
}

impl fmt::Display for Usd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&plain(self.0))
    }
}

impl TryFrom<String> for Usd {
    type Error = PriceError;

    fn try_from(text: String) -> Result<Self, PriceError> {
        text.parse()
    }
}

impl From<Usd> for String {
    fn from(amount: Usd) -> Self {
        amount.to_string()
    }
}

/// The price of one token in dollars, which is above zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Usd", into = "Usd")]
pub struct DollarRate(Usd);

impl DollarRate {
    /// `None` for zero.
    #[must_use]
    pub fn new(per_token: Usd) -> Option<Self> {
        (per_token.0 > 0).then_some(Self(per_token))
    }

    /// What so many base units are worth, rounded down.
    #[must_use]
    pub fn worth(self, base_units: u128) -> Usd {
        let product = U256::from(base_units).saturating_mul(U256::from(self.0.0));
        Usd(product.checked_div(U256::from(BASE_UNITS_PER_CTK)).unwrap_or_default().saturating_to())
    }

    /// Base units a second that bring at least so many dollars an hour. `None` beyond 64 bits.
    #[must_use]
    pub fn per_second(self, hourly: Usd) -> Option<u64> {
        let scaled = U256::from(hourly.0).checked_mul(U256::from(BASE_UNITS_PER_CTK))?;
        let divisor = U256::from(self.0.0).checked_mul(U256::from(HOUR))?;
        u64::try_from(scaled.div_ceil(divisor)).ok()
    }

    /// Whether this is at most so many percent away from `other`, counted from the lower of the two.
    pub(super) fn is_near(self, other: Self, percent: u8) -> bool {
        let gap = U256::from(self.0.0.abs_diff(other.0.0)).saturating_mul(U256::from(100));
        gap <= U256::from(self.0.0.min(other.0.0)).saturating_mul(U256::from(percent))
    }
}

/// `1 CTK = $0.05`
impl fmt::Display for DollarRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "1 {} = ${}", Token::adopted(), about(self.0.0))
    }
}

impl TryFrom<Usd> for DollarRate {
    type Error = PriceError;

    fn try_from(per_token: Usd) -> Result<Self, PriceError> {
        Self::new(per_token).ok_or(PriceError::Zero)
    }
}

impl From<DollarRate> for Usd {
    fn from(rate: DollarRate) -> Self {
        rate.0
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn people_see_cents_or_three_digits() {
        for (exact, shown) in [
            ("0", "$0.00"),
            ("129.6", "$129.60"),
            ("1234.567", "$1234.57"),
            ("0.9996", "$1.00"),
            ("0.5", "$0.50"),
            ("0.0041666", "$0.00417"),
        ] {
            assert_eq!(exact.parse::<Usd>().unwrap().about(), shown);
        }
        for wrong in ["", "-1", "1e3", "$1", "1,5"] {
            assert!(wrong.parse::<Usd>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_rate_of_zero_is_not_read_and_a_price_beyond_64_bits_is_none() {
        assert!(serde_json::from_str::<DollarRate>("\"0\"").is_err());
        assert_eq!(DollarRate(Usd(1)).per_second(Usd(u128::MAX)), None);
    }

    proptest! {
        #[test]
        fn a_price_in_tokens_is_the_least_that_brings_the_dollars(
            hourly in 1..10_u128.pow(21), per_token in 10_u128.pow(17)..10_u128.pow(23),
        ) {
            let rate = DollarRate(Usd(per_token));
            let price = u128::from(rate.per_second(Usd(hourly)).unwrap());
            prop_assert!(rate.worth(price * HOUR).0 >= hourly);
            prop_assert!(rate.worth((price - 1) * HOUR).0 < hourly);
        }
    }
}
