//! The chains that the market's token is bridged to.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use sublet_chain::{BridgeEnd, Deployment, Route, SendOptions};
use sublet_market::relay::Direction;

/// What the configuration or the network file says about the bridge.
#[derive(Debug, Clone)]
pub struct BridgeSettings {
    /// The base URL of Across's API, which quotes fees.
    pub fee_api: String,
    /// `SpokePool` on the market's chain.
    pub spoke_pool: Address,
    /// `SpokePoolPeriphery` there.
    pub periphery: Address,
    /// `MulticallHandler` there.
    pub handler: Address,
    /// By their names.
    pub chains: BTreeMap<String, OtherChain>,
}

/// A chain that is not the market's.
#[derive(Debug, Clone)]
pub struct OtherChain {
    /// Its token and contracts.
    pub end: BridgeEnd,
    /// Its endpoints, the preferred one first.
    pub rpc_urls: Vec<String>,
    /// The caps on the fees of transactions there.
    pub send: SendOptions,
}

impl BridgeSettings {
    /// The chain with this name, in any case.
    pub(crate) fn named(&self, name: &str) -> Option<(&String, &OtherChain)> {
        self.chains.iter().find(|(known, _)| known.eq_ignore_ascii_case(name))
    }

    pub(crate) fn with_id(&self, chain_id: u64) -> Option<&OtherChain> {
        self.chains.values().find(|chain| chain.end.chain_id == chain_id)
    }

    pub(crate) fn route(&self, direction: Direction, other: BridgeEnd, market: &Deployment) -> Route {
        let Self { spoke_pool, periphery, handler, .. } = *self;
        let own = BridgeEnd { chain_id: market.chain_id, token: market.token, spoke_pool, periphery };
        match direction {
            Direction::Deposit => {
                Route { origin: other, destination: own, handler, credited_in: Some(market.market) }
            }
            Direction::Withdrawal => Route { origin: own, destination: other, handler, credited_in: None },
        }
    }
}
