//! A further database file, for tables that are not the store's.

use std::path::Path;

use redb::{ReadTransaction, WriteTransaction};

use crate::{StoreError, file::StoreFile};

/// A file that is checked when it is opened and recovers from a full disk, as the store's does.
pub struct Tables(StoreFile);

impl Tables {
    /// Opens or creates the file.
    ///
    /// # Errors
    /// Another process holds it, or it is damaged.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        StoreFile::open(path).map(Self)
    }

    /// The file at one moment.
    pub fn begin_read(&self) -> Result<ReadTransaction, StoreError> {
        self.0.begin_read()
    }

    /// Runs `work` in one durable transaction, which is dropped if that returns `None`.
    pub fn transact_if<T>(
        &self,
        work: impl FnOnce(&WriteTransaction) -> Result<Option<T>, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        self.0.transact_if(work)
    }
}
