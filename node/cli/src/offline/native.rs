//! The chain's own currency, in which transactions are paid.

use sublet_market::amount::about;

use crate::context::Context;

/// What it is called. A private market has none.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Native {
    name: &'static str,
    exists: bool,
}

impl Native {
    /// That of the home's chain, as far as it is a known one.
    pub(crate) fn of(context: &Context) -> Self {
        let name = match context.deployment().ok().map(|deployment| deployment.chain_id) {
            // Ethereum, its test networks, the largest chains above it, and development chains.
            Some(1 | 10 | 324 | 8453 | 31337 | 42161 | 59144 | 560_048 | 11_155_111) => "ETH",
            Some(84_532 | 421_614 | 11_155_420) => "ETH",
            Some(56) => "BNB",
            Some(100 | 10_200) => "xDAI",
            Some(137 | 80_002) => "POL",
            Some(43114) => "AVAX",
            _ => "of the chain's currency",
        };
        Self { name, exists: !context.is_private() }
    }

    /// All of these have 18 decimals.
    pub(crate) fn format(self, wei: u128) -> String {
        format!("{} {}", about(wei), self.name)
    }

    /// The amount, if the chain has a currency.
    pub(crate) fn if_any(self, wei: u128) -> Option<String> {
        self.exists.then(|| self.format(wei))
    }

    /// ` (gas 0.0001 ETH)`, to follow a transaction.
    pub(crate) fn paid(self, wei: u128) -> String {
        self.if_any(wei).map(|gas| format!(" (gas {gas})")).unwrap_or_default()
    }
}
