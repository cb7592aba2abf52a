//! One version of one of this node's offers.

use alloy_primitives::B256;
use sublet_market::{Offer, Signed};

/// An offer that was signed and has not expired.
#[derive(Debug, Clone)]
pub struct LiveOffer {
    /// Its digest.
    pub digest: B256,
    /// The offer.
    pub signed: Signed<Offer>,
    /// Our own book counts it.
    pub(super) counted: bool,
    /// Heard by at least one peer.
    pub(super) published: bool,
}

impl LiveOffer {
    pub(super) fn unpublished(digest: B256, signed: Signed<Offer>) -> Self {
        Self { digest, signed, counted: false, published: false }
    }
}
