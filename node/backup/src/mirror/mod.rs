//! One repository on several untrusted copies.
//!
//! Listings come from the owner's own [`Commit`], and every file is checked against its hash. Writing the catalog commits. A file
//! is deleted from a copy only after that, so a copy that lacks a file of its commit has lost it.

mod commit;
mod replica;

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use alloy_primitives::B256;
use async_trait::async_trait;
use futures::{
    FutureExt as _,
    future::{BoxFuture, join_all},
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

pub use self::{
    commit::{Commit, CommitKey},
    replica::{Findings, Replica},
};
use crate::{
    BackupError, File, Inventory, Kind, Object, Objects,
    objects::{part, sha256},
    quota::{charge, usable},
};

/// Only a whole file can be checked, and restic reads a pack in pieces.
const CACHED_FILES: usize = 6;
/// So many files are read back from a copy that was just filled.
const FIRST_SAMPLES: usize = 4;
/// Once one copy has taken a write, the others have this time, and this multiple of its own.
const STRAGGLER_TIME: Duration = Duration::from_secs(30);
const STRAGGLER_FACTOR: u32 = 4;
/// How long a commit waits for deletions. The next one does the rest.
const TRIM_LIMIT: Duration = Duration::from_secs(15);

/// Writes go to every copy that is up to date, and succeed if one takes them.
pub struct Mirror {
    replicas: Vec<Replica>,
    key: CommitKey,
    /// Of each copy, bytes.
    quota: u64,
    state: Mutex<Commit>,
    cache: Mutex<VecDeque<(File, Arc<Vec<u8>>)>>,
}

impl Mirror {
    /// It is empty until [`Mirror::reset`].
    pub fn new(replicas: Vec<Replica>, key: CommitKey, quota: u64) -> Self {
        Self { replicas, key, quota, state: Mutex::default(), cache: Mutex::default() }
    }

    /// Its copies.
    pub fn replicas(&self) -> &[Replica] {
        &self.replicas
    }

    /// What it holds, committed or not.
    pub fn state(&self) -> Commit {
        self.state.lock().clone()
    }

    /// Goes on from this state.
    pub fn reset(&self, state: Commit) {
        *self.state.lock() = state;
    }

    /// What its files take of a copy's quota, bytes.
    pub fn used(&self) -> u64 {
        self.state.lock().files.values().copied().map(charge).sum()
    }

    /// Whether a copy could hold these files too.
    pub fn has_room_for(&self, files: &Inventory) -> bool {
        self.used() + files.values().copied().map(charge).sum::<u64>() <= self.quota
    }

    /// Whether each of these files is on some copy.
    pub fn has_all(&self, files: &Inventory) -> bool {
        files.iter().all(|(file, size)| self.replicas.iter().any(|replica| replica.has(*file, *size)))
    }

    /// Copies files from `source` to the copies that lack them, commits, and deletes the surplus. It starts no further file after
    /// `deadline`, and returns whether it is done.
    pub async fn repair(&self, source: &dyn Objects, deadline: Instant) -> Result<bool, BackupError> {
        let files = self.state().files;
        self.make_room(&files).await?;
        // A copy whose surplus never ends must leave time for the others.
        self.trim(deadline - deadline.duration_since(Instant::now()) / 2).await;
        for (&file, &size) in &files {
            let lacking: Vec<_> =
                self.replicas.iter().filter(|it| it.is_sound() && !it.has(file, size)).collect();
            if lacking.is_empty() {
                continue;
            }
            let content =
                source.get(file.into(), None).await?.filter(|it| sha256(it) == file.1).ok_or_else(lost)?;
            join_all(lacking.iter().map(|replica| replica.write(file, content.clone()))).await;
            if Instant::now() > deadline {
                return Ok(false);
            }
        }
        let new: Vec<_> = self.writers().into_iter().filter(|replica| replica.commit().is_none()).collect();
        self.commit(self.writers()).await?;
        // Its predecessor is deleted next.
        for replica in new {
            let mut seed = B256::ZERO;
            getrandom::fill(seed.as_mut_slice()).map_err(BackupError::local)?;
            replica.sample(seed, FIRST_SAMPLES).await;
        }
        self.trim(deadline).await;
        if self.writers().is_empty() { Err(self.why_none()) } else { Ok(true) }
    }

    /// A copy that has missed a prune may lack the room for both states. It gives up its own while another has the newer one.
    async fn make_room(&self, wanted: &Inventory) -> Result<(), BackupError> {
        let is_safe = self.writers().iter().any(|it| it.commit().is_some_and(|its| its.files == *wanted));
        for replica in self.replicas.iter().filter(|it| is_safe && it.is_sound() && !it.has_all(wanted)) {
            let Some(mut own) = replica.commit().map(Arc::unwrap_or_clone) else { continue };
            let outdated = own.files.iter().filter(|(file, _)| !wanted.contains_key(file));
            if outdated.map(|(_, size)| charge(*size)).sum::<u64>() + self.used() > self.quota {
                own.files
                    .retain(|file, _| matches!(file.0, Kind::Pack | Kind::Key) && wanted.contains_key(file));
                let sealed = self.key.seal(&own)?;
                replica.write_commit(&Arc::new(own), &sealed).await;
            }
        }
        Ok(())
    }

    /// Gives one of its files to a copy. `None` if that fails.
    pub async fn copy_to(&self, replica: &Replica, file: File) -> Option<()> {
        replica.write(file, self.read(file).await.ok()?.to_vec()).await
    }

    /// Deletes the files that are no longer needed, until `deadline`.
    async fn trim(&self, deadline: Instant) {
        let wanted = self.state().files;
        let trims: Vec<_> = self.replicas.iter().map(|replica| replica.trim(&wanted, deadline)).collect();
        join_all(trims).await;
    }

    fn writers(&self) -> Vec<&Replica> {
        let state = self.state.lock();
        self.replicas.iter().filter(|it| it.is_sound() && it.has_all(&state.files)).collect()
    }

    async fn commit(&self, to: Vec<&Replica>) -> Result<(), BackupError> {
        let commit = Arc::new(self.state());
        let sealed = self.key.seal(&commit)?;
        self.require_one(to.into_iter().map(|it| (it, it.write_commit(&commit, &sealed).boxed())).collect())
            .await
    }

    /// Runs writes side by side, and gives up those that are far slower than the first to succeed.
    async fn require_one(
        &self,
        writes: Vec<(&Replica, BoxFuture<'_, Option<()>>)>,
    ) -> Result<(), BackupError> {
        let (began, has_one, mut all) = (Instant::now(), &CancellationToken::new(), Vec::new());
        for (replica, write) in writes {
            all.push(async move {
                let too_late = async {
                    has_one.cancelled().await;
                    sleep(STRAGGLER_TIME + began.elapsed() * STRAGGLER_FACTOR).await;
                };
                tokio::select! {
                    biased;
                    done = write => done.iter().for_each(|()| has_one.cancel()),
                    () = too_late => replica.note_error(BackupError::Provider { why: "it is far slower than another".into() }),
                }
            });
        }
        join_all(all).await;
        if has_one.is_cancelled() { Ok(()) } else { Err(self.why_none()) }
    }

    fn why_none(&self) -> BackupError {
        self.first_error().unwrap_or(BackupError::NoWholeCopy)
    }

    fn first_error(&self) -> Option<BackupError> {
        self.replicas.iter().find_map(|replica| replica.findings().error)
    }

    async fn read(&self, file: File) -> Result<Arc<Vec<u8>>, BackupError> {
        if let Some((_, content)) = self.cache.lock().iter().find(|(cached, _)| *cached == file) {
            return Ok(Arc::clone(content));
        }
        for replica in &self.replicas {
            if let Some(content) = replica.read(file).await.map(Arc::new) {
                let mut cache = self.cache.lock();
                cache.push_front((file, Arc::clone(&content)));
                cache.truncate(CACHED_FILES);
                return Ok(content);
            }
        }
        Err(self.first_error().unwrap_or_else(lost))
    }

    async fn write(&self, file: File, content: Vec<u8>, is_backup: bool) -> Result<(), BackupError> {
        let size = content.len() as u64;
        if self.used() + charge(size) > if is_backup { usable(self.quota) } else { self.quota } {
            return Err(BackupError::StorageFull);
        }
        self.require_one(
            self.writers().into_iter().map(|it| (it, it.write(file, content.clone()).boxed())).collect(),
        )
        .await?;
        self.state.lock().files.insert(file, size);
        Ok(())
    }

    async fn write_catalog(&self, content: Vec<u8>) -> Result<(), BackupError> {
        let catalog = String::from_utf8(content).map_err(BackupError::local)?;
        let old = std::mem::replace(&mut self.state.lock().catalog, catalog);
        let mut to = self.writers();
        // The owner of a damaged repository can still go back to an earlier backup.
        if to.is_empty() && !self.has_all(&self.state().files) {
            to.extend(self.replicas.iter().filter(|replica| replica.findings().has_lost));
        }
        self.commit(to).await.inspect_err(|_| self.state.lock().catalog = old)?;
        self.trim(Instant::now() + TRIM_LIMIT).await;
        Ok(())
    }
}

fn lost() -> BackupError {
    BackupError::Damaged { why: "a file is missing or corrupt".to_owned() }
}

#[async_trait]
impl Objects for Mirror {
    async fn get(&self, object: Object, range: Option<Range<u64>>) -> Result<Option<Vec<u8>>, BackupError> {
        if self.size(object).await?.is_none() {
            return Ok(None);
        }
        Ok(Some(match object {
            Object::Hashed(kind, id) => part(&self.read((kind, id)).await?, range),
            Object::Config => part(&self.state.lock().config, range),
            _ => part(self.state.lock().catalog.as_bytes(), range),
        }))
    }

    async fn size(&self, object: Object) -> Result<Option<u64>, BackupError> {
        let state = self.state.lock();
        let bytes = match object {
            Object::Hashed(kind, id) => return Ok(state.files.get(&(kind, id)).copied()),
            Object::Config => state.config.len(),
            Object::Catalog => state.catalog.len(),
            Object::Schedule | Object::Receipts | Object::LoginKey => 0,
        };
        Ok((bytes > 0).then_some(bytes as u64))
    }

    async fn put(&self, object: Object, content: Vec<u8>, reserve: u64) -> Result<(), BackupError> {
        match object {
            Object::Hashed(kind, id) => self.write((kind, id), content, reserve > 0).await,
            Object::Catalog => self.write_catalog(content).await,
            Object::Config => {
                self.state.lock().config = content.into();
                Ok(())
            }
            Object::Schedule | Object::Receipts | Object::LoginKey => Err(BackupError::local("no such file")),
        }
    }

    async fn delete(&self, object: Object) -> Result<(), BackupError> {
        let Object::Hashed(kind, id) = object else {
            return Err(BackupError::local("it ends with its leases"));
        };
        self.state.lock().files.remove(&(kind, id));
        Ok(())
    }

    async fn list(&self, kind: Kind) -> Result<BTreeMap<B256, u64>, BackupError> {
        let files = &self.state.lock().files;
        Ok(files.iter().filter(|((its, _), _)| *its == kind).map(|((_, id), size)| (*id, *size)).collect())
    }
}

#[cfg(test)]
mod tests;
