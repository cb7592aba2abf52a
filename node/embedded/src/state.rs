//! Accounts and their storage, as of any block.

use std::collections::{BTreeMap, HashMap};

use alloy_primitives::{Address, B256, KECCAK256_EMPTY, Keccak256, U256};
use alloy_rlp::{RlpDecodable, RlpEncodable, decode_exact};
use parking_lot::Mutex;
use revm::{
    DatabaseRef,
    state::{AccountInfo, Bytecode, EvmState},
};

use crate::{
    Error,
    history::History,
    rows::{Key, Table, put},
};

/// Contracts whose analysed code is kept. A market has about twenty.
const MAX_CODES: usize = 256;

/// Analysed code by its hash.
#[derive(Debug, Default)]
pub(crate) struct Codes(Mutex<HashMap<B256, Bytecode>>);

#[derive(Debug, PartialEq, Eq, RlpEncodable, RlpDecodable)]
struct Account {
    nonce: u64,
    balance: U256,
    code_hash: B256,
}

impl Account {
    const EMPTY: Self = Self { nonce: 0, balance: U256::ZERO, code_hash: KECCAK256_EMPTY };

    fn of(info: &AccountInfo) -> Self {
        Self { nonce: info.nonce, balance: info.balance, code_hash: info.code_hash }
    }
}

/// The state after a block.
#[derive(Clone, Copy)]
pub(crate) struct State<'a> {
    pub(crate) history: History<'a>,
    pub(crate) codes: &'a Codes,
    pub(crate) block: u64,
}

impl State<'_> {
    pub(crate) fn nonce(self, address: Address) -> Result<u64, Error> {
        Ok(self.account(address)?.nonce)
    }

    fn account(self, address: Address) -> Result<Account, Error> {
        let row = self.history.rows.last_of(Key::Account(address, 0), Key::Account(address, self.block))?;
        let first = Account { balance: self.history.charter.first_balance(address), ..Account::EMPTY };
        Ok(row.map(|(_, row)| decode_exact(row)).transpose()?.unwrap_or(first))
    }

    /// The rows that a transaction changes. Under Cancun's rules a contract can destroy itself only in the transaction that
    /// creates it, so no stored slot is ever cleared for that.
    pub(crate) fn changes(self, touched: EvmState) -> Result<Changes, Error> {
        let mut rows = Vec::new();
        let sorted: BTreeMap<_, _> = touched.into_iter().filter(|(_, it)| it.is_touched()).collect();
        for (address, account) in sorted {
            let is_gone = account.is_selfdestructed();
            let after = if is_gone { Account::EMPTY } else { Account::of(&account.info) };
            if after != self.account(address)? {
                rows.push((Key::Account(address, self.block), alloy_rlp::encode(&after)));
            }
            if is_gone {
                continue;
            }
            if let Some(code) = account.info.code.as_ref().filter(|_| account.is_created()) {
                rows.push((Key::Code(after.code_hash), code.original_bytes().into()));
            }
            let slots: BTreeMap<_, _> = account.changed_storage_slots().collect();
            for (slot, value) in slots {
                rows.push((Key::Slot(address, *slot, self.block), alloy_rlp::encode(value.present_value)));
            }
        }
        Ok(Changes(rows))
    }
}

/// Rows of the state, in an order that is the same on every node.
pub(crate) struct Changes(Vec<(Key, Vec<u8>)>);

impl Changes {
    /// Writes them, and returns the digest that follows `state_root`.
    pub(crate) fn write(self, table: &mut Table<'_>, state_root: B256) -> Result<B256, Error> {
        let mut digest = Keccak256::new();
        digest.update(state_root);
        for (key, value) in self.0 {
            digest.update(key.bytes());
            digest.update(alloy_rlp::encode(value.as_slice()));
            put(table, key, &value)?;
        }
        Ok(digest.finalize())
    }
}

impl DatabaseRef for State<'_> {
    type Error = Error;

    fn basic_ref(&self, address: Address) -> Result<Option<AccountInfo>, Error> {
        let account = Some(self.account(address)?).filter(|account| *account != Account::EMPTY);
        Ok(account.map(|Account { nonce, balance, code_hash }| AccountInfo {
            nonce,
            balance,
            code_hash,
            code: None,
            ..AccountInfo::default()
        }))
    }

    fn code_by_hash_ref(&self, hash: B256) -> Result<Bytecode, Error> {
        if hash == KECCAK256_EMPTY {
            return Ok(Bytecode::default());
        }
        if let Some(code) = self.codes.0.lock().get(&hash) {
            return Ok(code.clone());
        }
        let stored = self.history.rows.row(&Key::Code(hash).bytes())?;
        let stored = stored.ok_or_else(|| Error::Damaged(format!("the code {hash} is missing")))?;
        let code = Bytecode::new_legacy(stored.into());
        let mut codes = self.codes.0.lock();
        if codes.len() >= MAX_CODES {
            codes.clear();
        }
        codes.insert(hash, code.clone());
        Ok(code)
    }

    fn storage_ref(&self, address: Address, slot: U256) -> Result<U256, Error> {
        let row =
            self.history.rows.last_of(Key::Slot(address, slot, 0), Key::Slot(address, slot, self.block))?;
        Ok(row.map(|(_, row)| decode_exact(row)).transpose()?.unwrap_or_default())
    }

    fn block_hash_ref(&self, number: u64) -> Result<B256, Error> {
        Ok(self.history.hash(number)?.unwrap_or_default())
    }
}
