//! `[bridge]`, which is also a part of network files.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_base::{home::Home, text_file};
use sublet_chain::{BridgeEnd, Preset, SendOptions};
use sublet_market::text::is_deceptive;
use sublet_payments::routes::{BridgeSettings, OtherChain};

use super::{WEI_PER_GWEI, problem::is_http};

/// The most chains, and the most endpoints of each.
const MAX_ENTRIES: usize = 16;
const MAX_NAME_BYTES: usize = 32;

/// `[bridge]`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BridgeConfig {
    /// The base URL of Across's API, which quotes fees: `"https://app.across.to/api"`.
    #[schemars(extend("format" = "URL"))]
    pub fee_api: String,
    /// Across's `SpokePool` on the market's chain.
    #[schemars(with = "String", extend("format" = "address"))]
    pub spoke_pool: Address,
    /// Across's `SpokePoolPeriphery` on the market's chain.
    #[schemars(with = "String", extend("format" = "address"))]
    pub periphery: Address,
    /// Across's `MulticallHandler` on the market's chain.
    #[schemars(with = "String", extend("format" = "address"))]
    pub handler: Address,
    /// Another chain. Its name is what `--from` and `--to` take.
    pub chains: BTreeMap<String, BridgedChainConfig>,
}

/// `[bridge.chains.NAME]`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BridgedChainConfig {
    /// Its chain id.
    pub chain_id: u64,
    /// Its JSON-RPC endpoints, in order of preference.
    #[schemars(extend("format" = "URL"))]
    pub rpc_urls: Vec<String>,
    /// The market's token on that chain. It needs ERC-3009, and the same symbol and decimals.
    #[schemars(with = "String", extend("format" = "address"))]
    pub token: Address,
    /// Across's `SpokePool` on that chain.
    #[schemars(with = "String", extend("format" = "address"))]
    pub spoke_pool: Address,
    /// Across's `SpokePoolPeriphery` on that chain.
    #[schemars(with = "String", extend("format" = "address"))]
    pub periphery: Address,
}

impl BridgeConfig {
    /// That of the network file that a home has joined by. Its signature was checked then.
    pub(crate) fn of_network_file(home: &Home) -> Option<Self> {
        let text = text_file::read(&home.network_file(), text_file::USUAL_LIMIT).ok()?;
        let mut file: serde_json::Value = serde_json::from_str(&text).ok()?;
        serde_json::from_value(file.pointer_mut("/network/bridge")?.take()).ok()
    }

    /// What is wrong with it, and what would be right.
    #[must_use]
    pub fn fault(&self) -> Option<&'static str> {
        let is_url = |url: &String| is_http(url) && !url.contains(is_deceptive);
        let in_name = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
        let is_name = |name: &String| (1..=MAX_NAME_BYTES).contains(&name.len()) && name.bytes().all(in_name);
        let has_urls = |it: &BridgedChainConfig| {
            (1..=MAX_ENTRIES).contains(&it.rpc_urls.len()) && it.rpc_urls.iter().all(is_url)
        };
        let ids: BTreeSet<u64> = self.chains.values().map(|chain| chain.chain_id).collect();
        if !is_url(&self.fee_api) {
            Some("needs an HTTP URL as its fee_api, for example \"https://app.across.to/api\"")
        } else if !(1..=MAX_ENTRIES).contains(&self.chains.len()) || !self.chains.keys().all(is_name) {
            Some("needs 1 to 16 chains with names of a-z 0-9 -, for example base")
        } else if !self.chains.values().all(has_urls) {
            Some("needs 1 to 16 HTTP URLs as the rpc_urls of each chain")
        } else if ids.len() < self.chains.len() {
            Some("names one chain_id twice: remove one of those chains")
        } else {
            None
        }
    }

    /// Without a chain that has the id `market_chain`: tokens that are there need no bridge.
    pub(crate) fn settings(&self, market_chain: u64) -> BridgeSettings {
        let others = self.chains.iter().filter(|(_, chain)| chain.chain_id != market_chain);
        BridgeSettings {
            fee_api: self.fee_api.clone(),
            spoke_pool: self.spoke_pool,
            periphery: self.periphery,
            handler: self.handler,
            chains: others.map(|(name, chain)| (name.clone(), chain.settings())).collect(),
        }
    }
}

impl BridgedChainConfig {
    fn settings(&self) -> OtherChain {
        let Self { chain_id, token, spoke_pool, periphery, .. } = *self;
        let preset = Preset::or_default(chain_id);
        let send = SendOptions {
            max_fee_per_gas: u128::from(preset.max_fee_gwei) * WEI_PER_GWEI,
            max_tip_per_gas: u128::from(preset.max_tip_gwei) * WEI_PER_GWEI,
            ..SendOptions::default()
        };
        OtherChain {
            end: BridgeEnd { chain_id, token, spoke_pool, periphery },
            rpc_urls: self.rpc_urls.clone(),
            send,
        }
    }
}
