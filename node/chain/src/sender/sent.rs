//! The lasting record of a key's transactions. No RPC method lists them, and those that failed leave no log.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use sublet_market::relay::Direction;

use super::Flight;
use crate::{payment_call::relay_name, receipt::Receipt};

/// Hashes that are kept of one nonce. Each replacement raises the fee by an eighth, so the cap on fees comes first.
const MAX_HASHES: usize = 64;

/// All that a key has signed with one nonce. At most one of them is mined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    /// The key.
    pub from: Address,
    /// The nonce.
    pub nonce: u64,
    /// The function of the newest.
    pub call: String,
    /// Their hashes, the newest last.
    pub hashes: Vec<B256>,
    /// What the last receipt that was read says.
    pub mined: Option<Mined>,
}

/// A transaction in a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mined {
    /// Its hash.
    pub tx: B256,
    /// The block's number.
    pub block: u64,
    /// All that its sender has paid, in wei.
    #[serde(with = "sublet_market::text_number")]
    pub fee_wei: u128,
    /// Whether it has reverted.
    pub failed: bool,
    /// Whether it was read at a depth that no reorganisation reaches.
    pub is_final: bool,
}

impl Sent {
    /// The record of a nonce once `flight` is signed. The earlier versions stay, since any of them may be mined.
    #[must_use]
    pub fn with(earlier: Option<Self>, flight: &Flight) -> Self {
        let mut hashes = earlier.map(|sent| sent.hashes).unwrap_or_default();
        hashes.retain(|hash| !flight.hashes.contains(hash));
        hashes.extend(&flight.hashes);
        hashes.drain(..hashes.len().saturating_sub(MAX_HASHES));
        Self { from: flight.from, nonce: flight.nonce, call: flight.call.clone(), hashes, mined: None }
    }

    /// Whether it relays another wallet's order, which pays a fee in tokens.
    #[must_use]
    pub fn is_relay(&self) -> bool {
        [Direction::Deposit, Direction::Withdrawal].map(relay_name).contains(&self.call.as_str())
    }
}

impl Mined {
    /// `None` for a receipt without a block.
    pub(crate) fn of(receipt: &Receipt) -> Option<Self> {
        Some(Self {
            tx: receipt.transaction_hash,
            block: receipt.block_number?,
            fee_wei: receipt.fee_wei(),
            failed: !receipt.status(),
            is_final: false,
        })
    }
}
