//! Shares one read transaction between the reads that no write separates.
//!
//! Passes read many small tables several times a second. Each read would otherwise begin a transaction and look up its table.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use redb::{
    Database, Key, ReadOnlyTable, ReadTransaction, ReadableDatabase as _, TableDefinition, TableError,
};

use crate::{StoreError, definition};

/// A table of records or of index entries.
pub(crate) type Table = ReadOnlyTable<&'static [u8], &'static [u8]>;

/// The store at one moment.
pub(crate) struct Snapshot {
    tx: ReadTransaction,
    tables: Mutex<BTreeMap<String, Option<Arc<Table>>>>,
}

impl Snapshot {
    /// `None` until something has been written to the table.
    pub(crate) fn table(&self, name: &str) -> Result<Option<Arc<Table>>, StoreError> {
        if let Some(known) = self.tables.lock().get(name) {
            return Ok(known.clone());
        }
        let table = self.open(definition(name))?.map(Arc::new);
        self.tables.lock().insert(name.to_owned(), table.clone());
        Ok(table)
    }

    /// As [`Self::table`] for any type of key. The table is looked up each time.
    pub(crate) fn open<K: Key + 'static>(
        &self,
        definition: TableDefinition<'_, K, &'static [u8]>,
    ) -> Result<Option<ReadOnlyTable<K, &'static [u8]>>, StoreError> {
        match self.tx.open_table(definition) {
            Ok(table) => Ok(Some(table)),
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

/// The latest snapshot. None is kept during a write, whose commit becomes visible at an unknown moment.
#[derive(Default)]
pub(crate) struct SharedSnapshot(Mutex<State>);

#[derive(Default)]
struct State {
    latest: Option<Arc<Snapshot>>,
    writers: usize,
}

impl SharedSnapshot {
    /// A snapshot that has every committed write.
    pub(crate) fn of(&self, database: &Database) -> Result<Arc<Snapshot>, StoreError> {
        let mut state = self.0.lock();
        if let Some(latest) = &state.latest {
            return Ok(Arc::clone(latest));
        }
        let snapshot = Arc::new(Snapshot { tx: database.begin_read()?, tables: Mutex::default() });
        state.latest = (state.writers == 0).then(|| Arc::clone(&snapshot));
        Ok(snapshot)
    }

    /// Drops the snapshot, and keeps none while the guard lives.
    pub(crate) fn suspend(&self) -> Suspended<'_> {
        let mut state = self.0.lock();
        state.writers += 1;
        state.latest = None;
        Suspended(self)
    }
}

/// See [`SharedSnapshot::suspend`].
#[must_use]
pub(crate) struct Suspended<'a>(&'a SharedSnapshot);

impl Drop for Suspended<'_> {
    fn drop(&mut self) {
        self.0.0.lock().writers -= 1;
    }
}

#[cfg(test)]
mod tests {
    use crate::{Incident, Row as _, Store};

    fn incident(at: u64) -> Incident {
        Incident { kind: "k".into(), subject: "s".into(), at, what: String::new(), remedy: String::new() }
    }

    #[test]
    fn reads_before_and_during_a_write_do_not_hide_it() {
        let folder = tempfile::tempdir().unwrap();
        let (store, key) = (Store::open(&folder.path().join("db")).unwrap(), incident(0).key());
        let read = || store.get::<Incident>(&key).unwrap().map(|it| it.at);
        assert_eq!(read(), None, "the table does not exist yet");
        store.put(&incident(1)).unwrap();
        assert_eq!(read(), Some(1));
        store.update::<Incident>(&key, |it| it.at = read().unwrap() + 1).unwrap();
        assert_eq!(read(), Some(2));
        store.archive::<Incident>(&key).unwrap();
        assert_eq!(read(), None);
    }

    #[test]
    fn each_of_several_writers_reads_its_own_writes() {
        let folder = tempfile::tempdir().unwrap();
        let (store, key) = (Store::open(&folder.path().join("db")).unwrap(), incident(0).key());
        store.put(&incident(0)).unwrap();
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for _ in 0..50 {
                        let written = store.update::<Incident>(&key, |it| it.at += 1).unwrap().unwrap();
                        assert!(store.all::<Incident>().unwrap()[0].at >= written.at);
                    }
                });
            }
        });
        assert_eq!(store.all::<Incident>().unwrap()[0].at, 200);
    }
}
