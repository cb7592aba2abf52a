//! Blocks, a transaction pool and reorganisations.

use std::{collections::BTreeMap, sync::Arc};

use alloy::{
    consensus::{Header, Transaction as _, TxEnvelope},
    eips::Decodable2718 as _,
    primitives::{Address, B256, Bloom, Bytes, U256, keccak256},
    rpc::types::Log,
    sol_types::SolCall,
};
use revm::{
    DatabaseCommit as _,
    context::TxEnv,
    state::{AccountInfo, Bytecode},
};
use serde_json::{Value, json};
use sublet_market::OrderSignature;

use super::evm::{self, State, View};
use crate::{clock, dice};

pub(crate) const BASE_FEE: u64 = 1_000_000_000;
pub(crate) const GAS_LIMIT: u64 = 30_000_000;
/// Wei that a new account gets.
pub(crate) const AMPLE_GAS: u128 = 10_u128.pow(22);
/// No reorganisation replaces more blocks.
pub(crate) const FINALITY: u64 = 4;

#[derive(Debug)]
pub(crate) struct Block {
    pub(crate) header: Header,
    pub(crate) hash: B256,
    /// After the block.
    pub(crate) state: Arc<State>,
    pub(crate) logs: Vec<Log>,
    pub(crate) transactions: Vec<B256>,
}

#[derive(Debug)]
pub(crate) struct Mined {
    pub(crate) from: Address,
    pub(crate) tx: TxEnvelope,
    pub(crate) block: u64,
    pub(crate) receipt: Value,
}

#[derive(Debug, Default)]
pub(crate) struct FakeChain {
    pub(crate) blocks: BTreeMap<u64, Block>,
    pub(crate) mined: BTreeMap<B256, Mined>,
    /// Wei that the next blocks add to [`BASE_FEE`].
    pub(crate) extra_base_fee: u64,
    /// By nonce and sender.
    pub(crate) pool: BTreeMap<(u64, Address), TxEnvelope>,
    /// After the newest block.
    state: Arc<State>,
}

impl FakeChain {
    pub(crate) fn head(&self) -> u64 {
        self.blocks.last_key_value().map_or(0, |(number, _)| *number)
    }

    pub(crate) fn hash_of(&self, number: u64) -> B256 {
        self.blocks.get(&number).map_or(B256::ZERO, |block| block.hash)
    }

    /// Calls a view function at a block. `None` if it reverts.
    pub(crate) fn ask<C: SolCall>(&self, block: &Block, to: Address, call: &C) -> Option<C::Return> {
        let tx = TxEnv {
            kind: to.into(),
            data: call.abi_encode().into(),
            gas_limit: GAS_LIMIT,
            ..TxEnv::default()
        };
        let view =
            View { state: &block.state, header: &block.header, hash_of: &|number| self.hash_of(number) };
        let result = view.execute(tx).ok()?.result;
        C::abi_decode_returns(result.output().filter(|_| result.is_success())?).ok()
    }

    /// Gives a new account ample gas money.
    pub(crate) fn fund(&mut self, address: Address) {
        self.set_gas(address, AMPLE_GAS);
    }

    /// Sets an account's native balance from the next block on.
    pub(crate) fn set_gas(&mut self, address: Address, wei: u128) {
        let account = AccountInfo { balance: U256::from(wei), ..evm::account(&self.state, address) };
        Arc::make_mut(&mut self.state).insert_account_info(address, account);
    }

    /// Replaces the code at an address from the next block on.
    pub(crate) fn set_code(&mut self, address: Address, code: Bytes) {
        let account = AccountInfo { code: Some(Bytecode::new_raw(code)), ..AccountInfo::default() };
        Arc::make_mut(&mut self.state).insert_account_info(address, account);
    }

