//! Changes a volume's target. The caller holds the volume's lock.

use sublet_backup::usable;
use sublet_buyer::Buyer;
use sublet_store::{StoragePlan, Volume, VolumeTarget};

use super::{
    error::VolumeError,
    market::{copies, renter},
    repository::Repository,
    worker::Worker,
};

/// Refuses storage that is too small, or whose new copies the daily budget does not allow.
pub(super) fn check_plan(buyer: &Buyer, volume: &Volume, plan: StoragePlan) -> Result<(), VolumeError> {
    buyer.core().chain.deployment().require_current().map_err(sublet_core::EngineError::from)?;
    let gib = volume.storage.used.div_ceil(usable(1 << 30));
    if gib > plan.gib.into() && volume.plan().is_none_or(|old| old.gib != plan.gib) {
        return Err(VolumeError::TooSmall { gib });
    }
    match plan.copies.saturating_sub(volume.plan().map_or(0, |old| old.copies)) {
        0 => Ok(()),
        new => Ok(buyer.bids.check_budget_of_terms(&renter::terms(plan)?, new.into())?),
    }
}

/// Backups are copied to and from the market in the background. `can_back_up` says whether a running machine has the volume.
pub(super) async fn change(
    worker: &Worker,
    mut volume: Volume,
    target: VolumeTarget,
    can_back_up: bool,
) -> Result<(), VolumeError> {
    if let VolumeTarget::Market(plan) = target {
        if let Ok(repository) = Repository::of(&worker.buyer, &volume) {
            volume.storage.used = repository.size().await.unwrap_or(0);
        }
        check_plan(&worker.buyer, &volume, plan)?;
    } else if volume.is_on_market()
        && copies::of(&worker.records.0, &volume)?.iter().any(|it| it.record.serial > 0 && !it.has_failed())
    {
        Repository::of(&worker.buyer, &Volume { target: target.clone(), ..volume.clone() })?.claim().await?;
    } else {
        return switch(worker, volume, target, can_back_up).await;
    }
    worker
        .records
        .update(&volume.name, |volume| {
            volume.storage.problem = None;
            if volume.is_on_market() && matches!(target, VolumeTarget::Market(_)) {
                (volume.target, volume.next_target) = (target, None);
            } else {
                volume.next_target = Some(target);
            }
        })
        .map(drop)
}

/// Goes on with what a folder or bucket has.
async fn switch(
    worker: &Worker,
    volume: Volume,
    target: VolumeTarget,
    can_back_up: bool,
) -> Result<(), VolumeError> {
    let mut repository = Repository::of(&worker.buyer, &Volume { target: target.clone(), ..volume.clone() })?;
    let there = repository.inspect().await?.0.unwrap_or_default();
    let has_newest = there.serial > volume.catalog.serial
        || volume.catalog.backups.last().is_none_or(|newest| there.backups.contains(newest));
    if !has_newest && !can_back_up {
        return Err(VolumeError::WouldLoseData { place: repository.place });
    }
    repository.adopt_or_create(worker.buyer.home()).await?;
    let saved = repository.save(|catalog| {
        (catalog.moved_to, catalog.serial) = (None, catalog.serial.max(volume.catalog.serial))
    });
    saved.await?;
    let bytes = repository.size().await?;
    worker.records.update(&volume.name, |volume| {
        repository.copy_to(volume);
        (volume.target, volume.checked_bytes, volume.unchecked_bytes, volume.problem) =
            (target, bytes, 0, None);
        volume.next_target = None;
        volume.storage.left_at = (!has_newest).then(|| worker.records.0.now());
        volume.backup_requests += u32::from(can_back_up);
        volume.check_requests += u32::from(volume.check_problem.is_some());
    })?;
    // For a home that is restored from before this change. The old target may be gone, which that home then reports.
    if let Ok(mut old) = Repository::of(&worker.buyer, &volume)
        && old.place != repository.place
        && old.refresh().await.is_ok()
    {
        let _ = old.save(|catalog| catalog.moved_to = Some(repository.place)).await;
    }
    Ok(())
}
