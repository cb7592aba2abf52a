//! Deposits from other chains, and withdrawals to them.

use std::fmt;

use alloy_primitives::B256;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{amount::Amount, schema};

/// Which way a transfer goes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum BridgeDirection {
    /// From the wallet on the other chain into the Market.
    #[default]
    Deposit,
    /// From the Market to the wallet on the other chain.
    Withdrawal,
}

/// The body of `POST /v1/bridge/quotes` and `POST /v1/bridge/transfers`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BridgeRequest {
    /// Which way.
    pub direction: BridgeDirection,
    /// The name of the other chain.
    pub chain: String,
    /// All that leaves. The fees are taken out of it.
    pub amount: Amount,
    /// The bridge's fee, such as that of a quote. Without it the bridge is asked, and may take a twentieth of the amount.
    #[serde(default)]
    pub fee: Option<Amount>,
}

/// What a transfer would cost now.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct BridgeQuote {
    /// The name of the other chain.
    pub chain: String,
    /// What would arrive.
    pub arriving: Amount,
    /// The bridge's fee.
    pub fee: Amount,
    /// What a peer takes for sending a withdrawal of a wallet without gas, or zero.
    pub relay_fee: Amount,
    /// The seconds that a delivery usually takes; null if the request has named the fee.
    pub seconds: Option<u32>,
    /// The seconds after which the bridge refunds a transfer that nobody has delivered.
    pub refund_after: u32,
    /// Whom the owner trusts with the tokens, in a sentence.
    pub trust: String,
}

/// How far a transfer is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TransferState {
    /// It is signed, and the tokens have not left.
    #[default]
    Sending,
    /// The tokens are in the bridge.
    Sent,
    /// They have arrived.
    Arrived,
    /// It was not sent in time, so the tokens have not left.
    Expired,
    /// Nobody has delivered it in time, and the bridge owes a refund.
    Unfilled,
    /// The bridge has paid the refund, to the wallet on the chain that the tokens came from.
    Refunded,
}

impl fmt::Display for TransferState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Sending => "not yet sent",
            Self::Sent => "under way",
            Self::Arrived => "arrived",
            Self::Expired => "never sent",
            Self::Unfilled => "awaiting its refund",
            Self::Refunded => "refunded",
        })
    }
}

/// A transfer.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct TransferInfo {
    /// Its id.
    #[schemars(with = "schema::B256")]
    pub id: B256,
    /// Which way it goes.
    pub direction: BridgeDirection,
    /// The name of the other chain.
    pub chain: String,
    /// All that leaves.
    pub amount: Amount,
    /// What arrives.
    pub arriving: Amount,
    /// How far it is.
    pub state: TransferState,
    /// Unix seconds of chain time.
    pub created_at: u64,
    /// The last second in which it can be delivered.
    pub fill_deadline: u64,
    /// The transaction that has sent it, on the chain that it leaves.
    #[schemars(with = "Option<schema::B256>")]
    pub sent_tx: Option<B256>,
    /// The transaction that has delivered or refunded it.
    #[schemars(with = "Option<schema::B256>")]
    pub final_tx: Option<B256>,
    /// Why the last attempt to send or observe it has failed.
    pub problem: Option<String>,
}

impl TransferInfo {
    /// Such as `the deposit of 20 USDC from base`.
    #[must_use]
    pub fn name(&self) -> String {
        match self.direction {
            BridgeDirection::Deposit => format!("the deposit of {} from {}", self.amount, self.chain),
            BridgeDirection::Withdrawal => format!("the withdrawal of {} to {}", self.amount, self.chain),
        }
    }
}

/// The answer of `GET /v1/bridge`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct BridgeInfo {
    /// The names of the chains that the market has routes to.
    pub chains: Vec<String>,
    /// This node's transfers, the latest first.
    pub transfers: Vec<TransferInfo>,
}
