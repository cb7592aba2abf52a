//! Keeps a restored backup from spending a top-up budget again.

use alloy_primitives::B256;
use sublet_chain::LeaseView;
use sublet_core::{EngineError, ledger::RESTORED_AT};
use sublet_store::{ChainLease, Purchase};

use super::Funding;
use crate::bids::NewBid;

impl Funding {
    /// When the home was last restored, Unix seconds. Budgets from before that do not know all that they have paid for.
    pub fn last_restore(&self) -> Result<Option<u64>, EngineError> {
        Ok(self.core.store.meta(RESTORED_AT)?)
    }

    /// Brings the stored budget of a restored purchase up to `lease`, which may be newer than the store's.
    pub(super) fn deduct_forgotten_top_ups(&self, id: B256, lease: &LeaseView) -> Result<(), EngineError> {
        let restored =
            self.core.store.get::<Purchase>(id.as_slice())?.filter(|purchase| purchase.from_backup);
        let Some(mut purchase) = restored else { return Ok(()) };
        self.deduct_from(&mut purchase, lease, self.started_at(id, lease)?)
    }

    /// The same for a purchase that was just read, and is changed too.
    pub(crate) fn deduct_from(
        &self,
        purchase: &mut Purchase,
        lease: &LeaseView,
        started_at: u64,
    ) -> Result<(), EngineError> {
        if !deduct(purchase, lease, started_at) {
            return Ok(());
        }
        self.purchases.update(purchase.id, |stored| _ = deduct(stored, lease, started_at))
    }

    /// Limits the top-up budget of a bid to what its predecessor has left by now. A service sets the budgets of its own bids.
    pub(crate) async fn limit_inherited_budget(&self, new: &mut NewBid) -> Result<(), EngineError> {
        let Some(id) = new.predecessor().filter(|_| new.claim.is_none()) else { return Ok(()) };
        let Some(mut old) = self.core.store.find::<Purchase>(id.as_slice())? else { return Ok(()) };
        if old.from_backup {
            // The store may be behind the chain, and no pass reads an archived purchase.
            let lease = self.core.chain.lease(id).await?;
            deduct(&mut old, &lease, self.started_at(id, &lease)?);
        }
        new.policy.top_up_budget = new.policy.top_up_budget.min(old.policy.top_up_budget);
        Ok(())
    }

    fn started_at(&self, id: B256, lease: &LeaseView) -> Result<u64, EngineError> {
        let logged = self.core.store.find::<ChainLease>(id.as_slice())?.and_then(|lease| lease.started_at());
        // Until its first claim, a lease is paid up to its start.
        Ok(logged.unwrap_or(lease.paid_until.into()))
    }
}

/// Deducts the top-ups since the backup that `lease` shows, each once, and returns whether there were any. The chain does not
/// tell which were made by hand.
fn deduct(purchase: &mut Purchase, lease: &LeaseView, started_at: u64) -> bool {
    let known = purchase.topped_up_to.max(started_at.saturating_add(purchase.bid.order.duration.into()));
    let seconds = u64::from(lease.funded_until).saturating_sub(known);
    if !purchase.from_backup || seconds == 0 {
        return false;
    }
    let cost = u128::from(seconds) * u128::from(lease.rate);
    purchase.policy.top_up_budget = purchase.policy.top_up_budget.saturating_sub(cost);
    purchase.topped_up_to = lease.funded_until.into();
    true
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::BuyerPhase;
    use sublet_market::LeaseState;

    use super::*;
    use sublet_core::samples::{purchase, view};

    #[test]
    fn a_forgotten_top_up_is_deducted_once_and_only_after_a_restore() {
        let (lease, mut bought) = (view(LeaseState::Active), purchase(BuyerPhase::Leased));
        let started_at = u64::from(lease.funded_until - bought.bid.order.duration);
        let topped_up = LeaseView { funded_until: lease.funded_until + 30, ..lease.clone() };
        bought.policy.top_up_budget = u128::from(lease.rate) * 100;
        assert!(!deduct(&mut bought, &topped_up, started_at));
        bought.from_backup = true;
        assert!(!deduct(&mut bought, &lease, started_at));
        assert!(deduct(&mut bought, &topped_up, started_at));
        assert!(!deduct(&mut bought, &topped_up, started_at));
        assert_eq!(bought.policy.top_up_budget, u128::from(lease.rate) * 70);
    }
}
