//! Executes one block into the table. The host and the members use the same code, and differ only in who signs.

use std::sync::Arc;

use alloy::consensus::{Transaction as _, proofs};
use alloy_primitives::{B256, FixedBytes};

use crate::{
    Charter, Error, Head, Roster, Transaction,
    block::{Executed, GAS_LIMIT, Outcome, Place, Seal, bloom_of},
    evm,
    history::History,
    rows::{Key, Table, put},
    state::{Codes, State},
};

/// A block that is being executed.
pub(super) struct Builder<'a, 'table> {
    table: &'a mut Table<'table>,
    charter: &'a Charter,
    codes: &'a Codes,
    at: Place,
    last_work: u64,
    state_root: B256,
    roster: &'a mut Arc<Roster>,
    done: Vec<Executed>,
}

impl<'a, 'table> Builder<'a, 'table> {
    /// `roster` is that of the block before, and is changed with this one.
    pub(super) fn new(
        table: &'a mut Table<'table>,
        (charter, codes): (&'a Charter, &'a Codes),
        at: Place,
        roster: &'a mut Arc<Roster>,
    ) -> Result<Self, Error> {
        let (last_work, Outcome { state_root, .. }) =
            History { rows: table, charter }.last_work(at.number)?;
        Ok(Self { table, charter, codes, at, last_work, state_root, roster, done: Vec::new() })
    }

    fn history(&self) -> History<'_> {
        History { rows: &*self.table, charter: self.charter }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.done.is_empty()
    }

    /// The block that has this transaction already.
    pub(super) fn block_of(&self, tx: &Transaction) -> Result<Option<u64>, Error> {
        Ok(self.history().transaction(tx.hash())?.map(|known| known.block))
    }

    /// Adds a transaction. After [`Error::Refused`] nothing has changed.
    pub(super) fn add(&mut self, tx: &Transaction) -> Result<(), Error> {
        let before = self.done.last();
        let gas_before = before.map_or(0, |it| it.cumulative_gas);
        let first_log = before.map_or(0, |it| it.first_log + it.logs.len() as u64);
        if gas_before + tx.envelope.gas_limit() > GAS_LIMIT {
            return Err(Error::Refused("exceeds block gas limit".to_owned()));
        }
        let state = State { history: self.history(), codes: self.codes, block: self.at.number };
        let done = evm::execute(&state, self.charter, self.at, evm::env_of(tx, self.charter)?)?;
        self.state_root = state.changes(done.state)?.write(self.table, self.state_root)?;
        let is_success = done.result.is_success();
        let gas_used = done.result.tx_gas_used();
        let executed = Executed {
            block: self.at.number,
            index: self.done.len() as u64,
            hash: tx.hash(),
            from: tx.from,
            is_success,
            gas_used,
            cumulative_gas: gas_before + gas_used,
            first_log,
            logs: if is_success { done.result.into_logs() } else { Vec::new() },
            raw: tx.raw.clone(),
        };
        let key = Key::Transaction(executed.block, executed.index);
        put(self.table, key, &alloy_rlp::encode(&executed))?;
        put(self.table, Key::Place(executed.hash), &key.bytes())?;
        self.done.push(executed);
        if let Some(change) = Roster::change_in(tx, self.charter.founder) {
            Arc::make_mut(self.roster).apply(change, self.at.timestamp);
            let stored =
                serde_json::to_vec(&**self.roster).map_err(|error| Error::Damaged(error.to_string()))?;
            put(self.table, Key::Roster, &stored)?;
        }
        Ok(())
    }

    /// Stores the block with the signature that `seal` gives for its hash.
    pub(super) fn finish(
        self,
        seal: impl FnOnce(B256) -> Result<FixedBytes<65>, Error>,
    ) -> Result<Head, Error> {
        let Place { number, timestamp, .. } = self.at;
        let mut outcome = Outcome::empty(self.roster.term, self.state_root);
        if let Some(last) = self.done.last() {
            let envelopes = self.done.iter().map(Executed::envelope).collect::<Result<Vec<_>, _>>()?;
            let receipts: Vec<_> =
                self.done.iter().zip(&envelopes).map(|(one, it)| one.receipt(it)).collect();
            outcome.transactions_root = proofs::calculate_transaction_root(&envelopes);
            outcome.receipts_root = proofs::calculate_receipt_root(&receipts);
            outcome.gas_used = last.cumulative_gas;
            put(self.table, Key::Outcome(number), &alloy_rlp::encode(outcome))?;
        }
        let hash = outcome.header(self.at, self.charter, bloom_of(&self.done)).hash_slow();
        put(
            self.table,
            Key::Seal(number),
            &alloy_rlp::encode(Seal { timestamp, hash, signature: seal(hash)? }),
        )?;
        put(self.table, Key::Number(hash), &alloy_rlp::encode(number))?;
        Ok(Head {
            number,
            hash,
            timestamp,
            last_work: if self.done.is_empty() { self.last_work } else { number },
        })
    }
}
