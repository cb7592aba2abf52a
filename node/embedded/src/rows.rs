//! The one table of a copy. A key's first byte is the kind of its row, and numbers in keys are big-endian.

use std::ops::{Bound, ControlFlow};

use alloy_primitives::{Address, B256, U256};
use redb::{ReadableTable, TableDefinition};
use sublet_store::StoreError;

use crate::Error;

pub(crate) const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("chain");

pub(crate) type Table<'a> = redb::Table<'a, &'static [u8], &'static [u8]>;

/// The key of a row. State has a row for each block that has changed it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Key {
    /// The version of this layout.
    Format,
    Roster,
    Code(B256),
    Account(Address, u64),
    Slot(Address, U256, u64),
    /// The key of the transaction with this hash.
    Place(B256),
    /// By block and index.
    Transaction(u64, u64),
    Outcome(u64),
    /// The height of a block whose hash begins as this one. Whole hashes would double what an idle chain stores.
    Number(B256),
    /// The last kind, because the database fills its pages best at the table's end.
    Seal(u64),
}

impl Key {
    pub(crate) fn bytes(self) -> Vec<u8> {
        let number = u64::to_be_bytes;
        match self {
            Self::Format => vec![0],
            Self::Roster => vec![1],
            Self::Code(hash) => [&[2], hash.as_slice()].concat(),
            Self::Account(address, block) => [&[3], address.as_slice(), &number(block)].concat(),
            Self::Slot(address, slot, block) => {
                [&[4], address.as_slice(), &slot.to_be_bytes::<32>(), &number(block)].concat()
            }
            Self::Place(hash) => [&[5], hash.as_slice()].concat(),
            Self::Transaction(block, index) => [&[6][..], &number(block), &number(index)].concat(),
            Self::Outcome(block) => [&[7][..], &number(block)].concat(),
            Self::Number(hash) => [&[8], &hash[..8]].concat(),
            Self::Seal(block) => [&[9][..], &number(block)].concat(),
        }
    }
}

/// Takes a row's value, and says whether it wants the next.
pub(crate) type Visitor<'a> = &'a mut dyn FnMut(&[u8]) -> Result<ControlFlow<()>, Error>;

/// The table in a transaction that reads or writes. As a trait object, it has the EVM compiled once for both.
pub(crate) trait Rows {
    fn row(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;

    /// The last row from `first` to `last`: the number at the end of its key, and its value.
    fn last_of(&self, first: Key, last: Key) -> Result<Option<(u64, Vec<u8>)>, Error>;

    fn visit(&self, first: Key, last: Key, visitor: Visitor<'_>) -> Result<(), Error>;
}

impl<T: ReadableTable<&'static [u8], &'static [u8]>> Rows for T {
    fn row(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.get(key).map_err(failed)?.map(|value| value.value().to_vec()))
    }

    fn last_of(&self, first: Key, last: Key) -> Result<Option<(u64, Vec<u8>)>, Error> {
        let ends = [first.bytes(), last.bytes()];
        let row = self.range(between(&ends)).map_err(failed)?.next_back().transpose().map_err(failed)?;
        Ok(row.map(|(key, value)| {
            (key.value().last_chunk().copied().map_or(0, u64::from_be_bytes), value.value().to_vec())
        }))
    }

    fn visit(&self, first: Key, last: Key, visitor: Visitor<'_>) -> Result<(), Error> {
        let ends = [first.bytes(), last.bytes()];
        for row in self.range(between(&ends)).map_err(failed)? {
            if visitor(row.map_err(failed)?.1.value())?.is_break() {
                break;
            }
        }
        Ok(())
    }
}

fn between([first, last]: &[Vec<u8>; 2]) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (Bound::Included(first), Bound::Included(last))
}

pub(crate) fn put(table: &mut Table<'_>, key: Key, value: &[u8]) -> Result<(), Error> {
    table.insert(key.bytes().as_slice(), value).map(drop).map_err(failed)
}

pub(crate) fn remove(table: &mut Table<'_>, key: Key) -> Result<(), Error> {
    table.remove(key.bytes().as_slice()).map(drop).map_err(failed)
}

pub(crate) fn failed(error: impl Into<redb::Error>) -> Error {
    StoreError::from(error).into()
}
