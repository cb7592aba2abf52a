//! One untrusted copy of a repository, and what it is found to hold.

use std::{collections::BTreeSet, sync::Arc};

use alloy_primitives::{B256, keccak256};
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::commit::{Commit, CommitKey};
use crate::{BackupError, File, Inventory, Object, Objects, objects::sha256};

const PARALLEL_DELETES: usize = 6;

/// What speaks against a copy.
#[derive(Debug, Clone, Default)]
pub struct Findings {
    /// It lacks something that it has acknowledged. It is still read, but gets no new files.
    pub has_lost: bool,
    /// The files that it lists and cannot deliver.
    pub corrupt: BTreeSet<B256>,
    /// The request that has failed. It gets no further one, but is still read if it is only full.
    pub error: Option<BackupError>,
}

/// A copy that has answered.
pub struct Replica {
    /// What its owner calls it.
    pub id: B256,
    objects: Arc<dyn Objects>,
    state: Mutex<State>,
}

struct State {
    commit: Option<Arc<Commit>>,
    files: Inventory,
    findings: Findings,
}

impl Replica {
    /// Reads a copy's commit, and compares it with the files that the copy lists.
    pub async fn open(
        id: B256,
        objects: Arc<dyn Objects>,
        key: &CommitKey,
        mut findings: Findings,
    ) -> Result<Self, BackupError> {
        let (commit, mut files) = (key.read(&*objects).await?.map(Arc::new), objects.inventory().await?);
        files.retain(|(_, id), _| !findings.corrupt.contains(id));
        findings.has_lost |= commit.as_ref().is_some_and(|commit| !contains(&files, &commit.files));
        Ok(Self { id, objects, state: Mutex::new(State { commit, files, findings }) })
    }

    /// The last state that it has acknowledged.
    pub fn commit(&self) -> Option<Arc<Commit>> {
        self.state.lock().commit.clone()
    }

    /// What it lists.
    pub fn files(&self) -> Inventory {
        self.state.lock().files.clone()
    }

    /// What was found so far.
    pub fn findings(&self) -> Findings {
        self.state.lock().findings.clone()
    }

    /// Records a loss that only the caller can see, such as an outdated commit.
    pub fn note_loss(&self) {
        self.state.lock().findings.has_lost = true;
    }

    pub(super) fn note_error(&self, error: BackupError) {
        self.state.lock().findings.error = Some(error);
    }

    /// Whether nothing speaks against it.
    pub fn is_sound(&self) -> bool {
        let findings = &self.state.lock().findings;
        !findings.has_lost && findings.error.is_none()
    }

    /// Its storage, for files that are no part of the repository.
    pub fn objects(&self) -> &dyn Objects {
        &*self.objects
    }

    /// Reads a file, and checks its hash and listed size. `None` if it cannot deliver it.
    pub async fn read(&self, file: File) -> Option<Vec<u8>> {
        let size = *self.state.lock().files.get(&file)?;
        let content = self.request(self.objects.get(file.into(), None)).await?;
        let content = content.filter(|content| content.len() as u64 == size && sha256(content) == file.1);
        if content.is_none() {
            let mut state = self.state.lock();
            state.files.remove(&file);
            state.findings.corrupt.insert(file.1);
            state.findings.has_lost = true;
        }
        content
    }

    /// Reads `count` of its acknowledged files. A secret `seed` chooses them, in proportion to their sizes.
    pub async fn sample(&self, seed: B256, count: usize) {
        let mut files = Vec::from_iter(self.commit().unwrap_or_default().files.clone());
        files.sort_by_cached_key(|((_, id), size)| {
            let draw =
                keccak256([seed, *id].concat()).first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
            draw / size.max(&1)
        });
        for (file, _) in files.into_iter().take(count) {
            self.read(file).await;
        }
    }

    pub(super) fn has(&self, file: File, size: u64) -> bool {
        self.state.lock().files.get(&file) == Some(&size)
    }

    pub(super) fn has_all(&self, files: &Inventory) -> bool {
        contains(&self.state.lock().files, files)
    }

    pub(super) async fn write(&self, file: File, content: Vec<u8>) -> Option<()> {
        let size = content.len() as u64;
        self.request(self.objects.put(file.into(), content, 0)).await?;
        self.state.lock().files.insert(file, size);
        Some(())
    }

    pub(super) async fn write_commit(&self, commit: &Arc<Commit>, sealed: &[u8]) -> Option<()> {
        let old = self.commit().unwrap_or_default();
        if old.config != commit.config {
            self.request(self.objects.put(Object::Config, commit.config.to_vec(), 0)).await?;
        }
        if old != *commit {
            self.request(self.objects.put(Object::Catalog, sealed.to_vec(), 0)).await?;
            self.state.lock().commit = Some(Arc::clone(commit));
        }
        Some(())
    }

    /// Deletes the files that neither its commit nor `wanted` has, until `deadline`.
    pub(super) async fn trim(&self, wanted: &Inventory, deadline: Instant) {
        let (own, mut surplus) =
            (self.commit().unwrap_or_default(), Vec::from_iter(self.files().into_keys()));
        surplus.retain(|file| !own.files.contains_key(file) && !wanted.contains_key(file));
        for files in surplus.chunks(PARALLEL_DELETES) {
            if !self.is_sound() || Instant::now() > deadline {
                break;
            }
            join_all(files.iter().map(|file| self.remove(*file))).await;
        }
    }

    async fn remove(&self, file: File) {
        if self.request(self.objects.delete(file.into())).await.is_some() {
            self.state.lock().files.remove(&file);
        }
    }

    /// Makes a request of it unless one has failed, and records a failure.
    pub async fn request<T>(&self, request: impl Future<Output = Result<T, BackupError>>) -> Option<T> {
        if self.state.lock().findings.error.as_ref().is_some_and(|error| *error != BackupError::StorageFull) {
            return None;
        }
        request.await.map_err(|error| self.note_error(error)).ok()
    }
}

fn contains(all: &Inventory, some: &Inventory) -> bool {
    some.iter().all(|(file, size)| all.get(file) == Some(size))
}
