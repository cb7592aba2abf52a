//! The files of a repository, in restic's default layout.

use std::{collections::BTreeMap, ops::Range};

use alloy_primitives::B256;
use async_trait::async_trait;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use crate::BackupError;

/// A folder whose files are named by their SHA-256.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Snapshots.
    Snapshot,
    /// Which pack holds which blob.
    Index,
    /// Packs of blobs.
    Pack,
    /// The master key, encrypted with a password.
    Key,
}

impl Kind {
    /// Each refers only to later ones.
    pub const ALL: [Self; 4] = [Self::Snapshot, Self::Index, Self::Pack, Self::Key];

    pub(crate) fn of_folder(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.folder() == name)
    }

    pub(crate) fn folder(self) -> &'static str {
        match self {
            Self::Snapshot => "snapshots",
            Self::Index => "index",
            Self::Pack => "data",
            Self::Key => "keys",
        }
    }
}

/// One file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    /// restic's `config`.
    Config,
    /// The owner's list of acknowledged backups. restic ignores it, and no machine reaches it.
    Catalog,
    /// At a storage provider: the [`Schedule`](crate::Schedule), in JSON.
    Schedule,
    /// At a storage provider: the [receipts](crate::Receipt) since the schedule was set, one a line.
    Receipts,
    /// At a storage provider: the public ssh key with which it logs in to the machine.
    LoginKey,
    /// A file with this SHA-256.
    Hashed(Kind, B256),
}

/// A file that is named by its SHA-256.
pub type File = (Kind, B256);

/// Files with their sizes in bytes.
pub type Inventory = BTreeMap<File, u64>;

impl From<File> for Object {
    fn from((kind, id): File) -> Self {
        Self::Hashed(kind, id)
    }
}

impl Object {
    const NAMED: [Self; 5] = [Self::Config, Self::Catalog, Self::Schedule, Self::Receipts, Self::LoginKey];

    pub(crate) fn from_url_path(path: &str) -> Option<Self> {
        match path.split_once('/') {
            Some((folder, name)) => Some(Self::Hashed(Kind::of_folder(folder)?, name.parse().ok()?)),
            None => Self::NAMED.into_iter().find(|object| object.path() == path),
        }
    }

    pub(crate) fn url_path(self) -> String {
        match self {
            Self::Hashed(kind, id) => format!("{}/{id:x}", kind.folder()),
            _ => self.path(),
        }
    }

    pub(crate) fn path(self) -> String {
        match self {
            Self::Config => "config".to_owned(),
            Self::Catalog => "sublet.json".to_owned(),
            Self::Schedule => "schedule".to_owned(),
            Self::Receipts => "receipts".to_owned(),
            Self::LoginKey => "login-key".to_owned(),
            Self::Hashed(Kind::Pack, id) => format!("data/{:02x}/{id:x}", id[0]),
            Self::Hashed(kind, id) => format!("{}/{id:x}", kind.folder()),
        }
    }
}

/// The storage of one repository.
#[async_trait]
pub trait Objects: Send + Sync {
    /// A file, or as much of a range as it has. `None` if there is no such file.
    async fn get(&self, object: Object, range: Option<Range<u64>>) -> Result<Option<Vec<u8>>, BackupError>;

    /// A file's size in bytes.
    async fn size(&self, object: Object) -> Result<Option<u64>, BackupError>;

    /// Writes a file atomically and durably. It fails if fewer than `reserve` bytes would stay free, where that is known.
    async fn put(&self, object: Object, content: Vec<u8>, reserve: u64) -> Result<(), BackupError>;

    /// Deletes a file if it exists.
    async fn delete(&self, object: Object) -> Result<(), BackupError>;

    /// The names and sizes of the files of a kind.
    async fn list(&self, kind: Kind) -> Result<BTreeMap<B256, u64>, BackupError>;

    /// The same for all kinds.
    async fn inventory(&self) -> Result<Inventory, BackupError> {
        let mut all = Inventory::new();
        for kind in Kind::ALL {
            all.extend(self.list(kind).await?.into_iter().map(|(id, size)| ((kind, id), size)));
        }
        Ok(all)
    }

    /// Deletes the repository. The catalog goes last, since it tells whose the rest is.
    async fn clear(&self) -> Result<(), BackupError> {
        for file in self.inventory().await?.into_keys() {
            self.delete(file.into()).await?;
        }
        self.delete(Object::Config).await?;
        self.delete(Object::Catalog).await
    }
}

pub(crate) fn sha256(content: &[u8]) -> B256 {
    B256::from_slice(digest(&SHA256, content).as_ref())
}

/// As much of a range as a file has.
pub(crate) fn part(whole: &[u8], range: Option<Range<u64>>) -> Vec<u8> {
    let Range { start, end } = range.unwrap_or(0..u64::MAX);
    let [start, end] = [start, end].map(|at| usize::try_from(at).unwrap_or(usize::MAX).min(whole.len()));
    whole.get(start..end).unwrap_or_default().to_vec()
}
