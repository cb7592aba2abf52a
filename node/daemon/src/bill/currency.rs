//! The currency of a bill for FinOps tools, at rates that its user states.

use alloy_primitives::{U256, utils::parse_ether};
use sublet_market::amount::BASE_UNITS_PER_CTK;

/// Why a billing currency cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum CurrencyError {
    /// The code or the token's price is missing, or the code is not one.
    #[error("give a currency of three letters and the price of one token in it, for example USD and 0.05")]
    Incomplete,
    /// This text is not a positive decimal number.
    #[error("'{0}' is no rate: write a number above 0 with a point, such as 0.05")]
    InvalidRate(String),
}

/// A billing currency, with the prices of the token and of gas in it.
#[derive(Debug, Clone)]
pub struct Currency {
    code: String,
    /// The price of one token, times 10^18.
    rate: U256,
    /// The same for the chain's native currency.
    gas_rate: Option<U256>,
}

impl Currency {
    /// `None` if nothing is given.
    pub fn read(
        code: Option<&str>,
        rate: Option<&str>,
        gas_rate: Option<&str>,
    ) -> Result<Option<Self>, CurrencyError> {
        match (code, rate, gas_rate) {
            (None, None, None) => Ok(None),
            (Some(code), Some(rate), _)
                if code.len() == 3 && code.bytes().all(|byte| byte.is_ascii_alphabetic()) =>
            {
                Ok(Some(Self {
                    code: code.to_uppercase(),
                    rate: price(rate)?,
                    gas_rate: gas_rate.map(price).transpose()?,
                }))
            }
            _ => Err(CurrencyError::Incomplete),
        }
    }

    pub(super) fn code(&self) -> &str {
        &self.code
    }

    /// Base units or wei in this currency, times 10^18. `None` for gas without a rate.
    pub(super) fn worth(&self, amount: i128, is_gas: bool) -> Option<i128> {
        let rate = if is_gas { self.gas_rate? } else { self.rate };
        let worth = U256::from(amount.unsigned_abs()).saturating_mul(rate) / U256::from(BASE_UNITS_PER_CTK);
        Some(worth.saturating_to::<i128>().saturating_mul(amount.signum()))
    }
}

fn price(text: &str) -> Result<U256, CurrencyError> {
    let is_plain = text.len() <= 20 && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let read = parse_ether(text).ok().filter(|rate| is_plain && !rate.is_zero());
    read.ok_or_else(|| CurrencyError::InvalidRate(text.into()))
}
