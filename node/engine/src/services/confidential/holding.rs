//! This node as a key holder, and its way to other holders.

use std::{sync::Arc, time::Duration};

use alloy_primitives::B256;
use futures::future::try_join_all;
use libp2p::PeerId;
use parking_lot::Mutex;
use sublet_attestation::{Digest, Holder, KeyHolder, PublicKey, Quorum, SecretKey, Trust, peer};
use sublet_base::home::{Home, read_key};
use sublet_infra::confidential::KeyHolders;

use super::{ConfidentialError, ConfidentialSettings, wire::ask_peer};
use crate::Core;

/// For a holder to be found and to answer.
const HOLDER_LIMIT: Duration = Duration::from_secs(20);
/// Keeps the holder's key apart from every other use of the node key.
const KEY_PURPOSE: &[u8] = b"sublet key holder 1";

pub(super) struct Holding {
    core: Arc<Core>,
    home: Home,
    trust: Trust,
    for_others: bool,
    /// Made at its first use.
    holder: Mutex<Option<KeyHolder>>,
}

/// A node's peer id, by which users name it.
pub(super) fn peer_of(node: Digest) -> String {
    sublet_p2p::peer_id(node.0.into()).map_or_else(|_| node.to_string(), |peer| peer.to_string())
}

impl Holding {
    pub(super) fn new(core: Arc<Core>, home: Home, settings: &ConfidentialSettings) -> Self {
        Self {
            core,
            home,
            trust: settings.trust.clone(),
            for_others: settings.hold_keys,
            holder: Mutex::default(),
        }
    }

    /// Answers the node `from` as a holder.
    pub(super) fn answer(
        &self,
        from: B256,
        request: &peer::Request,
    ) -> Result<peer::Answer, ConfidentialError> {
        if !self.for_others && from != self.core.node {
            return Err(ConfidentialError::HoldsNone);
        }
        let (mut holder, mut rng, now) = (self.holder.lock(), rand::rng(), self.core.now());
        let holder = match &mut *holder {
            Some(holder) => holder,
            none => none.insert(KeyHolder::new(self.secret_key()?, &mut rng)),
        };
        let peer::Request::Release(release) = request else {
            return Ok(peer::Answer::Challenge {
                key: holder.public(),
                nonce: holder.challenge(now, &mut rng),
            });
        };
        let (launch, lease) = (release.launch.digest(), release.attested.claims.lease);
        match holder.release(release, &self.trust, now, &mut rng) {
            Ok((share, verified)) => {
                let (measurement, emulated) = (verified.measurement, verified.emulated);
                tracing::info!(%launch, %lease, %measurement, emulated, "released a share of a disk key");
                Ok(peer::Answer::Share(share))
            }
            Err(error) => {
                tracing::debug!(%launch, %lease, %error, "kept a share of a disk key");
                Err(error.into())
            }
        }
    }

    /// It follows from the node key, so a home's backup has it.
    fn secret_key(&self) -> Result<SecretKey, ConfidentialError> {
        let seed = read_key(&self.home.node_key(), "node key").map_err(|_| ConfidentialError::NodeKey)?;
        let derived =
            ring::hmac::sign(&ring::hmac::Key::new(ring::hmac::HMAC_SHA256, seed.as_ref()), KEY_PURPOSE);
        Ok(SecretKey::derive(derived.as_ref()))
    }

    /// Asks a holder, which may be this node.
    pub(super) async fn ask(
        &self,
        holder: Digest,
        request: &peer::Request,
    ) -> Result<peer::Answer, ConfidentialError> {
        let node = B256::from(holder.0);
        if node == self.core.node {
            return self.answer(node, request);
        }
        let answer = tokio::time::timeout(HOLDER_LIMIT, ask_peer(&self.core, node, request)).await;
        answer.map_err(|_| {
            ConfidentialError::Unreachable(format!("no answer within {} s", HOLDER_LIMIT.as_secs()))
        })?
    }

    /// A holder's key, and a nonce of it.
    pub(super) async fn challenge(&self, holder: Digest) -> Result<(PublicKey, Digest), ConfidentialError> {
        match self.ask(holder, &peer::Request::Challenge).await? {
            peer::Answer::Challenge { key, nonce } => Ok((key, nonce)),
            _ => Err(ConfidentialError::Unexpected),
        }
    }

    /// Asks each holder for its key. The connection authenticates the answer, and shows that the holder is willing.
    pub(super) async fn quorum(&self, wanted: &KeyHolders) -> Result<Quorum, ConfidentialError> {
        let mut nodes = wanted.peers.iter().map(|given| node_of(given)).collect::<Result<Vec<_>, _>>()?;
        if nodes.is_empty() {
            nodes.push(self.core.node.0.into());
        }
        Quorum::check_size(wanted.needed(), nodes.len())?;
        let holders = nodes.into_iter().map(|node| async move {
            match self.challenge(node).await {
                Ok((key, _)) => Ok(Holder { node, key }),
                Err(error) => Err(ConfidentialError::Holder { peer: peer_of(node), why: error.to_string() }),
            }
        });
        let quorum = Quorum { threshold: wanted.needed(), holders: try_join_all(holders).await? };
        quorum.check()?;
        Ok(quorum)
    }
}

/// A peer id, or a multiaddress that ends with one.
fn node_of(given: &str) -> Result<Digest, ConfidentialError> {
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
