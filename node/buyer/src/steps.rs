//! Runs the step that [`decide`](crate::decide) has chosen for a purchase.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_base::{
    failpoint,
    history::{Outcome, Role},
    phase::BuyerPhase,
};
use sublet_chain::{Call, ChainError};
use sublet_core::{EngineError, error::BidError, follower};
use sublet_market::{Accept, LeaseState, Signed, check_settle};
use sublet_runtime::JobEnd;
use sublet_store::{ChainLease, Decline, DeclineReason, Purchase};

use crate::{Buyer, decide::Step, mandates::offer_of, partners::note_end};

impl Buyer {
    pub(super) fn start(self: &Arc<Self>, step: Step, id: B256) {
        let engine = Arc::clone(self);
        let jobs = if step == Step::FetchAccess { &self.polls } else { &self.jobs };
        jobs.start(id, async move {
            let end = match engine.perform(step, id).await {
                Ok(end) => end,
                // It was withdrawn during the step.
                Err(EngineError::Bid(BidError::Unknown { id: gone })) if gone == id => JobEnd::Done,
                Err(error) => {
                    tracing::warn!(bid = %id, ?step, %error, "a step failed");
                    let noted = engine.purchases.update(id, |p| p.trouble = Some(error.to_string()));
                    if let Err(error) = noted {
                        tracing::error!(bid = %id, %error, "cannot record the problem");
                    }
                    JobEnd::Failed
                }
            };
            engine.core.counters.step("buyer", step.as_str(), end);
            end
        });
    }

    async fn perform(&self, step: Step, id: B256) -> Result<JobEnd, EngineError> {
        failpoint::reach(&["buyer", step.as_str(), "before"]);
        let end = self.take(step, id).await?;
        failpoint::reach(&["buyer", step.as_str(), "after"]);
        Ok(end)
    }

