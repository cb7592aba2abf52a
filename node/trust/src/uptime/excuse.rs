//! Whether a machine that does not answer is down by its buyer's wish.

use std::time::Duration;

use alloy_primitives::B256;
use ring::signature::{ED25519, UnparsedPublicKey};
use sublet_core::{Core, moves::inquire};
use sublet_market::{
    inquiry::{Inquiry, Reply},
    stop::StopNotice,
};
use tokio::time::timeout;

/// How long each party may take: a vote is due within its slot.
const ANSWER_LIMIT: Duration = Duration::from_secs(4);

/// The nodes of a lease's parties.
#[derive(Debug, Clone, Copy, serde::Serialize, serde::Deserialize)]
pub(super) struct Parties {
    pub(super) buyer: B256,
    pub(super) provider: B256,
}

/// Whether the buyer has signed that its machine need not answer at `moment`. The buyer's own answer is the newest, so the
/// provider's copy counts only without one.
pub(super) async fn is_excused(core: &Core, lease: B256, parties: Parties, moment: u64) -> bool {
    let until = async |node| {
        let asked = timeout(ANSWER_LIMIT, inquire(core, node, lease, &Inquiry::StopNotice { lease })).await;
        let Ok(Ok((Reply::Stopped(notice), _))) = asked else { return None };
        signed_until(&notice, lease, parties.buyer)
    };
    let (own, copy) = tokio::join!(until(parties.buyer), until(parties.provider));
    own.or(copy).is_some_and(|until| moment < until)
}

/// The end of a notice, if the node `buyer` has signed it for this lease.
fn signed_until(notice: &StopNotice, lease: B256, buyer: B256) -> Option<u64> {
    let signed = StopNotice::signed(lease, notice.until);
    let key = UnparsedPublicKey::new(&ED25519, buyer);
    key.verify(&signed, notice.signature.as_slice()).ok().map(|()| notice.until)
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B512;
    use ring::signature::{Ed25519KeyPair, KeyPair as _};

    use super::*;

    #[test]
    fn a_provider_can_neither_forge_nor_prolong_nor_reuse_a_notice() {
        let [buyer, provider] = [1, 2].map(|n| Ed25519KeyPair::from_seed_unchecked(&[n; 32]).unwrap());
        let (lease, node) = (B256::repeat_byte(7), B256::from_slice(buyer.public_key().as_ref()));
        let by = |key: &Ed25519KeyPair| {
            let signature = B512::from_slice(key.sign(&StopNotice::signed(lease, 500)).as_ref());
            StopNotice { lease, until: 500, signature }
        };
        assert_eq!(signed_until(&by(&buyer), lease, node), Some(500));
        assert_eq!(signed_until(&by(&provider), lease, node), None);
        assert_eq!(signed_until(&StopNotice { until: 900, ..by(&buyer) }, lease, node), None);
        assert_eq!(signed_until(&by(&buyer), B256::repeat_byte(8), node), None);
    }
}
