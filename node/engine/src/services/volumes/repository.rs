//! A volume's repository and its catalog. The caller holds the volume's lock.

use std::{collections::BTreeSet, sync::Arc};

use alloy_primitives::{B256, hex};
use ring::hmac;
use sublet_backup::{BackupError, Kind, Location, Object, Objects, Restic, S3Location, Task};
use sublet_base::home::Home;
use sublet_store::{TrustedFiles, Volume, VolumeBackup, VolumeCatalog, VolumeTarget};

use super::{error::VolumeError, retention};

pub(super) struct Repository {
    restic: Arc<dyn Restic>,
    pub(super) objects: Arc<dyn Objects>,
    /// As restic names it.
    pub(super) place: String,
    pub(super) key: String,
    /// As it was last read or written.
    pub(super) catalog: VolumeCatalog,
}

/// Where a volume's repository is, and how restic names that.
pub(super) fn locate(home: &Home, volume: &Volume) -> (Location, String) {
    let folder = match volume.target.clone() {
        VolumeTarget::Home => std::path::absolute(home.volumes()).unwrap_or_else(|_| home.volumes()),
        VolumeTarget::Folder(path) => path.into(),
        VolumeTarget::Bucket { url, region, access_key, secret_key } => {
            let url = format!("{}/{}", url.trim_end_matches('/'), volume.name);
            let place = format!("s3:{url}");
            return (Location::S3(S3Location { url, region, access_key, secret_key }), place);
        }
    };
    let path = folder.join(&volume.name);
    let place = path.display().to_string();
    (Location::Folder(path), place)
}

/// Derived, so that a home from any backup can open a volume that was created later.
fn derive_key(home: &Home, id: B256) -> Result<String, VolumeError> {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, home.ssh_seed()?.as_slice());
    Ok(hex::encode(hmac::sign(&secret, &[b"sublet volume key 1".as_slice(), id.as_slice()].concat())))
}

impl Repository {
    /// The target is not contacted yet.
    pub(super) fn of(restic: &Arc<dyn Restic>, home: &Home, volume: &Volume) -> Result<Self, VolumeError> {
        let (location, place) = locate(home, volume);
        let (key, catalog) = (volume.key.clone(), volume.catalog.clone());
        Ok(Self { restic: Arc::clone(restic), objects: restic.open(&location)?, place, key, catalog })
    }

    pub(super) fn copy_to(&self, volume: &mut Volume) {
        (volume.key, volume.catalog) = (self.key.clone(), self.catalog.clone());
        volume.has_data |= !self.catalog.backups.is_empty();
    }

    /// The target's catalog if it is readable, and whether restic's repository exists.
    pub(super) async fn inspect(&self) -> Result<(Option<VolumeCatalog>, bool), VolumeError> {
        let content = self.objects.get(Object::Catalog, None).await?;
        let found: Option<VolumeCatalog> = content.and_then(|content| serde_json::from_slice(&content).ok());
        if found.as_ref().is_some_and(|found| !self.catalog.id.is_zero() && found.id != self.catalog.id) {
            return Err(VolumeError::ForeignRepository { place: self.place.clone() });
        }
        Ok((found, self.objects.size(Object::Config).await?.is_some()))
    }

    /// Adopts the repository in a target that is new to the volume, or creates one.
    pub(super) async fn adopt_or_create(&mut self, home: &Home) -> Result<(), VolumeError> {
        self.restic.require_program()?;
        let (found, exists) = self.inspect().await?;
        let is_used = exists || !self.names(Kind::Pack).await?.is_empty();
        let id = if self.catalog.id.is_zero() { crate::random::<32>()?.into() } else { self.catalog.id };
        match found {
            Some(found) => self.catalog = found,
            None if is_used => return Err(VolumeError::ForeignRepository { place: self.place.clone() }),
            None => self.save(|catalog| *catalog = VolumeCatalog { id, ..VolumeCatalog::default() }).await?,
        }
        if self.key.is_empty() {
            self.key = derive_key(home, self.catalog.id)?;
        }
        if is_used {
            return Ok(self.run(Task::Open).await?);
        }
        // An interrupted `restic init` leaves a key.
        self.delete(Kind::Key, self.names(Kind::Key).await?).await?;
        Ok(self.run(Task::Init).await?)
    }

    /// Takes the target's catalog if it is newer, as after a crash or a restore of the home.
    pub(super) async fn refresh(&mut self) -> Result<(), VolumeError> {
        match self.inspect().await? {
            // It may be a disk that is not mounted, so nothing is created.
            (_, false) => return Err(VolumeError::RepositoryMissing { place: self.place.clone() }),
            (Some(VolumeCatalog { moved_to: Some(place), .. }), _) if place != self.place => {
                return Err(VolumeError::Moved { place });
            }
            (Some(found), true) if found.serial > self.catalog.serial => self.catalog = found,
            (Some(_), true) => {}
            (None, true) => self.run(Task::Open).await?,
        }
        Ok(())
    }

