//! Disks that outlive their machines: kept for a while after the end of a lease, for a later lease of the same buyer.
//!
//! Nothing that a decision needs is remembered. The adapter lists the disks that it keeps, the chain tells whose they were and
//! when their leases ended, and the open promises which of them are wanted; so a lost database loses no disk.
//! Kept disks never take space that a paid machine needs: the oldest are removed first.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use alloy_primitives::{Address, B256};
use sublet_adapter::{KeptDisk, LeaseOrder, backend::Backend};
use sublet_core::EngineError;
use sublet_market::{Decline, DeclineCode, Manifest, Spec, manifest::image_id, traits::DISK_KEPT};
use sublet_store::{ChainLease, Promise, Store, StoreError};

use super::{
    commitments::Commitments,
    declines::{busy, decline},
    drain::schedule::Schedule,
};

/// The disks that the adapter keeps.
pub(super) struct Disks {
    adapter: Arc<dyn Backend>,
    store: Store,
    /// How long after the end of its lease a disk is kept; 0 for not at all.
    keep_for: Duration,
    /// How many were kept at the last sweep.
    count: AtomicUsize,
}

impl Disks {
    pub(super) fn new(adapter: Arc<dyn Backend>, store: Store, keep_for: Duration) -> Self {
        Self { adapter, store, keep_for, count: AtomicUsize::new(0) }
    }

    /// How many disks were kept at the last sweep.
    pub(super) fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    /// The trait by which offers tell for how long disks are kept, if they are.
    pub(super) fn offered(&self) -> Option<String> {
        self.are_kept().then(|| format!("{DISK_KEPT}={}s", self.keep_for.as_secs()))
    }

    fn are_kept(&self) -> bool {
        self.adapter.capabilities().kept_disks.is_some() && !self.keep_for.is_zero()
    }

    pub(super) async fn keeps(&self, id: B256) -> Result<bool, EngineError> {
        let Some(disks) = self.adapter.capabilities().kept_disks else { return Ok(false) };
        Ok(disks.kept().await?.iter().any(|disk| disk.lease == id))
    }

    /// Removes a machine; its disk stays if it has ever been paid for.
    pub(super) async fn remove_machine(&self, id: B256) -> Result<(), EngineError> {
        if self.clear(id).await? {
            tracing::info!(lease = %id, "the machine is removed, its disk is kept");
        } else {
            tracing::info!(lease = %id, "the machine is removed");
        }
        Ok(())
    }

    /// Removes all that the backend has of a lease but a disk that is to be kept; fine when there is nothing. Whether one would be.
    pub(super) async fn clear(&self, id: B256) -> Result<bool, EngineError> {
        let lease = self.store.find::<ChainLease>(id.as_slice())?;
        let had_tenant = lease.is_some_and(|lease| lease.started_at().is_some());
        let keeps = had_tenant && self.are_kept();
        if keeps {
            self.adapter.capabilities().kept_disks()?.retire(id).await?
        } else {
            self.adapter.deprovision(id).await?
        }
        Ok(keeps)
    }

    /// The leases whose disks have been kept for long enough at `now`, in seconds of chain time.
    pub(super) async fn overdue(&self, now: u64) -> Result<Vec<B256>, EngineError> {
        let Some(kept_disks) = self.adapter.capabilities().kept_disks else { return Ok(Vec::new()) };
        let kept = kept_disks.kept().await?;
        let commitments = Commitments::read(&self.store)?;
        let mut overdue = Vec::new();
        for &KeptDisk { lease, .. } in &kept {
            if !commitments.takes_disk(lease) && !self.is_in_grace(lease, now)? {
                overdue.push(lease);
            }
        }
        self.count.store(kept.len().saturating_sub(overdue.len()), Ordering::Relaxed);
        Ok(overdue)
    }

    fn is_in_grace(&self, lease: B256, now: u64) -> Result<bool, EngineError> {
        let Some(lease) = self.store.find::<ChainLease>(lease.as_slice())? else { return Ok(false) };
        // One that is not over on chain may still be read again.
        let Some(end) = lease.end else { return Ok(true) };
        let from = Schedule::read(&self.store)?.retention_from(end.at);
        Ok(now < from.saturating_add(self.keep_for.as_secs()))
    }

    /// The disk to remove where the host has no space left for anything new.
    pub(super) async fn first_to_go(&self) -> Result<Option<B256>, EngineError> {
        let can = self.adapter.capabilities();
        let Some((kept_disks, space)) = can.kept_disks.zip(can.free_space) else { return Ok(None) };
        if !space.is_out_of_space().await? {
            return Ok(None);
        }
        let free = self.unwanted(kept_disks.kept().await?, &Commitments::read(&self.store)?)?;
        Ok(free.into_iter().min().map(|(_, disk)| disk.lease))
    }

    /// Those that no promise takes, with when their leases ended.
    fn unwanted(
        &self,
        kept: Vec<KeptDisk>,
        commitments: &Commitments,
    ) -> Result<Vec<(u64, KeptDisk)>, EngineError> {
        let mut free = Vec::new();
        for disk in kept.into_iter().filter(|disk| !commitments.takes_disk(disk.lease)) {
            let lease = self.store.find::<ChainLease>(disk.lease.as_slice())?;
            free.push((lease.and_then(|lease| lease.end).map_or(0, |end| end.at), disk));
        }
        Ok(free)
    }

