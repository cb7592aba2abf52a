//! Remembers decoded records. Every pass reads all open records, few have changed, and cloning is much cheaper than parsing.

use std::{any::Any, collections::BTreeMap};

use parking_lot::Mutex;
use serde::de::DeserializeOwned;

/// Stored bytes whose records are remembered. Beyond that the cache starts anew. A job's largest pool has to fit.
const CAPACITY: usize = 16 << 20;

/// An entry counts only if its bytes equal the stored ones, so writes need not invalidate it.
#[derive(Default)]
pub(crate) struct Decoded(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    tables: BTreeMap<&'static str, BTreeMap<Vec<u8>, Entry>>,
    bytes: usize,
}

struct Entry {
    bytes: Vec<u8>,
    record: Box<dyn Any + Send>,
}

impl Decoded {
    /// The record, if it is wanted. `is_wanted` must not use the store.
    pub(crate) fn get<R: DeserializeOwned + Clone + Send + 'static>(
        &self,
        table: &'static str,
        key: &[u8],
        bytes: &[u8],
        is_wanted: impl Fn(&R) -> bool,
    ) -> serde_json::Result<Option<R>> {
        let copy = |record: &R| is_wanted(record).then(|| record.clone());
        if let Some(record) = self.0.lock().find(table, key, bytes).and_then(|it| it.downcast_ref()) {
            return Ok(copy(record));
        }
        let record: R = serde_json::from_slice(bytes)?;
        let wanted = copy(&record);
        self.0.lock().insert(table, key, Entry { bytes: bytes.to_vec(), record: Box::new(record) });
        Ok(wanted)
    }

    /// Frees the memory of a record that has left its table.
    pub(crate) fn forget(&self, table: &'static str, key: &[u8]) {
        self.0.lock().remove(table, key);
    }
}

impl Entries {
    fn find(&self, table: &'static str, key: &[u8], bytes: &[u8]) -> Option<&(dyn Any + Send)> {
        self.tables.get(table)?.get(key).filter(|entry| entry.bytes == bytes).map(|entry| &*entry.record)
    }

    fn insert(&mut self, table: &'static str, key: &[u8], entry: Entry) {
        self.remove(table, key);
        if self.bytes + entry.bytes.len() > CAPACITY {
            *self = Self::default();
        }
        self.bytes += entry.bytes.len();
        self.tables.entry(table).or_default().insert(key.to_vec(), entry);
    }

    fn remove(&mut self, table: &'static str, key: &[u8]) {
        let removed = self.tables.get_mut(table).and_then(|entries| entries.remove(key));
        self.bytes -= removed.map_or(0, |old| old.bytes.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_bytes_are_decoded_again_and_memory_stays_bounded() {
        let cache = Decoded::default();
        for (bytes, expected) in [("1", Some(1)), ("1", Some(1)), ("2", Some(2)), ("x", None)] {
            assert_eq!(cache.get::<u8>("t", b"k", bytes.as_bytes(), |_| true).ok().flatten(), expected);
        }
        cache.forget("t", b"k");
        assert_eq!(cache.0.lock().bytes, 0);
        let large = format!("{:?}", "a".repeat(CAPACITY / 4));
        for key in 0..10 {
            cache.get::<String>("t", &[key], large.as_bytes(), |_| false).unwrap();
            assert!(
                cache.0.lock().tables["t"].values().map(|entry| entry.bytes.len()).sum::<usize>() <= CAPACITY
            );
        }
    }
}
