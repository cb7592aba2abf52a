//! A transaction in flight, from its signature until its nonce is used, and its record in the journal.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, Bytes, TxKind};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{Mined, Relayed, Sent};
use crate::{error::JournalError, gate::rules::Losses};

/// Fees in wei per gas (EIP-1559).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fees {
    /// The most that is paid, the tip included.
    #[serde(with = "sublet_market::text_number")]
    pub max: u128,
    /// The tip.
    #[serde(with = "sublet_market::text_number")]
    pub priority: u128,
}

/// A signed transaction and all the hashes that it has had: all that is needed to wait for it, and to replace
/// it by a dearer one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flight {
    /// The chain it is for.
    pub chain_id: u64,
    /// Who sends it.
    pub from: Address,
    /// Its place among the sender's transactions.
    pub nonce: u64,
    /// The function, for messages.
    pub call: String,
    /// The contract, or a creation.
    pub to: TxKind,
    /// Call data or creation code.
    pub input: Bytes,
    /// The native currency that it carries, in wei.
    #[serde(with = "sublet_market::text_number", default)]
    pub value: u128,
    /// The most gas that it may use.
    pub gas: u64,
    /// What it is worth at most, in wei per gas.
    #[serde(with = "sublet_market::text_number", default = "no_limit")]
    pub worth: u128,
    /// What the newest version pays.
    pub fees: Fees,
    /// The newest version, signed.
    pub raw: Bytes,
    /// The hash of each version, the newest last.
    pub hashes: Vec<B256>,
    /// If it is sent for someone else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relayed: Option<Relayed>,
}

fn no_limit() -> u128 {
    u128::MAX
}

/// Where transactions are written down before they are sent, so that a process that starts again waits for
/// those of the one before, and replaces them when they are stuck.
pub trait Journal: std::fmt::Debug + Send + Sync {
    /// All that are written down.
    fn flights(&self) -> Result<Vec<Flight>, JournalError>;
    /// Writes one down, durably, in place of another one with its sender and nonce. It also joins [`Self::sent`].
    fn note(&self, flight: &Flight) -> Result<(), JournalError>;
    /// Forgets one whose nonce is used, or that is given up.
    fn forget(&self, flight: &Flight) -> Result<(), JournalError>;
    /// What a key has signed, by nonce. A journal may drop the oldest.
    fn sent(&self, from: Address) -> Result<Vec<Sent>, JournalError>;
    /// Adds the receipts of some of those nonces.
    fn note_mined(&self, from: Address, receipts: &[(u64, Mined)]) -> Result<(), JournalError>;
    /// What transactions for others have lost.
    fn losses(&self) -> Result<Losses, JournalError>;
    /// Replaces that, durably.
    fn note_losses(&self, losses: &Losses) -> Result<(), JournalError>;
}

/// A journal that ends with the process: for commands whose user sees how their transaction ends. It keeps no past ones.
#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    flights: Mutex<BTreeMap<(Address, u64), Flight>>,
    losses: Mutex<Losses>,
}

impl Journal for Unwritten {
    fn flights(&self) -> Result<Vec<Flight>, JournalError> {
        Ok(self.flights.lock().values().cloned().collect())
    }

    fn note(&self, flight: &Flight) -> Result<(), JournalError> {
        self.flights.lock().insert((flight.from, flight.nonce), flight.clone());
        Ok(())
    }

    fn forget(&self, flight: &Flight) -> Result<(), JournalError> {
        self.flights.lock().remove(&(flight.from, flight.nonce));
        Ok(())
    }

    fn sent(&self, _: Address) -> Result<Vec<Sent>, JournalError> {
        Ok(Vec::new())
    }

    fn note_mined(&self, _: Address, _: &[(u64, Mined)]) -> Result<(), JournalError> {
        Ok(())
    }

    fn losses(&self) -> Result<Losses, JournalError> {
        Ok(self.losses.lock().clone())
    }

    fn note_losses(&self, losses: &Losses) -> Result<(), JournalError> {
        self.losses.lock().clone_from(losses);
        Ok(())
    }
}
