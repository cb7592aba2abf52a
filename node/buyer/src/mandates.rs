//! Providers that settle themselves: what they are given for it, and what becomes of it.
//!
//! Who does not know this node's account declines its ask and wants a mandate: the accept that the offer comes to, signed by
//! this node as the bid's settler. With it that provider, and no other, opens the lease, at that rate and until that
//! second. Several may have one for the same bid: the contract settles a bid once. What was given is on disk before it is
//! sent, and a bid is not over before its last mandate is.

use sublet_base::phase::BuyerPhase;
use sublet_market::{Accept, Domain, MarketEvent, Offer, Order as _, Signed};
use sublet_store::{ChainLease, Ending, Purchase};

/// Mandates of one bid that are remembered: more than a round of asking gives away.
const MAX_KEPT: usize = 32;

/// Up to when a provider may settle a bid by itself, chain time; 0 if none may.
pub(super) fn mandated_until(purchase: &Purchase) -> u64 {
    purchase.mandates.iter().map(|mandate| mandate.order.settle_by).max().unwrap_or(0)
}

pub(super) fn note_mandate(purchase: &mut Purchase, mandate: Signed<Accept>, offer: &Signed<Offer>) {
    if purchase.mandates.len() >= MAX_KEPT {
        purchase.mandates.remove(0);
    }
    purchase.mandates.push(mandate);
    purchase.mandated.retain(|known| known != offer);
    if purchase.mandated.len() >= MAX_KEPT {
        purchase.mandated.remove(0);
    }
    purchase.mandated.push(offer.clone());
}

/// The offer that a lease has come of, also where its provider has settled without an answer.
pub(super) fn offer_of(purchase: &Purchase, lease: &ChainLease, domain: &Domain) -> Option<Signed<Offer>> {
    let MarketEvent::LeaseOpened { offer: taken, .. } = lease.opening()?.event else { return None };
    purchase.offer.iter().chain(&purchase.mandated).find(|offer| offer.order.digest(domain) == taken).cloned()
}

/// From when on this node settles an accept itself: at once, unless its provider has a mandate. That one is given half of
/// the time; then whoever wants the lease sends the other's word, so that neither has an option on the other.
pub(super) fn settle_from(purchase: &Purchase, accept: &Accept, now: u64) -> u64 {
    let is_mandated = |mandate: &Signed<Accept>| {
        mandate.order.provider == accept.provider && mandate.order.settle_by == accept.settle_by
    };
    if !purchase.mandates.iter().any(is_mandated) {
        return 0;
    }
    now.saturating_add(accept.settle_by.saturating_sub(now) / 2)
}

/// A bid that is cancelled while a provider may still settle it ends when none may, or is closed once it is a lease.
pub(super) fn cancel_mandated(purchase: &mut Purchase, now: u64) -> bool {
    let may_come = purchase.phase == BuyerPhase::Seeking && now <= mandated_until(purchase);
    if may_come {
        purchase.ending = Some(Ending::Close);
    }
    may_come
}
