//! Reads blocks and transactions from a copy.

use std::ops::{ControlFlow, RangeInclusive};

use alloy::consensus::Header;
use alloy_primitives::B256;
use alloy_rlp::decode_exact;

use crate::{
    Block, Charter, Error, Head, Roster,
    block::{Executed, Outcome, Place, Seal, bloom_of},
    rows::{Key, Rows},
};

/// A copy at one moment.
#[derive(Clone, Copy)]
pub(crate) struct History<'a> {
    pub(crate) rows: &'a dyn Rows,
    pub(crate) charter: &'a Charter,
}

impl History<'_> {
    pub(crate) fn head(self) -> Result<Head, Error> {
        let (number, seal) =
            self.rows.last_of(Key::Seal(0), Key::Seal(u64::MAX))?.ok_or_else(|| missing(0))?;
        let Seal { timestamp, hash, .. } = decode_exact(seal)?;
        Ok(Head { number, hash, timestamp, last_work: self.last_work(number)?.0 })
    }

    pub(crate) fn roster(self) -> Result<Roster, Error> {
        let Some(stored) = self.rows.row(&Key::Roster.bytes())? else { return Ok(Roster::default()) };
        serde_json::from_slice(&stored).map_err(|error| Error::Damaged(error.to_string()))
    }

    pub(crate) fn seal(self, number: u64) -> Result<Option<Seal>, Error> {
        Ok(self.rows.row(&Key::Seal(number).bytes())?.map(decode_exact).transpose()?)
    }

    /// Of a block that the copy has.
    pub(crate) fn known_seal(self, number: u64) -> Result<Seal, Error> {
        self.seal(number)?.ok_or_else(|| missing(number))
    }

    pub(crate) fn hash(self, number: u64) -> Result<Option<B256>, Error> {
        Ok(self.seal(number)?.map(|seal| seal.hash))
    }

    pub(crate) fn number_of(self, hash: B256) -> Result<Option<u64>, Error> {
        let Some(number) = self.rows.row(&Key::Number(hash).bytes())?.map(decode_exact).transpose()? else {
            return Ok(None);
        };
        Ok((self.hash(number)? == Some(hash)).then_some(number))
    }

    /// The newest block with transactions up to a height, and what they came to.
    pub(crate) fn last_work(self, number: u64) -> Result<(u64, Outcome), Error> {
        Ok(match self.rows.last_of(Key::Outcome(0), Key::Outcome(number))? {
            Some((at, outcome)) => (at, decode_exact(outcome)?),
            None => (0, Outcome::GENESIS),
        })
    }

    pub(crate) fn place(self, number: u64) -> Result<Place, Error> {
        let Some(parent) = number.checked_sub(1) else { return Ok(Place::of_genesis(self.charter)) };
        Ok(Place {
            number,
            parent: self.known_seal(parent)?.hash,
            timestamp: self.known_seal(number)?.timestamp,
        })
    }

    /// The header and the transactions of a block that the copy has.
    pub(crate) fn header(self, number: u64) -> Result<(Header, Vec<Executed>), Error> {
        let outcome = match self.last_work(number)? {
            (at, outcome) if at == number => outcome,
            (_, earlier) => Outcome::empty(earlier.term, earlier.state_root),
        };
        let all = self.transactions(number)?;
        Ok((outcome.header(self.place(number)?, self.charter, bloom_of(&all)), all))
    }

    pub(crate) fn transactions(self, number: u64) -> Result<Vec<Executed>, Error> {
        let mut all = Vec::new();
        self.visit_transactions(number..=number, |one| {
            all.push(one);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(all)
    }

    pub(crate) fn visit_transactions(
        self,
        blocks: RangeInclusive<u64>,
        mut visitor: impl FnMut(Executed) -> Result<ControlFlow<()>, Error>,
    ) -> Result<(), Error> {
        if blocks.is_empty() {
            return Ok(());
        }
        let last = Key::Transaction(*blocks.end(), u64::MAX);
        self.rows.visit(Key::Transaction(*blocks.start(), 0), last, &mut |row| visitor(decode_exact(row)?))
    }

    pub(crate) fn transaction(self, hash: B256) -> Result<Option<Executed>, Error> {
        let Some(key) = self.rows.row(&Key::Place(hash).bytes())? else { return Ok(None) };
        Ok(self.rows.row(&key)?.map(decode_exact).transpose()?)
    }

    pub(crate) fn block(self, number: u64) -> Result<Option<Block>, Error> {
        let Some(Seal { timestamp, signature, .. }) = self.seal(number)? else { return Ok(None) };
        let transactions = self.transactions(number)?.into_iter().map(|one| one.raw).collect();
        Ok(Some(Block { number, timestamp, signature, transactions }))
    }
}

fn missing(number: u64) -> Error {
    Error::Damaged(format!("block {number} is missing"))
}
