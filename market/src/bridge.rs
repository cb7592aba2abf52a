//! Transfers of the market's token between its chain and another, as their owner signs them.

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

use crate::{signature::OrderSignature, text_number};

/// What the owner of the tokens signs. Amounts are the token's smallest coins, and times are Unix seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BridgeOrder {
    /// Who pays, who is credited, and who gets a refund.
    pub owner: Address,
    /// The id of the chain that the tokens leave.
    pub origin: u64,
    /// The id of the chain on which they arrive.
    pub destination: u64,
    /// What enters the bridge.
    #[serde(with = "text_number")]
    pub input: u128,
    /// What arrives. The difference is the bridge's fee.
    #[serde(with = "text_number")]
    pub output: u128,
    /// The peer that sends the order for a wallet without gas, or zero.
    pub relayer: Address,
    /// What the owner pays that peer beside the input.
    #[serde(with = "text_number")]
    pub relay_fee: u128,
    /// The time for which the bridge's fee was quoted.
    pub quoted_at: u32,
    /// The last second in which the order can be sent, on the origin's clock.
    pub valid_until: u32,
    /// The last second in which it can arrive, on the destination's clock.
    pub fill_deadline: u32,
    /// Tells equal orders apart.
    #[serde(with = "text_number")]
    pub salt: u64,
}

impl BridgeOrder {
    /// What leaves the owner's wallet or account.
    pub fn total(&self) -> u128 {
        self.input.saturating_add(self.relay_fee)
    }
}

/// An order that anyone can send, and that has its effect at most once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SignedBridgeOrder {
    /// What is to happen.
    pub order: BridgeOrder,
    /// Over the token's authorization (ERC-3009), whose nonce is a hash of the order.
    pub authorization: OrderSignature,
    /// For an order that leaves the market's chain: over the Market's call that withdraws its total to the owner's wallet.
    pub withdrawal: Option<OrderSignature>,
}

impl SignedBridgeOrder {
    /// An order with its signatures.
    pub fn new(
        order: BridgeOrder,
        authorization: OrderSignature,
        withdrawal: Option<OrderSignature>,
    ) -> Self {
        Self { order, authorization, withdrawal }
    }
}