    pub(super) async fn save(&mut self, change: impl FnOnce(&mut VolumeCatalog)) -> Result<(), BackupError> {
        let mut catalog = self.catalog.clone();
        change(&mut catalog);
        catalog.serial = catalog.serial.saturating_add(1);
        self.objects.put(Object::Catalog, serde_json::json!(catalog).to_string().into_bytes(), 0).await?;
        self.catalog = catalog;
        Ok(())
    }

    /// Records which files exist before a machine may add some. Returns the parent for its backup.
    pub(super) async fn begin_backup(&mut self) -> Result<Option<B256>, BackupError> {
        self.discard_untrusted().await?;
        let files = self.files().await?;
        let parent = self
            .catalog
            .backups
            .last()
            .map(|backup| backup.snapshot)
            .filter(|id| files.snapshots.contains(id));
        self.save(|catalog| catalog.trusted = Some(files)).await?;
        Ok(parent)
    }

    /// Checks the machine's new snapshot, adds it to the catalog, and forgets what the retention rule does not keep.
    pub(super) async fn acknowledge(
        &mut self,
        backup: VolumeBackup,
        volume: &Volume,
    ) -> Result<(), VolumeError> {
        let (mut files, before) = (self.files().await?, self.catalog.trusted.clone().unwrap_or_default());
        let [snapshot] = Vec::from_iter(&files.snapshots - &before.snapshots)[..] else {
            return Err(VolumeError::NotOneSnapshot);
        };
        self.run(Task::Check).await?;
        self.save(|catalog| {
            files.snapshots.retain(|id| catalog.backups.iter().all(|backup| backup.snapshot != *id));
            catalog.backups.push(VolumeBackup { snapshot, ..backup });
            // In a damaged repository, an old backup may be the only whole one.
            if volume.check_problem.is_none() {
                retention::apply(&mut catalog.backups, &volume.policy);
            }
            files.snapshots.extend(catalog.backups.iter().map(|backup| backup.snapshot));
            catalog.trusted = Some(files);
        })
        .await?;
        Ok(self.discard_untrusted().await?)
    }

    /// Deletes forgotten snapshots, and those of a failed backup. Its indexes stay if they are sound, so that the next one resumes.
    pub(super) async fn discard_untrusted(&mut self) -> Result<(), BackupError> {
        let Some(trusted) = self.catalog.trusted.clone() else { return Ok(()) };
        let files = self.files().await?;
        self.delete(Kind::Snapshot, &files.snapshots - &trusted.snapshots).await?;
        let indexes = &files.indexes - &trusted.indexes;
        // One unreadable index would keep restic from restoring any snapshot.
        if !indexes.is_empty() && self.run(Task::Check).await.is_err() {
            self.delete(Kind::Index, indexes).await?;
        }
        self.save(|catalog| catalog.trusted = None).await
    }

    /// Returns the size of the remaining packs. All are read first, or pruning might keep a forged copy of a blob.
    pub(super) async fn check_and_prune(&mut self) -> Result<u64, BackupError> {
        self.discard_untrusted().await?;
        let snapshots = self.names(Kind::Snapshot).await?;
        let lost = self.catalog.backups.iter().filter(|backup| !snapshots.contains(&backup.snapshot)).count();
        if lost > 0 {
            // The last one stays listed, so that no machine starts from an earlier one unless its owner says so.
            let last = self.catalog.backups.last().map(|backup| backup.mark);
            self.save(|catalog| {
                catalog.backups.retain(|it| snapshots.contains(&it.snapshot) || Some(it.mark) == last)
            })
            .await?;
            return Err(BackupError::Damaged { why: format!("{lost} of them are missing") });
        }
        self.run(Task::ReadAll).await?;
        self.run(Task::Prune).await?;
        self.size().await
    }

    /// Of all packs, bytes.
    pub(super) async fn size(&self) -> Result<u64, BackupError> {
        Ok(self.objects.list(Kind::Pack).await?.values().sum())
    }

    /// Deletes the repository, if the target's catalog shows that it is this volume's.
    pub(super) async fn destroy(&self) -> Result<(), VolumeError> {
        if self.inspect().await?.0.is_none() {
            return Err(VolumeError::RepositoryMissing { place: self.place.clone() });
        }
        for kind in Kind::ALL {
            self.delete(kind, self.names(kind).await?).await?;
        }
        self.objects.delete(Object::Config).await?;
        Ok(self.objects.delete(Object::Catalog).await?)
    }

    async fn run(&self, task: Task) -> Result<(), BackupError> {
        self.restic.run(&self.objects, &self.key, task).await
    }

    async fn files(&self) -> Result<TrustedFiles, BackupError> {
        Ok(TrustedFiles {
            snapshots: self.names(Kind::Snapshot).await?,
            indexes: self.names(Kind::Index).await?,
        })
    }

    async fn names(&self, kind: Kind) -> Result<BTreeSet<B256>, BackupError> {
        Ok(self.objects.list(kind).await?.into_keys().collect())
    }

    async fn delete(&self, kind: Kind, names: BTreeSet<B256>) -> Result<(), BackupError> {
        for name in names {
            self.objects.delete(Object::Hashed(kind, name)).await?;
        }
        Ok(())
    }
}
