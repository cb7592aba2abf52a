//! The end of a migration: once this node has logged in to the machine at its destination, it closes every lease that the
//! machine has left. Until then the machine neither stops nor migrates again.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_buyer::successor::is_another;
use sublet_core::EngineError;
use sublet_store::{Ending, Purchase, StoreError};
use tokio::time::{Instant, sleep};

use super::Tracker;
use crate::migration::error::MigrationError;

/// How long its owner waits for a migration to complete: the machine is polled at least once in that time.
pub(crate) const COMPLETE_WITHIN: Duration = Duration::from_secs(40);
const POLL: Duration = Duration::from_millis(200);

/// What is said of a machine that has not come along.
const ANOTHER: &str = "the machine at the new provider has a different host key from the one that was migrated: the old lease is \
                       kept, as its disk may be the only one; reject this lease, or close the old one yourself";

/// The leases that a machine had before `new` and that nobody has ended, newest first. There are several where it has migrated
/// on from a place that refused this node's login.
fn left_open(
    new: &Purchase,
    find: impl Fn(B256) -> Result<Option<Purchase>, StoreError>,
) -> Result<Vec<Purchase>, StoreError> {
    let mut open = Vec::new();
    let mut next = new.manifest.migrate_from;
    // An id is a digest of a bid that names its predecessor, so there is no cycle.
    while let Some(old) = next.map(&find).transpose()?.flatten() {
        next = old.manifest.migrate_from;
        if old.is_open() && old.ending.is_none() {
            open.push(old);
        }
    }
    Ok(open)
}

impl Tracker<'_> {
    fn left_open(&self, new: &Purchase) -> Result<Vec<Purchase>, StoreError> {
        left_open(new, |id| self.core.store.find(id.as_slice()))
    }

    /// Closes the leases that the machine of `new` has left.
    pub(crate) fn leave_behind(&self, new: &Purchase) -> Result<(), EngineError> {
        // A destination that stops telling the host key proves nothing by that.
        if new.access.is_none() {
            return Ok(());
        }
        for old in self.left_open(new)? {
            if is_another(&old, new) {
                // The disk of the real one is still in its old place.
                if new.trouble.as_deref() != Some(ANOTHER) {
                    tracing::error!(lease = %new.id, old = %old.id, "{ANOTHER}");
                    self.buyer.purchases.update(new.id, |new| new.trouble = Some(ANOTHER.to_owned()))?;
                }
                break;
            }
            tracing::info!(lease = %old.id, "the machine runs at its new provider: the old lease is closed");
            // To its deployment that is no loss.
            self.buyer.purchases.manager().has_moved(old.id)?;
            self.core.store.update::<Purchase>(old.id.as_slice(), |old| {
                old.ending.get_or_insert(Ending::Close);
                // The machine has come through it whole.
                old.reached = true;
            })?;
            self.core.wake.buyer.notify_one();
        }
        Ok(())
    }

    /// What is left to do before a migration into this lease is complete, unless it never will be.
    pub(crate) fn migration_waits_for(
        &self,
        purchase: &Purchase,
    ) -> Result<Option<&'static str>, EngineError> {
        let is_well =
            !self.buyer.machines.is_locked(purchase.id) && purchase.trouble.as_deref() != Some(ANOTHER);
        if purchase.manifest.migrate_from.is_none() || !is_well {
            return Ok(None);
        }
        let is_published = purchase.source.as_ref().is_none_or(|source| source.publish.is_empty());
        Ok(match (purchase.reached && self.left_open(purchase)?.is_empty(), is_published) {
            (false, _) => Some("checking the machine at its new provider"),
            (true, false) => Some("publishing its ports"),
            (true, true) => None,
        })
    }

    /// Waits until a machine may stop or migrate. Before this node has logged in to it, that would leave its old lease open.
    ///
    /// # Errors
    /// When its migration does not complete in time.
    pub(crate) async fn until_arrived(&self, id: B256, within: Duration) -> Result<(), EngineError> {
        let deadline = Instant::now() + within;
        loop {
            let (purchase, _) = self.buyer.purchases.started(id).await?;
            let is_pending = !purchase.stopped && self.migration_waits_for(&purchase)?.is_some();
            let Some(old) = self.left_open(&purchase)?.pop().filter(|_| is_pending) else { return Ok(()) };
            if Instant::now() >= deadline {
                return Err(MigrationError::Incomplete { old: old.id }.into());
            }
            sleep(POLL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::BuyerPhase;
    use sublet_market::Access;

    use super::*;
    use sublet_core::samples::{access, purchase};

    #[test]
    fn the_old_place_is_kept_when_something_else_answers_in_the_new_one() {
        let with = |key: Option<&str>| Purchase {
            access: key.map(|key| Access { host_key: key.into(), ..access() }),
            ..purchase(BuyerPhase::Leased)
        };
        assert!(is_another(&with(Some("a")), &with(Some("b"))));
        assert!(!is_another(&with(Some("a")), &with(Some("a"))));
        assert!(!is_another(&with(None), &with(Some("b"))), "the old one never answered");
    }

    #[test]
    fn an_earlier_lease_is_found_whatever_became_of_those_after_it() {
        let lease = |number: u8, phase, ending| {
            let mut one = Purchase { id: B256::with_last_byte(number), ending, ..purchase(phase) };
            one.manifest.migrate_from = number.checked_sub(1).map(B256::with_last_byte);
            one
        };
        let all = [
            lease(0, BuyerPhase::Leased, None),
            lease(1, BuyerPhase::Done, None),
            lease(2, BuyerPhase::Leased, Some(Ending::Close)),
            lease(3, BuyerPhase::Leased, None),
            lease(4, BuyerPhase::Leased, None),
        ];
        let before = |new| {
            let open = left_open(new, |id| Ok(all.iter().find(|one| one.id == id).cloned())).unwrap();
            open.iter().map(|one| one.id[31]).collect::<Vec<_>>()
        };
        assert_eq!(before(&all[4]), [3, 0]);
        assert!(before(&all[0]).is_empty());
    }
}
