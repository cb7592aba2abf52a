//! What is bought for others lasts as long as what is sold, and no longer; and the chain says where the machine is.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_core::EngineError;
use sublet_market::{Migration, migration::charge};
use sublet_runtime::Jobs;
use sublet_store::{ChainLease, Purchase};

use super::{Resale, SPARE};
use crate::{
    job_end,
    migration::{record::Records, tracker::Tracker},
};

/// How much more must be set aside for the top-ups of what is bought, so that it lasts as long as what is sold; base units.
fn missing(purchase: &Purchase, sold: &ChainLease, bought: &ChainLease) -> u128 {
    let Some(started) = bought.started_at() else { return 0 };
    let paid = started.saturating_add(purchase.bid.order.duration.into());
    let wanted = u64::from(sold.view.funded_until).saturating_add(u64::from(SPARE) / 2);
    let seconds = u128::from(wanted.saturating_sub(paid));
    seconds.saturating_mul(bought.view.rate.into()).saturating_sub(purchase.top_up_granted)
}

impl Resale {
    /// Reconciles what was bought for others.
    pub(crate) fn reconcile_bought(self: &Arc<Self>, jobs: &Arc<Jobs>) -> Result<(), EngineError> {
        for purchase in self.core.store.all::<Purchase>()? {
            let Some(serves) = purchase.serves.filter(|_| purchase.ending.is_none()) else { continue };
            let sold = self.core.store.find::<ChainLease>(serves.lease.as_slice())?;
            let bought = self.core.store.get::<ChainLease>(purchase.id.as_slice())?;
            let Some((sold, bought)) = sold.zip(bought) else { continue };
            if sold.end.is_some() {
                // Its machine was removed, or was never seen.
                self.buyer.endings.release(purchase.id)?;
                continue;
            }
            let Some(since) = bought.started_at().and(sold.started_at()) else { continue };
            let more = missing(&purchase, &sold, &bought);
            if more > 0 {
                self.buyer.funding.grant(purchase.id, more, 0)?;
            }
            if !serves.recorded && self.core.chain.migrations().records_moves() {
                let engine = Arc::clone(self);
                let id = purchase.id;
                jobs.start(id, async move {
                    let recorded = engine.record_place(purchase, sold.view.rate, since).await;
                    job_end(
                        id,
                        "it is not on record yet where a machine runs that is sublet; trying again",
                        recorded,
                    )
                });
            }
        }
        Ok(())
    }

    /// Puts on record that the machine of a lease of ours has run at a counterparty's from its first second, `since`.
    async fn record_place(&self, purchase: Purchase, rate: u64, since: u64) -> Result<(), EngineError> {
        let id = purchase.id;
        let is_recorded = |purchase: Purchase| purchase.serves.is_none_or(|serves| serves.recorded);
        let Some(serves) = purchase.serves else { return Ok(()) };
        let Some(accept) = &purchase.accept else { return Ok(()) };
        if self.core.store.get::<Purchase>(id.as_slice())?.is_none_or(is_recorded) {
            return Ok(());
        }
        let migration = Migration {
            machine: serves.lease,
            from_lease: serves.lease,
            to_lease: id,
            constraints: purchase.spec.hash_struct(),
            stopped_at: since,
            started_at: since,
            performance: B256::ZERO,
            charge: charge(B256::ZERO, rate, since, since),
        };
        let order =
            Tracker::new(&self.buyer).signed_order(serves.lease, id, self.core.node, accept.order.node)?;
        Records { core: &self.core }.put_on_record(order, migration).await?;
        self.core.store.update::<Purchase>(id.as_slice(), |purchase| {
            purchase.serves.iter_mut().for_each(|serves| serves.recorded = true);
        })?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::BuyerPhase;
    use sublet_market::{LeaseState, LoggedEvent, MarketEvent};

    use super::*;
    use sublet_core::samples::{FUNDED_UNTIL, purchase, view};

    #[test]
    fn a_top_up_of_what_is_sold_is_passed_on_once() {
        let bought = purchase(BuyerPhase::Leased);
        let duration = bought.bid.order.duration;
        let started_at = FUNDED_UNTIL - duration;
        let event = MarketEvent::LeaseActivated {
            id: bought.id,
            started_at,
            funded_until: FUNDED_UNTIL,
            max_end: FUNDED_UNTIL,
        };
        let logged = LoggedEvent { event, block: 1, tx: B256::ZERO, log_index: 0, timestamp: 0 };
        let lease = |funded_until| ChainLease {
            id: bought.id,
            view: sublet_chain::LeaseView { funded_until, ..view(LeaseState::Active) },
            changed_at: None,
            events: vec![logged.clone()],
            end: None,
        };
        let more = |purchase: &Purchase, sold| missing(purchase, &lease(sold), &lease(FUNDED_UNTIL));
        assert_eq!(more(&bought, FUNDED_UNTIL - SPARE), 0, "it lasts longer as it is");
        let wanted = more(&bought, FUNDED_UNTIL + 600);
        assert_eq!(wanted, u128::from(600 + SPARE / 2) * u128::from(lease(0).view.rate));
        let granted = Purchase { top_up_granted: wanted, ..bought.clone() };
        assert_eq!(more(&granted, FUNDED_UNTIL + 600), 0);
    }
}
