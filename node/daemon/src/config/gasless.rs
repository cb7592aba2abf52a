//! `[gasless]`

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::amount::{BASE_UNITS_PER_CTK, ctk};
use sublet_payments::{gasless::GaslessSettings, routes::BridgeSettings};

use super::{
    ChainConfig,
    problem::{Problem, wrong},
};

/// `[gasless]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct GaslessConfig {
    /// The highest fee, in tokens, that this node pays a peer for sending a deposit, a withdrawal or a lease's end while the wallet has no gas.
    ///
    /// The field holds base units.
    #[serde(with = "ctk")]
    #[schemars(with = "String", extend("format" = "amount"))]
    pub max_fee: u128,
    /// Whether this node sends other wallets' deposits and withdrawals. Its fee covers their gas at `chain.native_price`.
    pub relay: bool,
    /// The node key of the voucher's sponsor, which sends the end of a lease if the provider does not. `sublet up --voucher` sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>", extend("format" = "hex"))]
    pub sponsor: Option<alloy_primitives::B256>,
}

impl Default for GaslessConfig {
    fn default() -> Self {
        Self { max_fee: BASE_UNITS_PER_CTK / 4, relay: false, sponsor: None }
    }
}

impl GaslessConfig {
    pub(super) fn check(&self, chain: &ChainConfig) -> Result<(), Problem> {
        if self.relay && chain.native_price == 0 {
            let problem = "needs chain.native_price: what one unit of the native currency is worth, for example \"3000 USDC\"";
            return wrong("gasless.relay", problem);
        }
        Ok(())
    }

    pub(crate) fn settings(&self, chain: &ChainConfig, bridge: Option<BridgeSettings>) -> GaslessSettings {
        GaslessSettings {
            max_fee: self.max_fee,
            relay_at: self.relay.then_some(chain.native_price),
            sponsor: self.sponsor,
            bridge: bridge.map(Into::into),
        }
    }
}
