//! Machines of ours that no promise and no known lease explains: left over from a store that was lost or a step that was
//! cut short.
//!
//! The adapter shows only this node's own machines of this market. Before one goes, the chain is asked about its
//! lease: what is owed runs on. What is not is stopped at once, with its disk, and removed after a while, as a
//! disk cannot be had back.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_adapter::Instance;
use sublet_chain::LeaseView;
use sublet_market::LeaseState;
use sublet_store::ChainLease;
use tokio::time::Instant;

use super::Provider;
use crate::EngineError;

/// How long a machine must have been without an explanation before its disk goes: an RPC that has fallen behind, or a
/// block that is taken back, is over by then.
const GRACE: Duration = Duration::from_secs(300);

/// Since when each of them has been seen.
#[derive(Default)]
pub(super) struct Orphans(Mutex<HashMap<B256, Instant>>);

impl Orphans {
    /// Takes in which ones there are at `now`, and gives those whose time is over.
    fn overdue(&self, leases: &HashSet<B256>, now: Instant) -> HashSet<B256> {
        let mut since = self.0.lock();
        since.retain(|lease, _| leases.contains(lease));
        let overdue = |lease: &&B256| now.duration_since(*since.entry(**lease).or_insert(now)) >= GRACE;
        leases.iter().filter(overdue).copied().collect()
    }

    /// The chain has explained it.
    fn forget(&self, lease: &B256) {
        self.0.lock().remove(lease);
    }
}

impl Provider {
    /// Looks after the machines that nothing here explains.
    pub(super) fn sweep(self: &Arc<Self>, machines: &HashMap<B256, Instance>) -> Result<(), EngineError> {
        // Before the newest blocks are read, nothing can be said to be unpaid.
        if self.is_reading() {
            return Ok(());
        }
        let mut leases = HashSet::new();
        for lease in machines.keys() {
            let known = self.core.store.get::<ChainLease>(lease.as_slice())?;
            let is_tried = self.trials.explain(lease) || self.is_trial_boot(lease);
            if !is_tried
                && !self.is_promised(*lease)?
                && known.is_none_or(|lease| lease.view.state == LeaseState::None)
            {
                leases.insert(*lease);
            }
        }
        let overdue = self.orphans.overdue(&leases, Instant::now());
        for id in leases {
            let (provider, overdue) = (Arc::clone(self), overdue.contains(&id));
            if overdue || machines.get(&id).is_some_and(|machine| machine.state.is_up()) {
                self.try_for(id, "cannot end a machine that nothing explains; trying again", async move {
                    provider.end_unexplained(id, overdue).await
                });
            }
        }
        Ok(())
    }

    async fn end_unexplained(&self, id: B256, overdue: bool) -> Result<(), EngineError> {
        let chain = &self.core.chain;
        // No endpoint alone has a disk removed.
        let seen =
            if overdue { chain.confirmed_lease(id).await? } else { chain.undisputed_lease(id).await? };
        if is_owed(&seen.view, self.core.now()) {
            tracing::warn!(lease = %id, "a machine runs for a lease that this node has no record of: the chain says that it is owed");
            self.orphans.forget(&id);
            return Ok(());
        }
        if overdue {
            tracing::warn!(lease = %id, "removing a machine that belongs to no lease");
            return self.disks.remove_machine(id).await;
        }
        let minutes = GRACE.as_secs() / 60;
        tracing::warn!(lease = %id, minutes, "a machine belongs to no lease: it is stopped, and removed if that stays so");
        Ok(self.adapter.stop(id).await?)
    }
}

/// Whether the provider of a lease has to have a machine for it at `now`, in seconds of chain time.
fn is_owed(view: &LeaseView, now: u64) -> bool {
    view.is_paid(now) || (view.state == LeaseState::Opened && now <= u64::from(view.activate_by))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{ACTIVATE_BY, FUNDED_UNTIL, view};

    #[test]
    fn a_machine_is_removed_only_after_it_was_unexplained_all_the_time() {
        let (seen, start) = (Orphans::default(), Instant::now());
        let (a, b) = (B256::repeat_byte(1), B256::repeat_byte(2));
        let overdue = |leases: &[B256], after: Duration| {
            let leases = leases.iter().copied().collect();
            seen.overdue(&leases, start + after).iter().map(|lease| lease[0]).collect::<Vec<u8>>()
        };
        let none = Vec::<u8>::new();
        assert_eq!(overdue(&[a, b], Duration::ZERO), none);
        assert_eq!(overdue(&[a], GRACE / 2), none, "the other one is explained now");
        assert_eq!(overdue(&[a, b], GRACE), vec![1], "and its time begins anew");
        seen.forget(&a);
        assert_eq!(overdue(&[a, b], GRACE * 3 / 2), none);
        assert_eq!(overdue(&[b], GRACE * 2), vec![2]);
    }

    #[test]
    fn what_is_settled_or_paid_is_owed() {
        let (end, start) = (u64::from(FUNDED_UNTIL), u64::from(ACTIVATE_BY));
        assert!(is_owed(&view(LeaseState::Active), end - 1));
        assert!(!is_owed(&view(LeaseState::Active), end));
        assert!(is_owed(&view(LeaseState::Opened), start));
        assert!(!is_owed(&view(LeaseState::Opened), start + 1));
        assert!(!is_owed(&view(LeaseState::Ended), 0) && !is_owed(&view(LeaseState::None), 0));
    }
}