    async fn take(&self, step: Step, id: B256) -> Result<JobEnd, EngineError> {
        if matches!(step, Step::Settle | Step::TopUp | Step::Abort | Step::End | Step::Finish) {
            self.core.require_undisputed(id).await?;
        }
        if step == Step::Conclude && !self.core.is_surely_over(id).await? {
            return Ok(JobEnd::Done);
        }
        match step {
            Step::Wait => {}
            Step::Seek => match self.core.chain.deployment().require_current() {
                Ok(()) => return self.seeker.seek(id).await,
                // A bid that was open at the update. Only its buyer can settle it, so it needs no cancellation.
                Err(refusal) => {
                    self.purchases.update(id, |p| p.trouble = Some(refusal.to_string()))?;
                    self.endings.conclude(id, BuyerPhase::Expired)?;
                }
            },
            Step::Expire => self.endings.conclude(id, BuyerPhase::Expired)?,
            Step::SeekAgain => self.seek_again(id)?,
            Step::Settle => self.settle(id).await?,
            Step::NoteLeased => self.note_leased(id)?,
            Step::FetchAccess => return self.fetch_access(id).await,
            Step::TopUp => self.funding.top_up_by_itself(id).await?,
            Step::Abort => {
                self.core.execute_about(Call::Abort { id }, id).await?;
                follower::refresh_lease(&self.core, id).await?;
            }
            Step::Finish => {
                let sent = self.core.account.execute(Call::Finish { id }).await;
                follower::refresh_lease(&self.core, id).await?;
                match sent {
                    // Its provider was faster.
                    Ok(_) | Err(ChainError::Reverted { .. }) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            Step::End => self.endings.end_again(id).await?,
            Step::Leave => self.endings.leave(id).await?,
            Step::Conclude => {
                note_end(&self.core, &self.purchases, id)?;
                self.endings.note_last_notice(id).await?;
                self.endings.report_loss(id)?;
                self.bids.restore_disk(id).await?;
                self.bids.rebid(id, || self.handovers.has_destination(self, id)).await?;
                self.purchases.keep_console(id).await?;
                self.endings.conclude(id, BuyerPhase::Done)?;
                failpoint::reach(&["buyer.conclude.half"]);
                self.core.store.archive::<ChainLease>(id.as_slice())?;
            }
        }
        Ok(JobEnd::Done)
    }

    async fn settle(&self, id: B256) -> Result<(), EngineError> {
        let purchase = self.purchases.get(id)?;
        let Some(accept) = &purchase.accept else {
            return self.purchases.update(id, |p| p.phase = BuyerPhase::Seeking);
        };
        let note_settled = |p: &mut Purchase| {
            p.phase = BuyerPhase::Settled;
            p.settled_at = self.core.now();
        };
        // A crash after sending leaves the phase at Accepted: the lease id tells whether it was carried out.
        if self.core.chain.lease(id).await?.state != LeaseState::None {
            return self.purchases.update(id, note_settled);
        }
        let (buyer, provider) = tokio::try_join!(
            self.core.refresh_maker(purchase.bid.order.buyer),
            self.core.refresh_maker(accept.order.provider),
        )?;
        let bid = &purchase.bid.order;
        if let Err(no) = check_settle(bid, id, &accept.order, &buyer, &provider, self.core.now()) {
            return self.note_refused(id, &accept.order, no.name(), &no.to_string());
        }
        let call = Call::Settle { bid: purchase.bid.clone(), accept: accept.clone() };
        match self.batches.send(&self.core, &purchase, call, None).await {
            Ok(report) => {
                tracing::info!(lease = %id, tx = %report.hash, gas = report.gas_used, "settled");
                self.purchases.update(id, |p| {
                    note_settled(p);
                    p.settle_tx = Some(report.hash);
                    p.trouble = None;
                })
            }
            // It may be mined, or is already in a block to come: the watcher will tell, or the deadline.
            Err(error) if error.is_unclear() || error.revert_name() == Some("LeaseExists") => {
                self.purchases.update(id, |p| {
                    note_settled(p);
                    p.trouble = Some(error.to_string());
                })
            }
            Err(ChainError::Reverted { name, text, .. }) => {
                self.note_refused(id, &accept.order, &name, &text)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The contract does not take this accept: back to looking for another.
    fn note_refused(&self, id: B256, accept: &Accept, name: &str, text: &str) -> Result<(), EngineError> {
        tracing::warn!(bid = %id, name, text, "the settlement is refused; looking for another provider");
        self.purchases.update(id, |p| {
            p.declines.push(Decline {
                node: accept.node,
                provider: accept.provider,
                offer: accept.offer,
                rate: accept.rate,
                code: DeclineReason::SettleRefused,
                detail: format!("{text} ({name})"),
                at: self.core.now(),
                times: 1,
            });
            p.accept = None;
            p.offer = None;
            p.phase = BuyerPhase::Seeking;
        })
    }

    /// The lease is on chain, whoever has settled it, and with whom.
    fn note_leased(&self, id: B256) -> Result<(), EngineError> {
        let lease = self.core.store.get::<ChainLease>(id.as_slice())?;
        self.candidates.auctions.close(&id);
        self.purchases.update(id, |p| {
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
    fn seek_again(&self, id: B256) -> Result<(), EngineError> {
        let purchase = self.purchases.get(id)?;
        // What was to be sold on was not sold.
        if purchase.ending.is_some() || purchase.serves.is_some() {
            return self.endings.conclude(id, BuyerPhase::Cancelled);
        }
        if let Some(accept) = purchase.accept.filter(|_| purchase.settle_from > 0) {
            let Accept { provider, node, settle_by, .. } = accept.order;
            self.core.partners.note(Role::Provider, provider, node, Outcome::Unanswered, settle_by);
        }
        self.purchases.update(id, |p| {
            p.phase = BuyerPhase::Seeking;
            p.accept = None;
            p.offer = None;
            p.settle_from = 0;
        })
    }
}
