//! Maintenance notices: a provider announces that a machine will be down, and its buyer waits for it.

use alloy_primitives::{B256, B512};
use serde::{Deserialize, Serialize};

/// The longest maintenance that a buyer waits for, whatever an offer states. Seconds.
pub const MAX_MAINTENANCE_SECONDS: u64 = 3_600;

/// Separates these signatures from all others of a node's key.
const DOMAIN: &[u8] = b"sublet maintenance 1";

/// A provider's notice that the machine of a lease may be down from now on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MaintenanceNotice {
    /// The lease.
    pub lease: B256,
    /// When the machine runs again at the latest, Unix seconds of chain time.
    pub until: u64,
    /// By the provider's node, ed25519 (RFC 8032), over [`MaintenanceNotice::signed`].
    pub signature: B512,
}

impl MaintenanceNotice {
    /// The bytes that the provider's node signs.
    #[must_use]
    pub fn signed(lease: B256, until: u64) -> Vec<u8> {
        [DOMAIN, lease.as_slice(), &until.to_be_bytes()].concat()
    }
}
