//! One client's access to one repository.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use alloy_primitives::B256;
use parking_lot::Mutex;
use tokio::sync::RwLock;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{BackupError, Kind, Object, Objects, objects::sha256};

/// Bytes that an appending client must leave free, for pruning and for a node's store on the same disk.
pub const RESERVE: u64 = 256 << 20;
/// Bytes of the allowance that each request takes, so that empty requests are bounded too.
const REQUEST_COST: u64 = 4 << 10;

/// What a client may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rights {
    /// Read, and go on after the storage's errors.
    Browse,
    /// Read.
    Read,
    /// Also add packs, indexes and snapshots.
    Append,
    /// Also write keys and the configuration, and delete.
    Owner,
    /// Also use the files that are not restic's. Such a client is told of the storage's errors, and its session goes on.
    Tenant,
}

/// Why a request was not carried out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The client lacks the right, or the session has ended.
    Forbidden,
    /// There is no such file.
    NotFound,
    /// The request is malformed, or a file does not have the hash that names it.
    Malformed,
    /// The storage is full.
    Full,
    /// The storage has failed.
    Failed,
}

/// Bytes of file content.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// From the client.
    pub written: u64,
    /// To the client.
    pub read: u64,
}

/// Enforces a client's rights and allowance. It ends at the storage's first error, which restic would retry for 15 minutes.
pub struct Session {
    objects: Arc<dyn Objects>,
    rights: Rights,
    pub(crate) token: B256,
    state: Mutex<State>,
    /// Shared by the writes that are under way.
    writes: Arc<RwLock<()>>,
    ended: CancellationToken,
}

struct State {
    allowance: u64,
    traffic: Traffic,
    error: Option<BackupError>,
}

impl Session {
    /// A session that may transfer `allowance` bytes, and a guard that ends it when it is dropped.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn new(
        objects: Arc<dyn Objects>,
        rights: Rights,
        allowance: u64,
    ) -> Result<(Arc<Self>, DropGuard), BackupError> {
        let (mut token, ended) = (B256::ZERO, CancellationToken::new());
        getrandom::fill(token.as_mut_slice()).map_err(BackupError::local)?;
        let state = Mutex::new(State { allowance, traffic: Traffic::default(), error: None });
        let session = Self { objects, rights, token, state, writes: Arc::default(), ended: ended.clone() };
        Ok((Arc::new(session), ended.drop_guard()))
    }

    /// The repository as restic names it, for a client that reaches the server at this loopback port. It contains a secret.
    pub fn url(&self, port: u16) -> String {
        format!("rest:http://127.0.0.1:{port}/{:x}/", self.token)
    }

    /// What was transferred so far.
    pub fn traffic(&self) -> Traffic {
        self.state.lock().traffic
    }

    /// Waits for its end.
    pub async fn ended(&self) {
        self.ended.cancelled().await;
    }

    /// Ends it. Nothing is written after this returns.
    ///
    /// # Errors
    /// What has ended it earlier.
    pub async fn finish(&self) -> Result<(), BackupError> {
        self.ended.cancel();
        drop(self.writes.write().await);
        self.state.lock().error.clone().map_or(Ok(()), Err)
    }

    /// Reads a file or a range of it.
    pub async fn get(&self, object: Object, range: Option<Range<u64>>) -> Result<Vec<u8>, Refusal> {
        self.admit(self.reaches(object), 0)?;
        let content = self.or_end(self.objects.get(object, range).await)?.ok_or(Refusal::NotFound)?;
        self.spend(content.len() as u64)?;
        self.state.lock().traffic.read += content.len() as u64;
        Ok(content)
    }

    pub(crate) async fn size(&self, object: Object) -> Result<u64, Refusal> {
        self.admit(self.reaches(object), 0)?;
        self.or_end(self.objects.size(object).await)?.ok_or(Refusal::NotFound)
    }

    pub(crate) async fn list(&self, kind: Kind) -> Result<BTreeMap<B256, u64>, Refusal> {
        self.admit(true, 0)?;
        self.or_end(self.objects.list(kind).await)
    }

    /// Writes a file. Its name must be its hash, so no write changes an existing one.
    pub async fn put(&self, object: Object, content: Vec<u8>) -> Result<(), Refusal> {
        let writing = Arc::clone(&self.writes).read_owned().await;
        let (is_owner, bytes) = (self.rights >= Rights::Owner, content.len() as u64);
        let is_allowed = match object {
            Object::Config | Object::Hashed(Kind::Key, _) => is_owner,
            Object::Hashed(..) => self.rights >= Rights::Append,
            _ => self.reaches(object),
        };
        self.admit(is_allowed, bytes)?;
        if matches!(object, Object::Hashed(_, id) if sha256(&content) != id) {
            return Err(Refusal::Malformed);
        }
        self.state.lock().traffic.written += bytes;
        let objects = Arc::clone(&self.objects);
        // In its own task, so that `finish` waits for it even if the client has hung up.
        let written = tokio::spawn(async move {
            let _writing = writing;
            objects.put(object, content, if is_owner { 0 } else { RESERVE }).await
        });
        self.or_end(written.await.map_err(BackupError::local).flatten())
    }

    /// Deletes a file.
    pub async fn delete(&self, object: Object) -> Result<(), Refusal> {
        self.admit(self.rights >= Rights::Owner && self.reaches(object), 0)?;
        self.or_end(self.objects.delete(object).await)
    }

    fn reaches(&self, object: Object) -> bool {
        matches!(object, Object::Config | Object::Hashed(..)) || self.rights == Rights::Tenant
    }

    fn admit(&self, is_allowed: bool, bytes: u64) -> Result<(), Refusal> {
        if !is_allowed || self.ended.is_cancelled() {
            return Err(Refusal::Forbidden);
        }
        self.spend(bytes + REQUEST_COST)
    }

    fn spend(&self, bytes: u64) -> Result<(), Refusal> {
        let mut state = self.state.lock();
        let left = state.allowance.checked_sub(bytes);
        state.allowance = left.unwrap_or(0);
        drop(state);
        self.or_end(left.map(drop).ok_or(BackupError::OverAllowance))
    }

    fn or_end<T>(&self, result: Result<T, BackupError>) -> Result<T, Refusal> {
        result.map_err(|error| {
            if matches!(self.rights, Rights::Browse | Rights::Tenant) {
                return match error {
                    BackupError::Full => Refusal::Full,
                    BackupError::Damaged { .. } => Refusal::NotFound,
                    _ => Refusal::Failed,
                };
            }
            self.state.lock().error.get_or_insert(error);
            self.ended.cancel();
            Refusal::Forbidden
        })
    }
}
