//! Providers that settle themselves: what they are given for it, and what becomes of it.
//!
//! Who does not know this node's account declines its ask and wants a mandate: the accept that the offer comes to, signed by
//! this node as the bid's settler. With it that provider, and no other, opens the lease, at that rate and until that
//! second. Several may have one for the same bid: the contract settles a bid once. What was given is on disk before it is
//! sent, and a bid is not over before its last mandate is.

use alloy_primitives::B256;
use sublet_base::{failpoint, history::Outcome, phase::BuyerPhase};
use sublet_core::EngineError;
use sublet_market::{Accept, Domain, MarketEvent, Offer, Order as _, Quote, Signed, TradeRequest};
use sublet_store::{ChainLease, Ending, Purchase};

use super::Buyer;

/// Mandates of one bid that are remembered: more than a round of asking gives away.
const MOST: usize = 32;

impl Buyer {
    /// The ask that binds this node, unless the bid was cancelled meanwhile, or another key settles it.
    pub(super) async fn buy(
        &self,
        purchase: &Purchase,
        quote: &Quote,
    ) -> Result<Option<TradeRequest>, EngineError> {
        let (bid, id) = (&purchase.bid.order, purchase.id);
        // What is sold on is settled together with its sale, by this node alone.
        if bid.settler != self.core.account.key() || purchase.serves.is_some() {
            return Ok(None);
        }
        let manifest = purchase.manifest.canonical_bytes().map_err(EngineError::input)?;
        let settle_by = self.core.now().saturating_add(self.core.pace.settlement_time());
        let offer = (&quote.offer.order, quote.digest);
        let accept = Accept::of((bid, id), offer, quote.rate, settle_by.min(bid.valid_until));
        let mandate = self.core.account.sign(accept).await?;
        let mut is_given = false;
        self.update(id, |p| {
            if p.phase == BuyerPhase::Seeking && p.ending.is_none() {
                note_given(p, mandate.clone(), &quote.offer);
                is_given = true;
            }
        })?;
        failpoint::reach(&["buyer.mandate.noted"]);
        let (bid, spec) = (purchase.bid.clone(), purchase.spec.clone());
        let mandate = Box::new(mandate);
        Ok(is_given.then_some(TradeRequest::Buy { bid, spec, manifest, mandate }))
    }

    /// The lease is on chain, whoever has settled it, and with whom.
    pub(super) fn note_leased(&self, id: B256) -> Result<(), EngineError> {
        let lease = self.core.store.get::<ChainLease>(id.as_slice())?;
        self.auctions.close(&id);
        self.update(id, |p| {
            p.phase = BuyerPhase::Leased;
            let Some(lease) = &lease else { return };
            p.settle_tx = p.settle_tx.or(lease.opening().map(|opened| opened.tx));
            if p.settled_at == 0 {
                // By its provider.
                p.settled_at = self.core.now();
            }
            let is_its = |accept: &Signed<Accept>| accept.order.provider == lease.view.provider;
            if !p.accept.as_ref().is_some_and(is_its) {
                // One that had a mandate, and whose answer was lost or came later than another's.
                p.accept = p.mandates.iter().rfind(|mandate| is_its(mandate)).cloned();
                p.offer = None;
            }
            p.offer = offer_of(p, lease, &self.core.chain.domain()).or(p.offer.take());
            p.mandated.clear();
        })
    }

    /// Looks for another provider, if one is wanted still. One that has accepted, was to settle and did not is as good as one that
    /// is silent.
    pub(super) fn seek_again(&self, id: B256) -> Result<(), EngineError> {
        let purchase = self.purchase_of(id)?;
        // What was to be sold on was not sold.
        if purchase.ending.is_some() || purchase.serves.is_some() {
            return self.conclude(id, BuyerPhase::Cancelled);
        }
        if let Some(accept) = purchase.accept.filter(|_| purchase.settle_from > 0) {
            let accept = accept.order;
            self.note_provider(accept.provider, accept.node, Outcome::Unanswered, accept.settle_by);
        }
        self.update(id, |p| {
            p.phase = BuyerPhase::Seeking;
            p.accept = None;
            p.offer = None;
            p.settle_from = 0;
        })
    }
}

/// Up to when a provider may settle a bid by itself, chain time; 0 if none may.
pub(super) fn mandated_until(purchase: &Purchase) -> u64 {
    purchase.mandates.iter().map(|mandate| mandate.order.settle_by).max().unwrap_or(0)
}

fn note_given(purchase: &mut Purchase, mandate: Signed<Accept>, offer: &Signed<Offer>) {
    if purchase.mandates.len() >= MOST {
        purchase.mandates.remove(0);
    }
    purchase.mandates.push(mandate);
    purchase.mandated.retain(|known| known != offer);
    if purchase.mandated.len() >= MOST {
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
