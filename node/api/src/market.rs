//! A node's market and chain, for clients that have no home of that market.

use alloy_primitives::Address;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{schema, types::Amount};

/// `GET /v1/market`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct MarketInfo {
    /// The contracts, as `deployment.json` names them.
    pub deployment: serde_json::Map<String, Value>,
    /// The text of the network file by which the node has joined. Only the scope `wallet` gets it.
    pub network_file: Option<String>,
    /// The account that the node trades for.
    #[schemars(with = "schema::Address")]
    pub account: Address,
    /// The address of the node's wallet key: that account, or its operator.
    #[schemars(with = "schema::Address")]
    pub key: Address,
    /// Whether the node is set up to run an application's workers.
    pub hosts_workers: bool,
    /// What the gas of one trade costs now, in wei; null if the chain has not told in time.
    pub trade_gas_wei: Option<Amount>,
    /// The market's name, if it is a private one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_market: Option<String>,
}

/// `POST /v1/chain/query`: a request of Ethereum's JSON-RPC that only reads.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ChainQuery {
    /// For example `eth_call`.
    pub method: String,
    /// Its parameters.
    #[serde(default)]
    pub params: Vec<Value>,
}

impl ChainQuery {
    /// A call of this method.
    #[must_use]
    pub fn new(method: &str, params: Vec<Value>) -> Self {
        Self { method: method.to_owned(), params }
    }
}