    /// Takes a signed transaction into the pool, or refuses it in geth's words.
    pub(crate) fn submit(&mut self, mut raw: &[u8]) -> Result<B256, &'static str> {
        let tx = TxEnvelope::decode_2718(&mut raw).map_err(|_| "invalid transaction")?;
        let signature = OrderSignature::from_bytes(tx.signature().as_bytes());
        let from = signature.and_then(|it| it.recover(tx.signature_hash())).map_err(|_| "invalid sender")?;
        let (hash, key) = (*tx.tx_hash(), (tx.nonce(), from));
        match self.pool.get(&key) {
            _ if tx.nonce() < evm::account(&self.state, from).nonce => return Err("nonce too low"),
            Some(old) if *old == tx => return Err("already known"),
            Some(old) if tx.max_fee_per_gas() * 10 < old.max_fee_per_gas() * 11 => {
                return Err("replacement transaction underpriced");
            }
            _ => self.pool.insert(key, tx),
        };
        Ok(hash)
    }

    pub(crate) fn mine(&mut self) {
        let mut block = self.empty_block(clock::now());
        for ((nonce, from), tx) in std::mem::take(&mut self.pool) {
            if nonce > evm::account(&block.state, from).nonce {
                self.pool.insert((nonce, from), tx);
            } else if let Some(receipt) = self.include(&mut block, from, &tx) {
                self.mined.insert(*tx.tx_hash(), Mined { from, tx, block: block.header.number, receipt });
            }
        }
        self.state = Arc::clone(&block.state);
        self.blocks.insert(block.header.number, block);
    }

    /// Replaces the newest blocks with empty ones. Their transactions return to the pool.
    pub(crate) fn reorganise(&mut self, depth: u64) {
        let dropped = self.blocks.split_off(&(self.head() + 1 - depth));
        self.state = Arc::clone(&self.blocks[&self.head()].state);
        for (number, old) in dropped {
            for Mined { from, tx, .. } in old.transactions.iter().filter_map(|hash| self.mined.remove(hash)) {
                self.pool.insert((tx.nonce(), from), tx);
            }
            self.blocks.insert(number, self.empty_block(old.header.timestamp));
        }
    }

    fn empty_block(&self, timestamp: u64) -> Block {
        let header = Header {
            number: self.head() + u64::from(!self.blocks.is_empty()),
            parent_hash: self.hash_of(self.head()),
            timestamp,
            gas_limit: GAS_LIMIT,
            base_fee_per_gas: Some(BASE_FEE + self.extra_base_fee),
            mix_hash: keccak256(dice::between(0..=u64::MAX).to_be_bytes()),
            ..Header::default()
        };
        Block {
            hash: header.hash_slow(),
            header,
            state: Arc::clone(&self.state),
            logs: Vec::new(),
            transactions: Vec::new(),
        }
    }

    /// The receipt; `None` for an invalid transaction, which is dropped.
    fn include(&self, block: &mut Block, from: Address, tx: &TxEnvelope) -> Option<Value> {
        let gas_price = tx.effective_gas_price(block.header.base_fee_per_gas);
        let env = TxEnv {
            caller: from,
            kind: tx.kind(),
            data: tx.input().clone(),
            value: tx.value(),
            nonce: tx.nonce(),
            gas_limit: tx.gas_limit(),
            gas_price,
            ..TxEnv::default()
        };
        let done =
            View { state: &block.state, header: &block.header, hash_of: &|number| self.hash_of(number) }
                .execute(env)
                .ok()?;
        Arc::make_mut(&mut block.state).commit(done.state);
        let (result, first) = (done.result, block.logs.len());
        for log in result.logs().iter().filter(|_| result.is_success()) {
            block.logs.push(Log {
                inner: log.clone(),
                block_hash: Some(block.hash),
                block_number: Some(block.header.number),
                block_timestamp: Some(block.header.timestamp),
                transaction_hash: Some(*tx.tx_hash()),
                transaction_index: block.transactions.len().try_into().ok(),
                log_index: block.logs.len().try_into().ok(),
                removed: false,
            });
        }
        let (gas, index) = (U256::from(result.tx_gas_used()), U256::from(block.transactions.len()));
        block.transactions.push(*tx.tx_hash());
        Some(json!({
            "type": "0x2", "status": U256::from(result.is_success()), "logs": block.logs[first..], "logsBloom": Bloom::ZERO,
            "gasUsed": gas, "cumulativeGasUsed": gas, "effectiveGasPrice": U256::from(gas_price),
            "transactionHash": tx.tx_hash(), "transactionIndex": index,
            "blockHash": block.hash, "blockNumber": U256::from(block.header.number),
            "from": from, "to": tx.to(), "contractAddress": result.created_address(),
        }))
    }
}
