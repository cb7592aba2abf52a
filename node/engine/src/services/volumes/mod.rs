//! Volumes: data that is backed up from one machine with restic, and restored into the next. See docs/design/volumes.md.

mod agent;
mod decide;
mod error;
pub(super) mod hooks;
mod machines;
mod reconciler;
mod records;
mod repository;
mod retention;
mod settings;
mod transfer;
mod worker;

use std::sync::Arc;

use alloy_primitives::keccak256;
use parking_lot::Mutex;
use sublet_adapter::support::LeaseLocks;
use sublet_infra::volume::check_name;
use sublet_runtime::Jobs;
use sublet_store::{Purchase, Volume, VolumeBackup, VolumeTarget};
use tokio_util::sync::CancellationToken;

pub(super) use self::hooks::{admit_deployment, are_awaited, without_last_backup};
pub use self::settings::VolumeChange;
use self::{error::VolumeError, machines::State, reconciler::Reconciler, records::Records, worker::Worker};
use crate::{Core, EngineError, buyer::Buyer, random};

/// Where a volume's data is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VolumePhase {
    /// Only in its backups.
    Detached,
    /// On its way into a machine.
    Restoring,
    /// In a machine that runs.
    Attached,
    /// In a machine that its owner has stopped.
    Stopped,
    /// In a machine whose lease waits for the last backup.
    Closing,
}

/// A volume's record, and what follows from it.
pub struct VolumeStatus {
    /// The record, with its secrets.
    pub volume: Volume,
    /// Where its data is.
    pub phase: VolumePhase,
    /// What its machine is called.
    pub machine: Option<String>,
    /// Its repository, as restic names it.
    pub repository: String,
}

/// What an owner can do with volumes. Each method fails for an unknown name.
pub struct Volumes {
    records: Records,
    worker: Arc<Worker>,
    jobs: Arc<Jobs>,
}

impl Volumes {
    pub(super) fn new(core: Arc<Core>, buyer: Arc<Buyer>, stop: CancellationToken) -> Arc<Self> {
        let records = Records(core);
        let worker = Worker {
            records: records.clone(),
            buyer,
            locks: LeaseLocks::default(),
            opened: Mutex::default(),
        };
        Arc::new(Self { records, worker: Arc::new(worker), jobs: Jobs::new(stop) })
    }

