//! The provider's side of storage leases. See docs/design/volumes.md.
//!
//! To the provider engine this is a backend, whose "machine" is a repository with a quota.

mod backend;
mod fetcher;
mod no_machines;
mod repository;

use std::{collections::BTreeMap, fs, io, path::PathBuf, sync::Arc};

use alloy_primitives::{B256, hex, keccak256};
use async_trait::async_trait;
use parking_lot::Mutex;
use sublet_adapter::{
    AdapterError, Connection,
    backend::{Backend, Storage},
};
use sublet_backup::{Kind, Location, Objects, S3Location};
use sublet_base::home::Home;
use sublet_buyer::GuestTunnels;
use sublet_core::{Core, EngineError};
use sublet_store::Promise;

pub use self::no_machines::NoMachines;
use self::{
    backend::WithStorage,
    repository::{Leased, Record, unusable},
};

/// Where a provider keeps what it stores.
pub struct StorageSettings {
    /// Has a record of each lease, and its data unless there is a bucket.
    pub dir: PathBuf,
    /// Has the data.
    pub bucket: Option<S3Location>,
}

/// The repositories of a provider's storage leases. They do not depend on the node's store.
pub struct StorageHost {
    core: Arc<Core>,
    home: Home,
    /// To the machines whose backups it fetches.
    tunnels: GuestTunnels,
    /// This node's own part of the folder and the bucket.
    place: StorageSettings,
    leases: Mutex<BTreeMap<B256, Arc<Leased>>>,
}

impl StorageHost {
    /// Reads the records. It fails if leased data is not where the settings say, since buyers would take it for lost.
    pub fn open(core: &Arc<Core>, home: &Home, mut place: StorageSettings) -> Result<Arc<Self>, EngineError> {
        let owner = hex::encode(&keccak256([core.chain.domain().separator(), core.node].concat())[..8]);
        place.dir.push(&owner);
        if let Some(bucket) = &mut place.bucket {
            bucket.url = format!("{}/{owner}", bucket.url.trim_end_matches('/'));
        }
        let tunnels = GuestTunnels::new(Arc::clone(core));
        let host =
            Self { core: Arc::clone(core), home: home.clone(), tunnels, place, leases: Mutex::default() };
        let dir = host.place.dir.display();
        let is_leased = |it: &Promise| it.is_storage() && it.holds_capacity() && it.instance.is_some();
        if !host.place.dir.exists() && core.store.all::<Promise>()?.iter().any(is_leased) {
            let remedy = "mount its disk, or correct provider.storage.dir. If the data is lost for good, create that folder";
            return Err(
                AdapterError::configuration(format!("the leased storage is not in {dir}"), remedy).into()
            );
        }
        for (lease, record) in host.records().map_err(|error| host.folder_error(&error))? {
            if record.bucket != host.bucket_url() {
                let problem = format!(
                    "the storage lease {lease} has its data in {}",
                    record.bucket.unwrap_or(dir.to_string())
                );
                return Err(AdapterError::configuration(
                    problem,
                    "set provider.storage.bucket back until it has ended",
                )
                .into());
            }
            let leased = host.leased(lease, record)?;
            host.leases.lock().insert(lease, leased);
        }
        Ok(Arc::new(host))
    }

    /// A backend that has these repositories beside its machines.
    pub fn beside(self: &Arc<Self>, machines: Arc<dyn Backend>) -> Arc<dyn Backend> {
        Arc::new(WithStorage { host: Arc::clone(self), machines })
    }

    fn records(&self) -> io::Result<Vec<(B256, Record)>> {
        let mut all = Vec::new();
        for entry in
            self.place.dir.exists().then(|| fs::read_dir(&self.place.dir)).transpose()?.into_iter().flatten()
        {
            let entry = entry?;
            if let Some(lease) =
                entry.file_name().to_str().and_then(|name| name.strip_suffix(".json")?.parse().ok())
            {
                all.push((lease, serde_json::from_slice(&fs::read(entry.path())?)?));
            }
        }
        Ok(all)
    }

