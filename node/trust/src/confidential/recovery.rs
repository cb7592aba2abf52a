//! Finds the launch document of a lease that this node has adopted from the chain, as after a restore from a backup.
//!
//! The provider has a copy. Half of its salt is a MAC under the node key, by which the buyer recognises it as its own.

use alloy_primitives::B256;
use ring::hmac;
use sublet_attestation::{Digest, Launch, peer};
use sublet_buyer::Buyer;
use sublet_core::{Core, EngineError};
use sublet_store::Purchase;

use super::{holding::Holding, set_launch, wire::ask_peer};

const PURPOSE: &[u8] = b"sublet launch salt 1";
/// The salt's first bytes stay random.
const RANDOM_BYTES: usize = 16;

/// The document with its MAC.
pub(super) fn marked(key: &hmac::Key, mut launch: Launch) -> Launch {
    launch.salt.0[RANDOM_BYTES..].fill(0);
    let tag = hmac::sign(key, &[PURPOSE, &launch.digest().0].concat());
    launch.salt.0[RANDOM_BYTES..].iter_mut().zip(tag.as_ref()).for_each(|(to, byte)| *to = *byte);
    launch
}

/// Compares hashes, so that the time of the comparison tells nothing of the MAC.
fn is_marked(key: &hmac::Key, launch: &Launch) -> bool {
    marked(key, launch.clone()).digest() == launch.digest()
}

/// Asks the node `provider`, and stores the answer. `None` leaves the machine an ordinary one, which is not shown as confidential.
pub(super) async fn recover(
    core: &Core,
    holding: &Holding,
    buyer: &Buyer,
    purchase: &Purchase,
    provider: B256,
) -> Result<Option<Launch>, EngineError> {
    // A machine that has told its name has let this node in under its provider's host key.
    if !purchase.adopted || purchase.manifest.hostname.is_some() {
        return Ok(None);
    }
    let request = peer::Request::Launch { lease: Digest::from(purchase.id.0) };
    let Ok(peer::Answer::Launch(launch)) = ask_peer(core, provider, &request).await else { return Ok(None) };
    if !is_marked(&holding.node_secret()?, &launch) {
        return Ok(None);
    }
    buyer.purchases.update(purchase.id, |purchase| {
        set_launch(&mut purchase.manifest, &launch);
        purchase.access = None;
    })?;
    Ok(Some(*launch))
}

#[cfg(test)]
mod tests {
    use sublet_attestation::{ImageMeasurement, Images, MinimumTcb};

    use super::*;

    #[test]
    fn only_an_unchanged_document_of_this_node_is_recognised() {
        let [ours, theirs] = [1, 2].map(|byte| hmac::Key::new(hmac::HMAC_SHA256, &[byte; 32]));
        let images = Images {
            hardware: ImageMeasurement { memory: [1; 48].into(), reset_address: 1 },
            emulated: None,
        };
        let (salt, min_tcb) = (Digest::from([7; 32]), MinimumTcb::NONE);
        let launch =
            marked(&ours, Launch { salt, images, min_tcb, login_keys: salt, quorum: None, workload: None });
        assert!(is_marked(&ours, &launch) && !is_marked(&theirs, &launch));
        assert!(!is_marked(&ours, &Launch { login_keys: Digest::default(), ..launch }));
    }
}
