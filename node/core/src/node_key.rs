//! Signatures with this node's libp2p key.

use alloy_primitives::B512;
use sublet_base::home::Home;

use crate::error::LocalError;

/// The Ed25519 signature of `bytes`.
pub fn sign(home: &Home, bytes: &[u8]) -> Result<B512, LocalError> {
    let signed = home.node_identity().map_err(LocalError::Home)?.sign(bytes).ok();
    signed.and_then(|signed| signed.as_slice().try_into().ok()).ok_or(LocalError::NodeKey)
}
