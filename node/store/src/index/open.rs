//! The index of a kind's open records, for lookups that are made for each of many of them.
//!
//! Its keys are those of [`Row::index_keys`] and [`Row::OPEN_KEYS`]. Few changes of a record change them.

use std::ops::RangeInclusive;

use redb::{ReadableTable as _, WriteTransaction};

use super::{IndexKey, insert_entry, record_keys};
use crate::{Row, Store, StoreError, decode, definition, snapshot::Snapshot};

fn table_of<R: Row>() -> String {
    format!("{}_index", R::TABLE)
}

/// Empty for a kind without such an index.
pub(crate) fn keys_of<R: Row>(record: &R) -> Vec<IndexKey> {
    R::OPEN_KEYS.map(|more| [record.index_keys(), more(record)].concat()).unwrap_or_default()
}

/// An unreadable record has no keys. Passes over all open records report it.
pub(crate) fn keys_of_stored<R: Row>(record: &[u8]) -> Vec<IndexKey> {
    let record = R::OPEN_KEYS.and_then(|_| decode::<R>(R::TABLE, record).ok());
    record.as_ref().map(keys_of).unwrap_or_default()
}

/// Replaces the entries of the record with this key.
pub(crate) fn replace<R: Row>(
    tx: &WriteTransaction,
    key: &[u8],
    before: &[IndexKey],
    after: &[IndexKey],
) -> Result<(), StoreError> {
    if before == after {
        return Ok(());
    }
    let mut index = tx.open_table(definition(&table_of::<R>()))?;
    for value in before {
        index.remove(value.entry(key).as_slice())?;
    }
    after.iter().try_for_each(|value| insert_entry(&mut index, key, value))
}

pub(crate) fn rebuild<R: Row>(tx: &WriteTransaction) -> Result<(), StoreError> {
    tx.delete_table(definition(&table_of::<R>()))?;
    for row in tx.open_table(definition(R::TABLE))?.iter()? {
        let (key, record) = row?;
        replace::<R>(tx, key.value(), &[], &keys_of_stored::<R>(record.value()))?;
    }
    Ok(())
}

impl Store {
    /// The open records with this value, in the order of their keys.
    pub(crate) fn lookup_open<R: Row>(&self, value: IndexKey) -> Result<Vec<R>, StoreError> {
        let range = value.clone()..=value;
        self.0.read(|snapshot| self.open_in(snapshot, &range))
    }

    pub(super) fn open_in<R: Row>(
        &self,
        snapshot: &Snapshot,
        range: &RangeInclusive<IndexKey>,
    ) -> Result<Vec<R>, StoreError> {
        let mut records = Vec::new();
        let Some(open) = snapshot.table(R::TABLE)? else { return Ok(records) };
        if R::OPEN_KEYS.is_none() {
            let is_in_range = |record: &R| record.index_keys().iter().any(|value| range.contains(value));
            for row in open.iter()? {
                let (key, value) = row?;
                records.extend(self.decode_row(R::TABLE, key.value(), value.value(), is_in_range)?);
            }
        } else if let Some(index) = snapshot.table(&table_of::<R>())? {
            let mut keys = record_keys(&index, range)?;
            // A record may have two values in the range.
            keys.sort_unstable();
            keys.dedup();
            for key in keys {
                let Some(value) = open.get(key.as_slice())? else { continue };
                records.extend(self.decode_row(R::TABLE, &key, value.value(), |_| true)?);
            }
        }
        Ok(records)
    }
}
