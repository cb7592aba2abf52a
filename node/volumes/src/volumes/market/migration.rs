//! Copies a repository to or from the market, in slices. The target changes once the copy is whole.

use std::time::Duration;

use sublet_backup::{BackupError, Commit, Object, Objects as _, Replica};
use sublet_buyer::Buyer;
use sublet_store::{Volume, VolumeCatalog, VolumeTarget};
use tokio::time::Instant;

use super::{Poll, choice::Settings};
use crate::volumes::{
    error::VolumeError,
    records::Records,
    repository::{MARKET, Repository},
};

/// Copying stops after this, so that backups go on meanwhile.
pub(super) const SLICE: Duration = Duration::from_secs(60);

fn missing() -> BackupError {
    BackupError::Damaged { why: "a file is missing".to_owned() }
}

/// Returns whether nothing is left to do for now.
pub(super) async fn to_market(
    buyer: &Buyer,
    records: &Records,
    volume: &Volume,
    poll: &mut Poll,
) -> Result<bool, VolumeError> {
    let deadline = Instant::now() + SLICE;
    if !poll.mirror.replicas().iter().any(Replica::is_sound) {
        return Ok(true);
    }
    let mut old = Repository::of(buyer, volume)?;
    let is_readable = old.refresh().await;
    let serial = poll.newest_serial(volume.catalog.id);
    // A restored home may not know that the backups have moved.
    if serial > old.catalog.serial || (serial == old.catalog.serial && is_readable.is_err()) {
        return switch(records, &volume.name, &old.catalog);
    }
    is_readable?;
    poll.mirror.reset(Commit {
        catalog: serde_json::json!(old.catalog).to_string(),
        settings: Settings::encode(volume),
        config: old.objects.get(Object::Config, None).await?.ok_or_else(missing)?.into(),
        files: old.objects.inventory().await?,
    });
    poll.is_chosen = true;
    if !poll.mirror.repair(&*old.objects, deadline).await? {
        return Ok(false);
    }
    switch(records, &volume.name, &old.catalog)?;
    if old.catalog.backups.is_empty() || volume.target == VolumeTarget::Home {
        old.destroy().await?;
    } else {
        old.save(|catalog| catalog.moved_to = Some(MARKET.to_owned())).await?;
    }
    Ok(false)
}

/// The same in the other direction.
pub(super) async fn from_market(
    buyer: &Buyer,
    records: &Records,
    name: &str,
    poll: &Poll,
) -> Result<bool, VolumeError> {
    let deadline = Instant::now() + SLICE;
    let volume = records.get(name)?;
    let state = poll.mirror.state();
    let Some(target) = volume.next_target.clone() else { return Ok(true) };
    if !poll.is_whole(&volume.catalog) {
        return Err(VolumeError::CopiesLost);
    }
    let mut new = Repository::of(buyer, &Volume { target, ..volume })?;
    new.claim().await?;
    if new.objects.get(Object::Config, None).await?.is_some_and(|config| config != *state.config) {
        return Err(VolumeError::ForeignRepository { place: new.place });
    }
    let there = new.objects.inventory().await?;
    for (&file, _) in state.files.iter().filter(|(file, size)| there.get(file) != Some(size)) {
        let content = poll.mirror.get(file.into(), None).await?.ok_or_else(missing)?;
        new.objects.put(file.into(), content, sublet_backup::RESERVE).await?;
        if Instant::now() > deadline {
            return Ok(false);
        }
    }
    new.objects.put(Object::Config, state.config.to_vec(), 0).await?;
    new.save(|catalog| catalog.unattended = None).await?;
    for file in there.into_keys().filter(|file| !state.files.contains_key(file)) {
        new.objects.delete(file.into()).await?;
    }
    switch(records, name, &new.catalog)
}

fn switch(records: &Records, name: &str, catalog: &VolumeCatalog) -> Result<bool, VolumeError> {
    records
        .update(name, |volume| {
            if let Some(target) = volume.next_target.take() {
                (volume.target, volume.catalog) = (target, catalog.clone());
                volume.storage.left_at = None;
            }
        })
        .map(|_| false)
}