    /// Whether the disk that a manifest names may be had: kept here, of a lease of this buyer with this provider that
    /// is over, promised to nobody else, and no larger than what is ordered.
    pub(super) async fn check(
        &self,
        (buyer, provider): (Address, Address),
        manifest: &Manifest,
        sold: &Spec,
        commitments: &Commitments,
    ) -> Result<(), Decline> {
        let Some(old) = manifest.disk_of else { return Ok(()) };
        let no = |detail: &str| Err(decline(DeclineCode::Manifest, detail));
        let lease = self.store.find::<ChainLease>(old.as_slice()).map_err(|e| busy(&e))?;
        if lease.is_none_or(|lease| (lease.view.buyer, lease.view.provider) != (buyer, provider)) {
            return no("the disk that the manifest names belongs to no lease of this buyer here");
        }
        if is_barred(&self.store, old).map_err(|e| busy(&e))? {
            return no(
                "the provider has isolated that lease, and does not rent its disk out again unless it lifts that",
            );
        }
        // Its buyer may have seen the lease end before this node has removed the machine.
        if self.are_kept() && self.adapter.describe(old).await.map_err(|e| busy(&e))?.is_some() {
            return Err(decline(DeclineCode::Busy, "the machine that has this disk is not removed yet"));
        }
        let kept = match self.adapter.capabilities().kept_disks {
            Some(disks) => disks.kept().await.map_err(|e| busy(&e))?,
            None => Vec::new(),
        };
        let Some(disk) = kept.into_iter().find(|disk| disk.lease == old) else {
            return no(
                "the disk that the manifest names is not kept here, or no longer; after a revival, the newer lease has it",
            );
        };
        if disk.image != image_id(&manifest.image) {
            return no(&format!("the disk that the manifest names belongs to the image {}", disk.image));
        }
        if sold.total().is_none_or(|total| total.disk_gib < disk.disk_gib) {
            return no(&format!(
                "the disk that the manifest names has {} GiB: ask for as much",
                disk.disk_gib
            ));
        }
        if commitments.takes_disk(old) {
            return no("the disk that the manifest names is reserved for another lease");
        }
        Ok(())
    }

    /// Lets kept disks go, the oldest first, until machines and kept disks together fit the capacity. Machines that no
    /// promise explains take `unexplained_gib`.
    pub(super) async fn make_room(
        &self,
        order: &LeaseOrder,
        unexplained_gib: u32,
    ) -> Result<(), EngineError> {
        let Some(kept_disks) = self.adapter.capabilities().kept_disks else { return Ok(()) };
        let kept = kept_disks.kept().await?;
        if kept.is_empty() {
            return Ok(());
        }
        let commitments = Commitments::read(&self.store)?;
        // The machine that is ordered is among those that promises explain.
        let machines = commitments.held().map_or(u32::MAX, |held| held.disk_gib);
        let machines = machines.saturating_add(unexplained_gib);
        let room = self.adapter.capacity().await?.disk_gib.saturating_sub(machines);
        let mut free = self.unwanted(kept, &commitments)?;
        free.retain(|(_, disk)| Some(disk.lease) != order.manifest.disk_of);
        for disk in to_let_go(free, room) {
            tracing::warn!(lease = %disk, "removing a kept disk to make space for a machine");
            self.adapter.deprovision(disk).await?;
        }
        Ok(())
    }
}

/// The store's key of what the operator has decided after a lease's end, when its promise can no longer be changed.
pub(super) fn key_after_end(lease: B256) -> String {
    format!("isolated_after_end_{lease}")
}

/// Whether the disk of an ended lease may not be rented again.
fn is_barred(store: &Store, lease: B256) -> Result<bool, StoreError> {
    match store.meta::<bool>(&key_after_end(lease))? {
        Some(decided) => Ok(decided),
        None => Ok(store.find::<Promise>(lease.as_slice())?.is_some_and(|promise| promise.ports.isolated)),
    }
}

/// Which disks go so that the rest fits `room`: those of the leases that ended first.
fn to_let_go(mut disks: Vec<(u64, KeptDisk)>, room: u32) -> Vec<B256> {
    disks.sort();
    let mut taken: u64 = disks.iter().map(|(_, disk)| u64::from(disk.disk_gib)).sum();
    let mut gone = Vec::new();
    for (_, disk) in disks {
        if taken <= u64::from(room) {
            break;
        }
        taken -= u64::from(disk.disk_gib);
        gone.push(disk.lease);
    }
    gone
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disks_that_ended_first_give_way_and_no_more_of_them_than_needed() {
        let disk = |n: u8, ended: u64, disk_gib| {
            (ended, KeptDisk { lease: B256::repeat_byte(n), image: "a".into(), disk_gib })
        };
        let disks = vec![disk(1, 30, 4), disk(2, 10, 2), disk(3, 20, 2)];
        let gone = |room| to_let_go(disks.clone(), room).iter().map(|id| id[0]).collect::<Vec<_>>();
        assert_eq!(gone(8), Vec::<u8>::new());
        assert_eq!(gone(7), [2]);
        assert_eq!(gone(5), [2, 3]);
        assert_eq!(gone(3), [2, 3, 1]);
        assert_eq!(gone(0), [2, 3, 1]);
    }
}
