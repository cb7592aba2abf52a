//! Leases that this node settles itself: of buyers that nothing speaks for, an accept is a sale.
//!
//! An accept that its buyer settles is a free option: it holds capacity, and the buyer may let it lapse. So a buyer that is
//! unknown here sends a mandate: the accept, made out and signed by the bid's settler. The contract takes that in place of
//! the settler's call, and this node sends the transaction at once, and pays its gas. The same goes for a bid that names
//! this node, or nobody, as its settler. The mandate is on disk with the promise, before the answer and the transaction;
//! the contract settles a bid once, whoever sends it.

use alloy_primitives::Address;
use sublet_chain::{ChainError, Denial, Purpose};
use sublet_market::{Accept, Bid, Decline, DeclineCode, Signed};

use super::Admission;
use crate::{
    declines::{busy, decline},
    promises,
};

impl Admission {
    /// Whether a bid lets this node settle with its own accept.
    pub fn may_settle(&self, settler: Address) -> bool {
        settler.is_zero() || [self.core.account.key(), self.core.account.maker()].contains(&settler)
    }

    /// Buyers that nothing speaks for get no option, unless this node has lost too much gas on their mandates to take more.
    pub(super) fn check_settler(
        &self,
        bid: &Bid,
        unknown: bool,
        mandate: Option<&Signed<Accept>>,
    ) -> Result<(), Decline> {
        let text = match (self.config.settle_for_unknown, mandate) {
            (true, None) if unknown && !self.may_settle(bid.settler) && self.pays_for_unknown()? => {
                "this provider settles itself what buyers without points or a lease here ask for"
            }
            (false, Some(_)) => {
                "this provider leaves the settlement, and its gas, to the buyer: get gas, or rent elsewhere"
            }
            _ => return Ok(()),
        };
        Err(decline(DeclineCode::Mandate, text))
    }

    fn pays_for_unknown(&self) -> Result<bool, Decline> {
        let losses = self.core.chain.relay_losses().map_err(|e| busy(&e))?;
        Ok(losses.until_room(false, self.core.now()) == 0)
    }

    /// Whether the gate lets this node settle a bid by the second `settle_by`, chain time.
    pub(super) async fn check_gate(&self, bid: &Bid, unknown: bool, settle_by: u64) -> Result<(), Decline> {
        let buyer = promises::requester_of(bid, unknown);
        let expires_at = settle_by.min(bid.valid_until);
        let checked = Box::pin(self.core.chain.check_request(buyer, Purpose::Settlement, expires_at)).await;
        checked.map_err(|error| match &error {
            ChainError::Denied(Denial::TooLate { .. }) => decline(DeclineCode::Malformed, &error.to_string()),
            ChainError::Denied(_) => decline(DeclineCode::Backoff, &error.to_string()),
            _ => busy(&error),
        })
    }

    /// Whether the contract will take a mandate for `accept`, which is what this node would sign.
    pub(super) async fn check_mandate(
        &self,
        bid: &Bid,
        accept: &Accept,
        mandate: &Signed<Accept>,
    ) -> Result<(), Decline> {
        let refused = |text: &str| Err(decline(DeclineCode::Malformed, text));
        if mandate.order != *accept {
            return refused("the mandate is for other terms than this offer's");
        }
        let signer = mandate.signer(&self.core.chain.domain());
        let signer = signer.map_err(|e| decline(DeclineCode::Malformed, &e.to_string()))?;
        if signer != bid.settler
            && !self.core.chain.signs_for(bid.settler, signer).await.map_err(|e| busy(&e))?
        {
            return refused("the mandate is not signed by the bid's settler");
        }
        Ok(())
    }

    /// What this node settles with, if it does.
    pub(super) fn mandate_of(
        &self,
        bid: &Bid,
        accept: &Signed<Accept>,
        given: Option<Signed<Accept>>,
    ) -> Option<Signed<Accept>> {
        given.or_else(|| self.may_settle(bid.settler).then(|| accept.clone()))
    }
}
