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

    /// Deducts all top-ups since the backup, once.
    pub(super) fn deduct_forgotten_top_ups(&self, id: B256, lease: &LeaseView) -> Result<(), EngineError> {
        if !self.core.store.get::<Purchase>(id.as_slice())?.is_some_and(|purchase| purchase.from_backup) {
            return Ok(());
        }
        let record = self.core.store.get::<ChainLease>(id.as_slice())?;
        self.update(id, |p| {
            if std::mem::take(&mut p.from_backup) {
                p.policy.top_up_budget = budget_left(p, lease, record.as_ref());
            }
        })
    }

    /// Limits the top-up budget of a bid that continues a restored purchase to what that has really left.
    pub(super) async fn limit_inherited_budget(&self, new: &mut NewBid) -> Result<(), EngineError> {
        let Some(id) = new.continues.or(new.migrate_from).or(new.disk_of) else { return Ok(()) };
        if let Some(old) = self.core.store.find::<Purchase>(id.as_slice())?.filter(|old| old.from_backup) {
            let lease = self.core.chain.lease(id).await?;
            let record = self.core.store.find::<ChainLease>(id.as_slice())?;
            new.policy.top_up_budget =
                new.policy.top_up_budget.min(budget_left(&old, &lease, record.as_ref()));
        }
        Ok(())
    }
}

/// The budget of a restored purchase, less all top-ups since the backup: the chain does not tell which were made by hand.
fn budget_left(purchase: &Purchase, lease: &LeaseView, record: Option<&ChainLease>) -> u128 {
    // Until its first claim, a lease is paid up to its start.
    let started_at = record.and_then(ChainLease::started_at).unwrap_or(lease.paid_until.into());
    let known = purchase.topped_up_to.max(started_at.saturating_add(purchase.bid.order.duration.into()));
    let cost = u128::from(u64::from(lease.funded_until).saturating_sub(known)) * u128::from(lease.rate);
    purchase.policy.top_up_budget.saturating_sub(cost)
}