    /// Creates the folder, unless it should have leases: then its disk is unmounted, and a new one would pass for their loss.
    fn prepare_folder(&self) -> Result<(), AdapterError> {
        let dir = &self.place.dir;
        let ready =
            if self.leases.lock().is_empty() { fs::create_dir_all(dir) } else { dir.metadata().map(drop) };
        ready.map_err(|error| self.folder_error(&error))
    }

    fn folder_error(&self, error: &io::Error) -> AdapterError {
        unusable(format!("{}: {error}", self.place.dir.display()))
    }

    fn bucket_url(&self) -> Option<String> {
        self.place.bucket.as_ref().map(|bucket| bucket.url.clone())
    }

    fn folder_of(&self, lease: B256) -> PathBuf {
        self.place.dir.join(hex::encode(lease))
    }

    fn objects(&self, lease: B256) -> Result<Arc<dyn Objects>, AdapterError> {
        let location = match self.place.bucket.clone() {
            Some(bucket) => Location::S3(S3Location { url: format!("{}/{lease:x}", bucket.url), ..bucket }),
            None => Location::Folder(self.folder_of(lease)),
        };
        self.core.restic.open(&location).map_err(unusable)
    }

    fn leased(&self, lease: B256, record: Record) -> Result<Arc<Leased>, AdapterError> {
        Ok(Arc::new(Leased::new(lease, &self.home, self.folder_of(lease), self.objects(lease)?, record)))
    }

    fn get(&self, lease: B256) -> Option<Arc<Leased>> {
        self.leases.lock().get(&lease).cloned()
    }

    fn all(&self) -> Vec<Arc<Leased>> {
        self.leases.lock().values().cloned().collect()
    }

    fn create(&self, lease: B256, gib: u32) -> Result<Arc<Leased>, AdapterError> {
        self.prepare_folder()?;
        let mut leases = self.leases.lock();
        if let Some(known) = leases.get(&lease) {
            return Ok(Arc::clone(known));
        }
        let leased = self.leased(lease, Record { gib, bucket: self.bucket_url(), ..Record::default() })?;
        leased.update(|_| ()).map_err(unusable)?;
        leases.insert(lease, Arc::clone(&leased));
        Ok(leased)
    }

    async fn remove(&self, leased: &Leased) -> Result<(), AdapterError> {
        leased.destroy().await?;
        self.leases.lock().remove(&leased.lease);
        Ok(())
    }

    /// GiB that no lease and no accept holds.
    async fn free_gib(&self) -> Result<u32, AdapterError> {
        let mut held: BTreeMap<_, _> = self.all().iter().map(|it| (it.lease, it.gib())).collect();
        let is_held = |it: &Promise| it.is_storage() && it.holds_capacity();
        let promises = self.core.store.all_where(is_held).map_err(unusable)?;
        held.extend(promises.iter().map(|it| (it.id, it.spec.units)));
        Ok(held.into_values().fold(self.capacity_gib().await?, u32::saturating_sub))
    }
}

#[async_trait]
impl Storage for StorageHost {
    async fn capacity_gib(&self) -> Result<u32, AdapterError> {
        self.prepare_folder()?;
        let free = self.core.restic.free_bytes(&self.place.dir);
        let mut bytes = free.map_err(|error| self.folder_error(&error))?;
        if self.place.bucket.is_some() {
            // A bucket has no limit, but it must answer.
            return self.objects(B256::ZERO)?.list(Kind::Key).await.map(|_| u32::MAX).map_err(unusable);
        }
        for leased in self.all() {
            bytes = bytes.saturating_add(leased.data.used().await.map_err(unusable)?);
        }
        Ok(u32::try_from(bytes >> 30).unwrap_or(u32::MAX))
    }

    fn open(&self, lease: B256) -> Result<Option<Connection>, AdapterError> {
        self.get(lease).map(|leased| leased.connect()).transpose()
    }
}
