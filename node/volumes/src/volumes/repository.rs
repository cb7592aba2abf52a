//! A volume's repository and its catalog. The caller holds the volume's lock.

use std::{collections::BTreeSet, sync::Arc};

use alloy_primitives::{B64, B256};
use sublet_backup::{BackupError, Kind, Link, Location, Object, Objects, Restic, S3Location, Task};
use sublet_base::home::Home;
use sublet_buyer::Buyer;
use sublet_core::Core;
use sublet_store::{TrustedFiles, Volume, VolumeBackup, VolumeCatalog, VolumeTarget};

use super::{error::VolumeError, keys, retention};

pub(crate) struct Repository {
    restic: Arc<dyn Restic>,
    pub(super) objects: Arc<dyn Objects>,
    /// As restic names it.
    pub(super) place: String,
    pub(super) key: String,
    /// As it was last read or written.
    pub(super) catalog: VolumeCatalog,
    /// On the market serials follow the clock, so that of two copies that were written apart the later one wins.
    min_serial: u64,
}

/// What rented storage is called as a target.
pub(super) const MARKET: &str = "market";

/// Where a volume's repository is, unless it is on the market, and how restic names that.
pub(super) fn locate(home: &Home, volume: &Volume) -> (Option<Location>, String) {
    let folder = match volume.target.clone() {
        VolumeTarget::Home => std::path::absolute(home.volumes()).unwrap_or_else(|_| home.volumes()),
        VolumeTarget::Market(_) => return (None, MARKET.to_owned()),
        VolumeTarget::Folder(path) => path.into(),
        VolumeTarget::Bucket { url, region, access_key, secret_key } => {
            let url = format!("{}/{}", url.trim_end_matches('/'), volume.name);
            let place = format!("s3:{url}");
            return (Some(Location::S3(S3Location { url, region, access_key, secret_key })), place);
        }
    };
    let path = folder.join(&volume.name);
    let place = path.display().to_string();
    (Some(Location::Folder(path)), place)
}

/// The newest backup, or what stands for it in a new volume. A disk with its mark has the current data.
pub(super) fn newest_link(catalog: &VolumeCatalog) -> Link {
    match catalog.backups.last() {
        Some(backup) => Link { mark: backup.mark, snapshot: backup.snapshot },
        None => Link { mark: B64::from_slice(&catalog.id[..B64::len_bytes()]), snapshot: B256::ZERO },
    }
}

impl Repository {
    /// The target is not contacted yet.
    pub(super) fn of(buyer: &Buyer, volume: &Volume) -> Result<Self, VolumeError> {
        let restic = &buyer.core().restic;
        let (location, place) = locate(buyer.home(), volume);
        Ok(Self {
            restic: Arc::clone(restic),
            objects: restic.open(&location.ok_or(BackupError::BadLocation)?)?,
            place,
            key: volume.key.clone(),
            catalog: volume.catalog.clone(),
            min_serial: 0,
        })
    }

    pub(super) fn on_market(
        core: &Core,
        objects: Arc<dyn Objects>,
        key: &str,
        catalog: VolumeCatalog,
    ) -> Self {
        let restic = Arc::clone(&core.restic);
        let place = MARKET.to_owned();
        let key = key.to_owned();
        Self { restic, objects, place, key, catalog, min_serial: core.now().saturating_mul(1_000) }
    }

    /// Creates it anew in emptied storage. The newest backup stays listed until there is another.
    pub(super) async fn restart(&mut self) -> Result<(), BackupError> {
        self.run(Task::Init).await?;
        self.save(|catalog| {
            (catalog.backups, catalog.trusted) = (Vec::from_iter(catalog.backups.pop()), None)
        })
        .await
    }

    /// Marks an empty target as this volume's, before its backups are copied there from the market.
    pub(super) async fn claim(&self) -> Result<(), VolumeError> {
        match self.inspect().await? {
            (Some(_), _) => Ok(()),
            (None, false) if self.objects.inventory().await?.is_empty() => {
                let catalog = VolumeCatalog {
                    id: self.catalog.id,
                    moved_to: Some(MARKET.to_owned()),
                    ..VolumeCatalog::default()
                };
                Ok(self.write(&catalog).await?)
            }
            (None, _) => Err(VolumeError::ForeignRepository { place: self.place.clone() }),
        }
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
        let id =
            if self.catalog.id.is_zero() { sublet_core::random::<32>()?.into() } else { self.catalog.id };
        match found {
            Some(found) => self.catalog = found,
            None if is_used => return Err(VolumeError::ForeignRepository { place: self.place.clone() }),
            None => self.save(|catalog| *catalog = VolumeCatalog { id, ..VolumeCatalog::default() }).await?,
        }
        if self.key.is_empty() {
            self.key = keys::password(home, self.catalog.id)?;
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
        catalog.serial = catalog.serial.saturating_add(1).max(self.min_serial);
        self.write(&catalog).await?;
        self.catalog = catalog;
        Ok(())
    }

    /// From now on, no backup counts that the volume's last machine makes unattended.
    pub(super) async fn end_unattended(&mut self) -> Result<(), BackupError> {
        if self.catalog.unattended.is_none() {
            Ok(())
        } else {
            self.save(|catalog| catalog.unattended = None).await
        }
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
        let files = self.files().await?;
        let before = self.catalog.trusted.clone().unwrap_or_default();
        let [snapshot] = Vec::from_iter(&files.snapshots - &before.snapshots)[..] else {
            return Err(VolumeError::NotOneSnapshot);
        };
        self.adopt_backups(vec![VolumeBackup { snapshot, ..backup }], volume).await?;
        Ok(self.discard_untrusted().await?)
    }

    /// Checks the repository, and lists new backups that it has. Those that expire are left to [`Self::discard_untrusted`].
    pub(super) async fn adopt_backups(
        &mut self,
        new: Vec<VolumeBackup>,
        volume: &Volume,
    ) -> Result<(), BackupError> {
        self.run(Task::Check).await?;
        let mut files = self.files().await?;
        let present = files.snapshots.clone();
        self.save(|catalog| {
            catalog.backups.extend(new);
            catalog.backups.iter().for_each(|backup| _ = files.snapshots.remove(&backup.snapshot));
            // In a damaged repository, an old backup may be the only whole one.
            if volume.check_problem.is_none() {
                retention::apply(&mut catalog.backups, &volume.policy);
            }
            files.snapshots.extend(catalog.backups.iter().map(|backup| backup.snapshot));
            // If there is nothing to delete, this write is the last.
            catalog.trusted = (!present.is_subset(&files.snapshots)).then_some(files);
        })
        .await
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
        if self.place == MARKET {
            // Space is free only after a commit, and repacking needs some.
            self.run(Task::PruneWholePacks).await?;
            self.save(|_| ()).await?;
        }
        match self.run(Task::Prune).await {
            Ok(()) | Err(BackupError::StorageFull) => {}
            Err(error) => return Err(error),
        }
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
        Ok(self.objects.clear().await?)
    }

    async fn write(&self, catalog: &VolumeCatalog) -> Result<(), BackupError> {
        self.objects.put(Object::Catalog, serde_json::json!(catalog).to_string().into_bytes(), 0).await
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
