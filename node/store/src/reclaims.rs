//! What a provider keeps of its interruptible leases.

use serde::{Deserialize, Serialize};
use sublet_market::interruptible::SignedConsent;

use crate::row;

/// A lease that this node may take back after a notice. The notice itself is on chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reclaimable {
    /// Its buyer's consent.
    pub signed: SignedConsent,
    /// Whether it is to be taken back.
    pub is_wanted: bool,
}

row!(Reclaimable, "reclaimable", |row| row.signed.consent.lease.to_vec());
