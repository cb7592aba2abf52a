//! Leases that this node settles itself: of buyers that nothing speaks for, an accept is a sale.
//!
//! An accept that its buyer settles is a free option: it holds capacity, and the buyer may let it lapse. So a buyer that is
//! unknown here sends a mandate: the accept, made out and signed by the bid's settler. The contract takes that in place of
//! the settler's call, and this node sends the transaction at once, and pays its gas. The same goes for a bid that names
//! this node, or nobody, as its settler. The mandate is on disk with the promise, before the answer and the transaction;
//! the contract settles a bid once, whoever sends it.

use alloy_primitives::{Address, B256};
use sublet_base::failpoint;
use sublet_chain::{Call, ChainError, Denial, Purpose, Requester};
use sublet_market::{Accept, Bid, Decline, DeclineCode, LeaseState, Signed};
use sublet_store::Promise;

use super::{
    Provider,
    declines::{busy, decline},
};
use crate::EngineError;

/// What the contract says where it is the buyer who has not kept its word.
const OF_BUYERS: [&str; 4] = ["BuyerFunds", "EpochMismatch", "DailyLimitReached", "BeyondVoucherEnd"];

fn requester_of(bid: &Bid, unknown: bool) -> Requester {
    Requester { account: bid.buyer, node: bid.node, is_known: !unknown }
}

impl Provider {
    /// Whether a bid lets this node settle with its own word.
    pub(crate) fn may_settle(&self, settler: Address) -> bool {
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
            (true, None) if unknown && !self.may_settle(bid.settler) && self.pays_for_strangers()? => {
                "this provider settles itself what buyers without points or a lease here ask for"
            }
            (false, Some(_)) => {
                "this provider leaves the settlement, and its gas, to the buyer: get gas, or rent elsewhere"
            }
            _ => return Ok(()),
        };
        Err(decline(DeclineCode::Mandate, text))
    }

    fn pays_for_strangers(&self) -> Result<bool, Decline> {
        let losses = self.core.chain.relay_losses().map_err(|e| busy(&e))?;
        Ok(losses.until_room(false, self.core.now()) == 0)
    }

    /// Whether the gate lets this node settle a bid by the second `settle_by`, chain time.
    pub(super) async fn check_gate(&self, bid: &Bid, unknown: bool, settle_by: u64) -> Result<(), Decline> {
        let (buyer, expires_at) = (requester_of(bid, unknown), settle_by.min(bid.valid_until));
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

    /// Opens the lease. Safe to repeat: the chain is asked first, and a bid is settled once.
    pub(super) async fn settle(&self, id: B256) -> Result<(), EngineError> {
        let Some(promise) = self.core.store.get::<Promise>(id.as_slice())? else { return Ok(()) };
        let Some(mandate) = promise.mandate.clone() else { return Ok(()) };
        let view = self.core.chain.lease(id).await?;
        match view.state {
            LeaseState::None => {}
            LeaseState::Ended if view.buyer.is_zero() => {
                tracing::warn!(lease = %id, "its buyer has cancelled what it had ordered");
                return self.note_refused(id);
            }
            // By a transaction of ours that was cut off, or by the buyer; the follower tells the rest.
            LeaseState::Opened | LeaseState::Active | LeaseState::Ended => return self.note_settled(id),
        }
        let is_sublet = promise.is_sublet();
        let buyer = requester_of(&promise.bid.order, promise.unknown_buyer);
        let signer = promise.bid.named_signer();
        let call = if is_sublet {
            self.reseller.settlement_of(promise, mandate)?
        } else {
            Some(Call::Settle { bid: promise.bid, accept: mandate })
        };
        let Some(call) = call else { return self.note_partner_failed(id) };
        match self.core.settle_bid(buyer, signer, call).await {
            Ok(report) => {
                let (tx, gas) = (report.hash, report.gas_used);
                tracing::info!(lease = %id, %tx, gas, "settled what its buyer has ordered");
                failpoint::reach(&["provider.settle.mined"]);
                self.reseller.note_bought(id, tx)?;
                self.note_settled(id)
            }
            // It may be in a block to come: the watcher will tell, or the deadline.
            Err(error) if error.is_unclear() || error.revert_name() == Some("LeaseExists") => {
                self.note_settled(id)
            }
            Err(error) if is_sublet && !error.revert_name().is_none_or(|name| OF_BUYERS.contains(&name)) => {
                self.note_partner_failed(id)?;
                Err(error.into())
            }
            Err(error) if error.revert_name().is_some() => {
                self.note_refused(id)?;
                Err(error.into())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The partner has not kept its word: nothing was sold, and its buyer is not to blame.
    fn note_partner_failed(&self, lease: B256) -> Result<(), EngineError> {
        self.reseller.release(lease)?;
        let now = self.core.now();
        self.update_if_there(lease, |promise| {
            promise.mandate = None;
            promise.refused = true;
            promise.settled_at = now;
        })
    }

    fn note_settled(&self, id: B256) -> Result<(), EngineError> {
        let now = self.core.now();
        self.update_if_there(id, |promise| {
            promise.settled_at = now;
            promise.refused = false;
            promise.trouble = None;
        })
    }

    /// The capacity stays held until the accept's last second: with it the buyer may still settle.
    fn note_refused(&self, id: B256) -> Result<(), EngineError> {
        self.update_if_there(id, |promise| promise.refused = true)
    }
}
