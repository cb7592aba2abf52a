//! Transfers between the market's chain and another.

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_chain::Route;
use sublet_market::bridge::SignedBridgeOrder;

use crate::row;

/// How far a transfer is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BridgeStage {
    /// It is signed, and the tokens have not left.
    Signed,
    /// The tokens are in the bridge.
    Sent,
    /// They have arrived.
    Arrived,
    /// It was not sent in time, and can no longer be.
    Expired,
    /// Nobody has delivered it in time, so the bridge owes a refund.
    Unfilled,
    /// The bridge has paid that refund.
    Refunded,
}

impl BridgeStage {
    /// Whether nothing more will happen.
    #[must_use]
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Arrived | Self::Expired | Self::Refunded)
    }
}

/// One transfer. It is stored before its signatures leave the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BridgeTransfer {
    /// The nonce of its authorization.
    pub id: B256,
    /// The name of the other chain.
    pub chain: String,
    /// Its contracts, which a later network file does not change.
    pub route: Route,
    /// What its owner has signed.
    pub signed: SignedBridgeOrder,
    /// The bridge's id of it.
    pub deposit_id: B256,
    /// The node that sends it for a wallet without gas.
    pub relay_node: Option<B256>,
    /// When it was signed, in the market's chain time.
    pub created_at: u64,
    /// The first block of the origin that can have it. While it is unfilled, the first that was not searched for its refund.
    pub origin_block: u64,
    /// The first block of the destination that can have it.
    pub destination_block: u64,
    /// How far it is.
    pub stage: BridgeStage,
    /// The origin's transaction, if it was found.
    pub sent_tx: Option<B256>,
    /// The transaction that has delivered or refunded it, if it was found.
    pub final_tx: Option<B256>,
    /// Why the last attempt to send or observe it has failed.
    pub problem: Option<String>,
}

impl BridgeTransfer {
    /// Whether it goes into the Market.
    #[must_use]
    pub const fn is_deposit(&self) -> bool {
        self.route.credited_in.is_some()
    }
}

row!(BridgeTransfer, "bridge_transfers", |row| row.id.to_vec());

/// The part of a payment of the bridge that counts as one transfer's refund.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BridgeRefund {
    /// The transfer's id.
    pub transfer: B256,
    /// The payment's transaction.
    pub tx: B256,
    /// The token's coins.
    pub coins: u128,
}

row!(BridgeRefund, "bridge_refunds", |row| row.transfer.to_vec());
