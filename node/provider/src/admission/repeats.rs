//! Answers repeated asks idempotently.
//!
//! While the accept can be settled, the answer is the same. Once it cannot, the bid is one like any other: its buyer waits
//! if it let the accept lapse (holds.rs), and does not if a reorganisation has taken its settlement back.

use alloy_primitives::B256;
use sublet_base::phase::ProviderPhase;
use sublet_market::{Accept, Bid, Decline, DeclineCode, Order as _, Signed};
use sublet_store::{Promise, StoreError};

use super::{Admission, Request};
use crate::declines::{busy, decline};

/// What an earlier accept for the same bid means for this ask.
#[derive(Debug, PartialEq, Eq)]
enum Earlier {
    /// It can be settled, and is given again.
    Stands,
    /// It can be settled, for an offer of another series.
    Elsewhere,
    /// Whether it was settled in time is not known yet.
    Unclear,
    /// It was not, or that was taken back: the bid may have another.
    Over,
}

fn classify(promise: &Promise, series: u64, now: u64) -> Earlier {
    match promise.phase {
        ProviderPhase::Lapsed => Earlier::Over,
        ProviderPhase::Held if promise.accept.order.settle_by <= now => Earlier::Unclear,
        ProviderPhase::Held if promise.is_sublet() => Earlier::Unclear,
        ProviderPhase::Held if promise.series == series => Earlier::Stands,
        ProviderPhase::Held => Earlier::Elsewhere,
        // The chain shows no lease, and this node has seen one: a reorganisation has just taken it.
        ProviderPhase::Leased | ProviderPhase::Done => Earlier::Unclear,
    }
}

impl Admission {
    /// The answer to a question that was answered before: it may have been lost, and this node restarted
    /// since, so that it knows the offer no more and sells what it holds for this buyer to nobody.
    pub(super) fn repeated_answer(
        &self,
        node: B256,
        bid: &Signed<Bid>,
        offer: B256,
    ) -> Result<Option<Signed<Accept>>, Decline> {
        let id = bid.order.digest(&self.core.chain.domain());
        let promise = self.core.store.get::<Promise>(id.as_slice()).map_err(|e| busy(&e))?;
        Ok(promise
            .filter(|p| p.bid.order.node == node && p.phase == ProviderPhase::Held)
            // With our accept its buyer could open its lease without the counterparty's.
            .filter(|p| !p.is_sublet() || p.settled_at > 0)
            .map(|p| p.accept)
            .filter(|accept| accept.order.offer == offer && accept.order.settle_by > self.core.now()))
    }

    /// The same bid asked twice gets the same promise while it can still be settled, for the offer that is asked now:
    /// the first answer may have been lost, and the offer renewed meanwhile.
    pub(super) async fn earlier_accept(&self, request: &Request) -> Result<Option<Signed<Accept>>, Decline> {
        let Some(promise) = self.core.store.find::<Promise>(request.id.as_slice()).map_err(|e| busy(&e))?
        else {
            return Ok(None);
        };
        match classify(&promise, request.offer.signed.order.series, self.core.now()) {
            Earlier::Stands => self.renew_accept(request, promise.accept).await.map(Some),
            Earlier::Over => Ok(None),
            Earlier::Elsewhere => {
                Err(decline(DeclineCode::Backoff, "this bid is accepted here already, for another offer"))
            }
            Earlier::Unclear => {
                let text = "whether an earlier accept for this bid was settled is not clear yet: ask again in a moment";
                Err(decline(DeclineCode::Busy, text))
            }
        }
    }

    async fn renew_accept(
        &self,
        request: &Request,
        earlier: Signed<Accept>,
    ) -> Result<Signed<Accept>, Decline> {
        if earlier.order.offer == request.offer_digest {
            return Ok(earlier);
        }
        let accept = self.core.account.sign(Accept { offer: request.offer_digest, ..earlier.order }).await;
        let accept = accept.map_err(|e| busy(&e))?;
        let offer = request.offer.signed.clone();
        let renewed = accept.clone();
        let update = self.core.store.update::<Promise>(request.id.as_slice(), |promise| {
            promise.accept = renewed;
            promise.offer = offer;
        });
        update.map_err(|e| busy(&e))?;
        Ok(accept)
    }

    /// Writes a new promise, in place of an earlier one for the same bid, which may be with the past ones.
    pub(super) fn record(&self, promise: &Promise) -> Result<(), StoreError> {
        let key = promise.id.as_slice();
        if self.core.store.restore::<Promise>(key, |earlier| earlier.clone_from(promise))? {
            return Ok(());
        }
        self.core.store.put(promise)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sublet_core::samples::{SETTLE_BY, promise};

    #[test]
    fn a_bid_gets_one_accept_at_a_time() {
        let at = |phase, series, now| classify(&promise(phase), series, now);
        let series = promise(ProviderPhase::Held).series;
        assert_eq!(at(ProviderPhase::Held, series, SETTLE_BY - 1), Earlier::Stands);
        assert_eq!(at(ProviderPhase::Held, series + 1, SETTLE_BY - 1), Earlier::Elsewhere);
        for now in [SETTLE_BY, SETTLE_BY + 1_000] {
            assert_eq!(
                at(ProviderPhase::Held, series, now),
                Earlier::Unclear,
                "it may be in a block not yet read"
            );
        }
        for phase in [ProviderPhase::Leased, ProviderPhase::Done] {
            assert_eq!(at(phase, series, SETTLE_BY - 1), Earlier::Unclear, "the machine may still be there");
        }
    }

    #[test]
    fn a_bid_whose_settlement_was_taken_back_may_have_another_accept() {
        let lapsed = promise(ProviderPhase::Lapsed);
        assert_eq!(classify(&lapsed, lapsed.series, SETTLE_BY + 1), Earlier::Over);
    }
}
