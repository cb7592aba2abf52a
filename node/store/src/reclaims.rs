//! What a provider keeps of its interruptible leases.

use serde::{Deserialize, Serialize};
use sublet_market::interruptible::SignedConsent;

use crate::Row;

/// A lease that this node may take back after a notice. The notice itself is on chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reclaimable {
    /// Its buyer's consent.
    pub signed: SignedConsent,
    /// Whether it is to be taken back.
    pub is_wanted: bool,
}

impl Row for Reclaimable {
    const TABLE: &'static str = "reclaimable";
    const PAST_TABLE: &'static str = "past_reclaimable";

    fn key(&self) -> Vec<u8> {
        self.signed.consent.lease.to_vec()
    }
}
