//! Keeps a restored backup from spending a top-up budget again.

use std::fs;

use alloy_primitives::B256;
use sublet_base::home::HomeError;
use sublet_chain::LeaseView;
use sublet_store::{ChainLease, Purchase};

use super::{Buyer, NewBid};
use crate::{EngineError, error::LocalError};

impl Buyer {
    /// Marks the open purchases if the home has just been restored. Call it before the chain is followed.
    ///
    /// # Errors
    /// The store or the home cannot be written.
    pub fn note_restore(&self) -> Result<(), EngineError> {
        let path = self.home.restored_marker();
        if !path.exists() {
            return Ok(());
        }
        for purchase in self.core.store.all::<Purchase>()?.iter().filter(|purchase| !purchase.from_backup) {
            let lease = self.core.store.get::<ChainLease>(purchase.id.as_slice())?;
            let funded_until = lease.map_or(0, |lease| lease.view.funded_until.into());
            self.update(purchase.id, |p| {
                (p.from_backup, p.topped_up_to) = (true, p.topped_up_to.max(funded_until))
            })?;
        }
        fs::remove_file(&path)
            .map_err(|source| LocalError::Home(HomeError::Io { action: "remove", path, source }).into())
    }

    /// Deducts the top-ups since the backup that `lease` shows, each once. The chain does not tell which were made by hand.
    pub(super) fn deduct_forgotten_top_ups(&self, id: B256, lease: &LeaseView) -> Result<(), EngineError> {
        let (store, key) = (&self.core.store, id.as_slice());
        // Until its first claim, a lease is paid up to its start.
        let started_at = store
            .get::<ChainLease>(key)?
            .and_then(|lease| lease.started_at())
            .unwrap_or(lease.paid_until.into());
        let forgotten = |p: &Purchase| {
            let known = p.topped_up_to.max(started_at.saturating_add(p.bid.order.duration.into()));
            u64::from(lease.funded_until).checked_sub(known).filter(|seconds| p.from_backup && *seconds > 0)
        };
        if store.get::<Purchase>(key)?.as_ref().and_then(forgotten).is_none() {
            return Ok(());
        }
        self.update(id, |p| {
            if let Some(seconds) = forgotten(p) {
                let cost = u128::from(seconds) * u128::from(lease.rate);
                p.policy.top_up_budget = p.policy.top_up_budget.saturating_sub(cost);
                p.topped_up_to = lease.funded_until.into();
            }
        })
    }

    /// Limits the top-up budget of a bid to what its predecessor has left by now. A service sets the budgets of its own bids.
    pub(super) async fn limit_inherited_budget(&self, new: &mut NewBid) -> Result<(), EngineError> {
        let Some(id) = new.predecessor().filter(|_| new.claim.is_none()) else { return Ok(()) };
        if self.core.store.get::<Purchase>(id.as_slice())?.is_some_and(|old| old.from_backup) {
            // The store may still be behind the chain.
            self.deduct_forgotten_top_ups(id, &self.core.chain.lease(id).await?)?;
        }
        if let Some(old) = self.core.store.find::<Purchase>(id.as_slice())? {
            new.policy.top_up_budget = new.policy.top_up_budget.min(old.policy.top_up_budget);
        }
        Ok(())
    }
}
