//! Responses to requests that operate the node.

use alloy_primitives::{Address, B256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// `POST /v1/alerts/test`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertSent {
    /// The channels that accepted it: `command`, `webhook`.
    pub channels: Vec<String>,
}

/// `POST /v1/node/stop`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Stopping {
    /// The id of the process that is about to exit.
    pub pid: u32,
}

/// `POST /v1/wallet/faucet`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FaucetGift {
    /// Who got the tokens.
    #[schemars(with = "schema::Address")]
    pub address: Address,
    /// The transfer.
    #[schemars(with = "schema::B256")]
    pub tx: B256,
}
