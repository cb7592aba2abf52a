//! How far the chain's events have been applied.

use sublet_chain::Cursor;

use crate::{Store, StoreError};

const KEY: &str = "watcher_cursor";

impl Store {
    /// Where the watcher goes on; `None` before its first batch.
    pub fn cursor(&self) -> Result<Option<Cursor>, StoreError> {
        self.meta(KEY)
    }

    /// Writes the cursor behind a batch that has been applied, durably.
    pub fn put_cursor(&self, cursor: &Cursor) -> Result<(), StoreError> {
        self.put_meta(KEY, cursor)
    }
}
