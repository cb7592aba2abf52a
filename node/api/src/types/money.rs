//! What the API says of money.

use alloy_primitives::{Address, B256, Bytes};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Amount;
use crate::schema;

/// `GET /v1/wallet`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Wallet {
    /// The address.
    #[schemars(with = "schema::Address")]
    pub address: Address,
    /// The key that this node signs with, if it is only an operator key. `address` and all amounts except `gas_wei` are
    /// then the maker's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator: Option<Operator>,
    /// Gas money of the key that sends transactions, in wei of the chain's native currency.
    pub gas_wei: Amount,
    /// Tokens in the wallet, outside the Market.
    pub wallet: Amount,
    /// Tokens free in the Market.
    pub free: Amount,
    /// The part of the free tokens that unsettled bids and the bonds of unsettled accepts may lock at any moment. A
    /// running node does not withdraw it. It is absent if no node runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved: Option<Amount>,
    /// The free balance that orders need to count: this node's `market.floor`.
    pub floor: Amount,
    /// Reputation points (10^9 base units of burned fee each).
    pub points: u64,
}

/// `GET /v1/wallet/operators/{key}`: a key that may act for a maker, or may not.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Operator {
    /// The key's address.
    #[schemars(with = "schema::Address")]
    pub key: Address,
    /// Whether the maker approves it on chain.
    pub approved: bool,
}

/// `POST /v1/wallet/deposit` and `/withdraw`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MoveTokens {
    /// How much.
    pub amount: Amount,
}

/// `POST /v1/wallet/send`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SendTokens {
    /// Who gets them.
    #[schemars(with = "schema::Address")]
    pub to: Address,
    /// How much.
    pub amount: Amount,
}

/// `POST /v1/wallet/infra`: a transaction to the contracts of an application, and to no other.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InfraTransaction {
    /// The application; none where one is made.
    #[serde(default)]
    #[schemars(with = "Option<schema::Address>")]
    pub application: Option<Address>,
    /// Which of its contracts: `factory`, `application`, `governance` or `treasury`.
    pub part: String,
    /// Selector and arguments, hexadecimal.
    #[schemars(with = "String")]
    pub data: Bytes,
    /// What that contract may take of the wallet for it.
    #[serde(default)]
    pub stake: Amount,
}

/// A transaction that is mined.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Transaction {
    /// What it did.
    pub call: String,
    /// Its hash.
    #[schemars(with = "schema::B256")]
    pub tx: B256,
    /// Gas used; 0 where the lease is another's, whose node has paid it.
    pub gas: u64,
    /// What it cost, in wei of the chain's native currency.
    #[serde(default)]
    pub fee: Amount,
    /// The block.
    pub block: u64,
}

/// `GET /v1/points/{address}`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Points {
    /// Whose.
    #[schemars(with = "schema::Address")]
    pub address: Address,
    /// Reputation now.
    pub points: u64,
    /// Tokens free in the Market.
    pub free: Amount,
}

/// `POST /v1/bids/check`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct BidCheck {
    /// What has to be deposited in the Market before the bid can be posted.
    pub missing: Amount,
}
