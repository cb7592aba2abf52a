//! Secondary indexes, so that no pass reads a whole archive.
//!
//! Each kind of record has one index table for its archive, and may have one for its open records. A key is an [`IndexKey`]
//! followed by the record's key. The value is the length of the first part, as JSON like every value in the store. Indexes are
//! derived data: releases without them ignore the tables, and they are rebuilt after any other release has opened the store.

pub(crate) mod open;

use std::ops::RangeInclusive;

use alloy_primitives::B256;
use redb::{ReadableTable as _, WriteTransaction};

use crate::{
    Row, Store, StoreError, decode, definition, encode,
    snapshot::{Snapshot, Table},
};

/// A value by which a record is found: the number of an index, then parts of fixed width in their sort order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct IndexKey(Vec<u8>);

impl IndexKey {
    pub(crate) fn number(index: u8, number: u64) -> Self {
        Self(vec![index]).then(number)
    }

    pub(crate) fn id(index: u8, id: B256) -> Self {
        Self([&[index], id.as_slice()].concat())
    }

    pub(crate) fn then(mut self, number: u64) -> Self {
        self.0.extend(number.to_be_bytes());
        self
    }

    /// Every number of an index from `first` on.
    pub(crate) fn at_least(index: u8, first: u64) -> RangeInclusive<Self> {
        Self::number(index, first)..=Self::number(index, u64::MAX)
    }

    fn entry(&self, key: &[u8]) -> Vec<u8> {
        [&self.0, key].concat()
    }
}

type WritableTable<'tx> = redb::Table<'tx, &'static [u8], &'static [u8]>;

fn table_of<R: Row>() -> String {
    format!("{}_index", R::PAST_TABLE)
}

/// An unreadable record has no keys, and keeps neither the store from opening nor other records from being found.
fn keys_of<R: Row>(record: &[u8]) -> Vec<IndexKey> {
    let record = decode::<R>(R::PAST_TABLE, record);
    record
        .inspect_err(|error| tracing::warn!(%error, "an archived record cannot be indexed"))
        .map(|record| record.index_keys())
        .unwrap_or_default()
}

pub(crate) fn add<R: Row>(tx: &WriteTransaction, key: &[u8], record: &[u8]) -> Result<(), StoreError> {
    insert::<R>(&mut tx.open_table(definition(&table_of::<R>()))?, key, record)
}

fn insert<R: Row>(index: &mut WritableTable<'_>, key: &[u8], record: &[u8]) -> Result<(), StoreError> {
    keys_of::<R>(record).iter().try_for_each(|value| insert_entry(index, key, value))
}

fn insert_entry(index: &mut WritableTable<'_>, key: &[u8], value: &IndexKey) -> Result<(), StoreError> {
    index.insert(value.entry(key).as_slice(), encode("index", &value.0.len())?.as_slice())?;
    Ok(())
}

/// The keys of the records that have a value in `range`.
fn record_keys(index: &Table, range: &RangeInclusive<IndexKey>) -> Result<Vec<Vec<u8>>, StoreError> {
    let mut keys = Vec::new();
    for row in index.range::<&[u8]>(range.start().0.as_slice()..)? {
        let (entry, length) = row?;
        let parts = entry.value().split_at_checked(decode("index", length.value())?);
        let Some((_, key)) = parts.filter(|(value, _)| *value <= range.end().0.as_slice()) else { break };
        keys.push(key.to_vec());
    }
    Ok(keys)
}

pub(crate) fn remove<R: Row>(tx: &WriteTransaction, key: &[u8], record: &[u8]) -> Result<(), StoreError> {
    keys_of::<R>(record).iter().try_for_each(|value| remove_entry::<R>(tx, key, value))
}

pub(crate) fn remove_entry<R: Row>(
    tx: &WriteTransaction,
    key: &[u8],
    value: &IndexKey,
) -> Result<(), StoreError> {
    tx.open_table(definition(&table_of::<R>()))?.remove(value.entry(key).as_slice())?;
    Ok(())
}

impl Store {
    /// The open and archived records with an index key in `range`, as of one moment.
    pub(crate) fn lookup<R: Row>(&self, range: RangeInclusive<IndexKey>) -> Result<Vec<R>, StoreError> {
        self.0.read(|snapshot| {
            let mut records = self.open_in(snapshot, &range)?;
            records.extend(archived(snapshot, &range)?);
            Ok(records)
        })
    }

    /// The same for archived records alone.
    pub(crate) fn lookup_past<R: Row>(&self, range: RangeInclusive<IndexKey>) -> Result<Vec<R>, StoreError> {
        self.0.read(|snapshot| archived(snapshot, &range))
    }

    /// The largest number that an archived record has in an index.
    pub(crate) fn largest_past<R: Row>(&self, index: u8) -> Result<Option<u64>, StoreError> {
        self.0.read(|snapshot| {
            let Some(table) = snapshot.table(&table_of::<R>())? else { return Ok(None) };
            let (first, end) = ([index], [index.saturating_add(1)]);
            let last = table.range::<&[u8]>(first.as_slice()..end.as_slice())?.next_back().transpose()?;
            Ok(last.and_then(|(entry, _)| Some(u64::from_be_bytes(*entry.value().get(1..)?.first_chunk()?))))
        })
    }
}

pub(crate) fn rebuild<R: Row>(tx: &WriteTransaction) -> Result<(), StoreError> {
    tx.delete_table(definition(&table_of::<R>()))?;
    let mut index = tx.open_table(definition(&table_of::<R>()))?;
    for row in tx.open_table(definition(R::PAST_TABLE))?.iter()? {
        let (key, record) = row?;
        insert::<R>(&mut index, key.value(), record.value())?;
    }
    Ok(())
}

fn archived<R: Row>(snapshot: &Snapshot, range: &RangeInclusive<IndexKey>) -> Result<Vec<R>, StoreError> {
    let mut records = Vec::new();
    let Some((index, past)) = snapshot.table(&table_of::<R>())?.zip(snapshot.table(R::PAST_TABLE)?) else {
        return Ok(records);
    };
    for key in record_keys(&index, range)? {
        let record = past.get(key.as_slice())?;
        records.extend(record.map(|record| decode::<R>(R::PAST_TABLE, record.value())).transpose()?);
    }
    Ok(records)
}

#[cfg(test)]
mod tests;