    /// Attaches and backs up volumes until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        Reconciler { worker: &self.worker, jobs: &self.jobs, stop }.run().await;
    }

    /// All volumes, by name.
    pub fn all(&self) -> Result<Vec<VolumeStatus>, EngineError> {
        self.records.0.store.all()?.into_iter().map(|volume| self.status(volume)).collect()
    }

    /// One volume.
    pub fn one(&self, name: &str) -> Result<VolumeStatus, EngineError> {
        self.status(self.records.get(name)?)
    }

    fn status(&self, volume: Volume) -> Result<VolumeStatus, EngineError> {
        let holder = volume.holder.as_ref();
        let purchase =
            holder.map(|it| self.records.0.store.get::<Purchase>(it.lease.as_slice())).transpose()?.flatten();
        let phase =
            match (holder.map(|it| it.mounted_at), purchase.as_ref().map(|it| State::of(it, it.ending))) {
                (None, _) => VolumePhase::Detached,
                (Some(None), _) => VolumePhase::Restoring,
                (_, Some(State::Running | State::Starting)) => VolumePhase::Attached,
                (_, Some(State::Stopped)) => VolumePhase::Stopped,
                (_, Some(State::Closing | State::Gone) | None) => VolumePhase::Closing,
            };
        let (_, repository) = repository::locate(self.worker.buyer.home(), &volume);
        Ok(VolumeStatus { volume, phase, machine: purchase.map(|it| it.called()), repository })
    }

    /// Creates a volume, or adopts the backups that the target has under its name. Another home's need their `key`.
    pub async fn create(
        &self,
        name: &str,
        change: VolumeChange,
        key: Option<String>,
    ) -> Result<VolumeStatus, EngineError> {
        check_name(name).map_err(EngineError::input)?;
        let _lock = self.worker.locks.lock(keccak256(name)).await;
        if self.records.0.store.get::<Volume>(name.as_bytes())?.is_some() {
            return Err(VolumeError::Exists { name: name.to_owned() }.into());
        }
        let mut volume = self.records.blank(name);
        volume.policy = change.applied_to(volume.policy)?;
        (volume.target, volume.key) = (change.target.unwrap_or_default(), key.unwrap_or_default());
        let mut repository = self.worker.repository(&volume)?;
        // With a key its owner expects backups, so a mistyped target must not become an empty volume.
        if !volume.key.is_empty() && !repository.inspect().await?.1 {
            return Err(VolumeError::NothingToAdopt { place: repository.place }.into());
        }
        repository.adopt_or_create(self.worker.buyer.home()).await?;
        repository.copy_to(&mut volume);
        self.records.0.store.put(&volume)?;
        self.status(volume)
    }

    /// Changes settings. An earlier target keeps its backups.
    pub async fn change(&self, name: &str, change: VolumeChange) -> Result<VolumeStatus, EngineError> {
        let policy = change.applied_to(self.records.get(name)?.policy)?;
        if let Some(target) = change.target {
            self.retarget(name, target).await?;
        }
        self.request(name, |volume| volume.policy = policy)
    }

    async fn retarget(&self, name: &str, target: VolumeTarget) -> Result<(), EngineError> {
        let _lock = self.worker.locks.lock(keccak256(name)).await;
        let VolumeStatus { volume, phase, .. } = self.one(name)?;
        let mut repository = self.worker.repository(&Volume { target: target.clone(), ..volume.clone() })?;
        let there = repository.inspect().await?.0.unwrap_or_default();
        let has_newest = there.serial > volume.catalog.serial
            || volume.catalog.backups.last().is_none_or(|newest| there.backups.contains(newest));
        let can_back_up = matches!(phase, VolumePhase::Attached | VolumePhase::Closing);
        if !has_newest && !can_back_up {
            return Err(VolumeError::WouldLoseData { place: repository.place }.into());
        }
        repository.adopt_or_create(self.worker.buyer.home()).await?;
        let saved = repository.save(|catalog| {
            (catalog.moved_to, catalog.serial) = (None, catalog.serial.max(volume.catalog.serial))
        });
        saved.await.map_err(VolumeError::from)?;
        let bytes = repository.size().await.map_err(VolumeError::from)?;
        self.records.update(name, |volume| {
            repository.copy_to(volume);
            (volume.target, volume.checked_bytes, volume.unchecked_bytes, volume.problem) =
                (target, bytes, 0, None);
            volume.backup_requests += u32::from(can_back_up);
            volume.check_requests += u32::from(volume.check_problem.is_some());
        })?;
        // For a home that is restored from before this change. The old target may be gone, which that home then reports.
        if let Ok(mut old) = self.worker.repository(&volume)
            && old.place != repository.place
            && old.refresh().await.is_ok()
        {
            let _ = old.save(|catalog| catalog.moved_to = Some(repository.place)).await;
        }
        Ok(())
    }

    /// Asks for a backup now.
    pub fn request_backup(&self, name: &str) -> Result<VolumeStatus, EngineError> {
        if !matches!(self.one(name)?.phase, VolumePhase::Attached | VolumePhase::Closing) {
            return Err(VolumeError::NotMounted { name: name.to_owned() }.into());
        }
        self.request(name, |volume| volume.backup_requests = volume.backup_requests.saturating_add(1))
    }

    /// Asks for all backups to be read, and for unused data to be deleted.
    pub fn request_check(&self, name: &str) -> Result<VolumeStatus, EngineError> {
        self.request(name, |volume| volume.check_requests = volume.check_requests.saturating_add(1))
    }

    fn request(&self, name: &str, change: impl FnOnce(&mut Volume)) -> Result<VolumeStatus, EngineError> {
        let volume = self.records.update(name, change)?;
        self.jobs.hurry(keccak256(name));
        self.status(volume)
    }

    /// Makes the backup whose id begins with `given` the one that the next machine starts from.
    pub async fn roll_back(&self, name: &str, given: &str) -> Result<VolumeStatus, EngineError> {
        let _lock = self.worker.locks.lock(keccak256(name)).await;
        let VolumeStatus { volume, machine, .. } = self.one(name)?;
        if volume.unsaved_since().is_some() {
            return Err(
                VolumeError::InUse { name: name.to_owned(), user: machine.unwrap_or_default() }.into()
            );
        }
        let mut repository = self.worker.repository(&volume)?;
        repository.refresh().await?;
        let backups = &repository.catalog.backups;
        let fitting: Vec<_> =
            backups.iter().filter(|it| format!("{:x}", it.snapshot).starts_with(given)).collect();
        let [chosen] = fitting[..] else {
            return Err(VolumeError::UnknownBackup { name: name.to_owned(), given: given.to_owned() }.into());
        };
        // No disk has the new mark, so even a kept one is restored.
        let chosen = VolumeBackup { mark: random::<8>()?.into(), ..chosen.clone() };
        let saved = repository.save(|catalog| {
            catalog.backups.retain(|backup| backup.snapshot != chosen.snapshot);
            catalog.backups.push(chosen);
        });
        saved.await.map_err(VolumeError::from)?;
        self.request(name, |volume| {
            repository.copy_to(volume);
            volume.problem = None;
        })
    }

    /// Lets a closing lease end without the volume's last backup.
    pub fn detach(&self, name: &str) -> Result<VolumeStatus, EngineError> {
        let status = self.one(name)?;
        let holder = status.volume.holder.filter(|_| status.phase == VolumePhase::Closing);
        let lease = holder.ok_or_else(|| VolumeError::NotEnding { name: name.to_owned() })?.lease;
        self.status(self.records.abandon(name, lease)?)
    }

    /// Deletes a volume that nothing uses, and its repository unless `keeps_backups`.
    pub async fn delete(&self, name: &str, keeps_backups: bool) -> Result<VolumeStatus, EngineError> {
        let _lock = self.worker.locks.lock(keccak256(name)).await;
        let (status, store) = (self.one(name)?, &self.records.0.store);
        if let Some(user) = machines::user_of(store, name, (None, None))?.or(status.machine.clone()) {
            return Err(VolumeError::InUse { name: name.to_owned(), user }.into());
        }
        if !keeps_backups && !status.volume.key.is_empty() {
            let destroyed = self.worker.repository(&status.volume)?.destroy().await;
            destroyed.map_err(|error| VolumeError::NotDeleted { error: Box::new(error) })?;
        }
        store.remove::<Volume>(name.as_bytes())?;
        Ok(status)
    }
}
