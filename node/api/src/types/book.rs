//! What the API says of the order book, and of orders that leave it.

use alloy_primitives::B256;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::Resources;

use crate::{amount::Amount, schema};

/// `GET /v1/book/digest`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct BookDigest {
    /// The sum, modulo 2^256, of the digests of all orders in the node's book: offers, unexpired cancels and bids. Two
    /// nodes with the same digest have the same orders. The sum does not resist a maker who searches for collisions.
    #[schemars(with = "schema::B256")]
    pub digest: B256,
    /// How many offers they are.
    pub offers: usize,
    /// How many bids.
    pub bids: usize,
}

/// How full the book is.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct BookSize {
    /// Live offers.
    pub offers: usize,
    /// Live bids.
    pub bids: usize,
}

/// An entry of `GET /v1/prices`: what somebody's machine was let for.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct PriceInfo {
    /// When the lease was settled, chain time.
    pub at: u64,
    /// What one unit was to have.
    #[schemars(with = "schema::Resources")]
    pub unit: Resources,
    /// Price of one unit, base units a second.
    pub price_per_second: Amount,
}

/// What the offers in the book failed on.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Explained {
    /// Offers in the book.
    pub offers: usize,
    /// Those that fit.
    pub fit: usize,
    /// How many offers fail on each rule.
    pub failed: Vec<FailedRule>,
    /// All of it in plain words, with the nearest miss.
    pub text: String,
}

/// A rule and how many offers fail on it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct FailedRule {
    /// The rule's stable name.
    pub rule: String,
    /// Offers that fail on it.
    pub offers: usize,
}

/// `DELETE /v1/bids/{id}`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct CancelledBid {
    /// The bid.
    #[schemars(with = "schema::B256")]
    pub id: B256,
    /// Always.
    pub cancelled: bool,
    /// Until when a provider that holds an accept for the bid may still open its lease, which is then closed; `null` if nobody
    /// may. Unix seconds.
    pub may_be_settled_until: Option<u64>,
}

/// `DELETE /v1/offers/{series}`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct CancelledOffer {
    /// The line of offers.
    pub series: String,
    /// Always.
    pub cancelled: bool,
}
