//! The chain's own currency, in which transactions are paid.

use sublet_market::amount::about;

use crate::context::Context;

/// What it is called.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Native(&'static str);

impl Native {
    /// That of the home's chain, as far as it is a known one.
    pub(crate) fn of(context: &Context) -> Self {
        Self(match context.deployment().ok().map(|deployment| deployment.chain_id) {
            // Ethereum, its test networks, the largest chains above it, and development chains.
            Some(1 | 10 | 324 | 8453 | 31337 | 42161 | 59144 | 560_048 | 11_155_111) => "ETH",
            Some(84_532 | 421_614 | 11_155_420) => "ETH",
            Some(56) => "BNB",
            Some(100 | 10_200) => "xDAI",
            Some(137 | 80_002) => "POL",
            Some(43114) => "AVAX",
            _ => "of the chain's currency",
        })
    }

    /// All of these have 18 decimals.
    pub(crate) fn format(self, wei: u128) -> String {
        format!("{} {}", about(wei), self.0)
    }
}
