//! Remembers decoded records. Every pass reads all open records, few have changed, and cloning is much cheaper than parsing.

use std::{any::Any, collections::HashMap};

use parking_lot::Mutex;
use serde::de::DeserializeOwned;

/// Stored bytes whose records are remembered. Beyond that the cache starts anew.
const CAPACITY: usize = 2 << 20;

/// An entry counts only if its bytes equal the stored ones, so writes need not invalidate it.
#[derive(Default)]
pub(crate) struct Decoded(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    by_key: HashMap<(&'static str, Vec<u8>), Entry>,
    bytes: usize,
}

struct Entry {
    bytes: Vec<u8>,
    record: Box<dyn Any + Send>,
}

impl Decoded {
    pub(crate) fn get<R: DeserializeOwned + Clone + Send + 'static>(
        &self,
        table: &'static str,
        key: &[u8],
        bytes: &[u8],
    ) -> serde_json::Result<R> {
        let key = (table, key.to_vec());
        if let Some(entry) = self.0.lock().by_key.get(&key)
            && entry.bytes == bytes
            && let Some(record) = entry.record.downcast_ref::<R>()
        {
            return Ok(record.clone());
        }
        let record: R = serde_json::from_slice(bytes)?;
        let mut entries = self.0.lock();
        if entries.bytes + bytes.len() > CAPACITY {
            *entries = Entries::default();
        }
        let replaced =
            entries.by_key.insert(key, Entry { bytes: bytes.to_vec(), record: Box::new(record.clone()) });
        entries.bytes = entries.bytes + bytes.len() - replaced.map_or(0, |old| old.bytes.len());
        Ok(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_bytes_are_decoded_again_and_memory_stays_bounded() {
        let cache = Decoded::default();
        for (bytes, expected) in [("1", Some(1)), ("1", Some(1)), ("2", Some(2)), ("x", None)] {
            assert_eq!(cache.get::<u8>("t", b"k", bytes.as_bytes()).ok(), expected);
        }
        let large = format!("{:?}", "a".repeat(CAPACITY / 4));
        for key in 0..10 {
            cache.get::<String>("t", &[key], large.as_bytes()).unwrap();
            assert!(cache.0.lock().by_key.values().map(|entry| entry.bytes.len()).sum::<usize>() <= CAPACITY);
        }
    }
}
