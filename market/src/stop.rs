//! Stop notices: a buyer states that its machine is down by its own wish, so that validators abstain.

use alloy_primitives::{B256, B512};
use serde::{Deserialize, Serialize};

/// Separates these signatures from all others of a node's key.
const DOMAIN: &[u8] = b"sublet stop 1";

/// A buyer's statement that it does not expect the machine of a lease to answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StopNotice {
    /// The lease.
    pub lease: B256,
    /// From when on the machine must answer, Unix seconds of chain time. A time in the past excuses nothing.
    pub until: u64,
    /// By the buyer's node, ed25519 (RFC 8032), over [`StopNotice::signed`].
    pub signature: B512,
}

impl StopNotice {
    /// The bytes that the buyer's node signs.
    #[must_use]
    pub fn signed(lease: B256, until: u64) -> Vec<u8> {
        [DOMAIN, lease.as_slice(), &until.to_be_bytes()].concat()
    }
}
