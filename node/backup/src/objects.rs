//! The files of a repository, in restic's default layout.

use std::{collections::BTreeMap, ops::Range};

use alloy_primitives::B256;
use async_trait::async_trait;

use crate::BackupError;

/// A folder whose files are named by their SHA-256.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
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
    /// The owner's list of acknowledged backups. restic ignores it, and no session reaches it.
    Catalog,
    /// A file with this SHA-256.
    Hashed(Kind, B256),
}

impl Object {
    pub(crate) fn path(self) -> String {
        match self {
            Self::Config => "config".to_owned(),
            Self::Catalog => "sublet.json".to_owned(),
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
}
