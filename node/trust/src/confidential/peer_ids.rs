//! Key holders are named by peer id, and launch documents have their node keys.

use libp2p::PeerId;
use sublet_attestation::{Digest, Quorum};
use sublet_infra::confidential::KeyHolders;

use super::error::ConfidentialError;

/// A node's peer id, by which users name it.
pub(super) fn peer_of(node: Digest) -> String {
    sublet_p2p::peer_id(node.0.into()).map_or_else(|_| node.to_string(), |peer| peer.to_string())
}

/// Holders as users name them.
pub(super) fn named(quorum: &Quorum) -> KeyHolders {
    KeyHolders {
        peers: quorum.holders.iter().map(|holder| peer_of(holder.node)).collect(),
        threshold: Some(quorum.threshold),
    }
}

/// A peer id, or a multiaddress that ends with one.
pub(super) fn node_of(given: &str) -> Result<Digest, ConfidentialError> {
    let peer = given.trim().rsplit('/').next().and_then(|id| id.parse::<PeerId>().ok());
    let node = peer.as_ref().and_then(sublet_p2p::node_key);
    node.map(|node| node.0.into()).ok_or_else(|| ConfidentialError::HolderId { given: given.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_holder_is_named_by_its_peer_id_or_its_address() {
        let peer = libp2p::identity::Keypair::ed25519_from_bytes([7; 32]).unwrap().public().to_peer_id();
        let node = node_of(&peer.to_string()).unwrap();
        assert_eq!(peer_of(node), peer.to_string());
        assert_eq!(node_of(&format!("/ip4/192.0.2.1/tcp/4001/p2p/{peer}")).unwrap(), node);
        assert!(node_of("0x1234").unwrap_err().to_string().contains("sublet node status"));
    }
}
