//! Blocks, transactions and receipts in the shapes of Ethereum's JSON-RPC.

use alloy::{
    consensus::{Transaction as _, transaction::Recovered},
    eips::BlockId,
    rpc::types::{Block, BlockTransactions, FeeHistory, Header, Log, Transaction, TransactionReceipt},
};
use alloy_primitives::{U64, U256};
use serde_json::{Value, json};

use super::request::{Failure, Params, Reader, quantity};
use crate::{
    Error,
    block::{Executed, GAS_LIMIT, Seal},
};

/// As geth has them.
const MAX_FEE_BLOCKS: u64 = 1_024;
const MAX_PERCENTILES: usize = 100;

pub(super) fn block(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let Some(number) = reader.number(params.at(0)?)? else { return Ok(Value::Null) };
    let seal = reader.history.known_seal(number)?;
    let (inner, all) = reader.history.header(number)?;
    let size = alloy_rlp::Encodable::length(&inner) + all.iter().map(|one| one.raw.len()).sum::<usize>();
    let transactions = if params.at::<Option<bool>>(1)? == Some(true) {
        BlockTransactions::Full(
            all.iter().map(|one| transaction_of(reader, one, &seal)).collect::<Result<_, _>>()?,
        )
    } else {
        BlockTransactions::Hashes(all.iter().map(|one| one.hash).collect())
    };
    let header = Header { hash: seal.hash, inner, total_difficulty: None, size: Some(U256::from(size)) };
    Ok(json!(Block::<Transaction>::new(header, transactions)))
}

pub(super) fn count(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let Some(number) = reader.number(params.at(0)?)? else { return Ok(Value::Null) };
    Ok(quantity(reader.history.transactions(number)?.len() as u64))
}

pub(super) fn receipts(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let Some(number) = reader.number(params.at(0)?)? else { return Ok(Value::Null) };
    let seal = reader.history.known_seal(number)?;
    let all = reader.history.transactions(number)?;
    Ok(json!(all.iter().map(|one| receipt_of(reader, one, &seal)).collect::<Result<Vec<_>, _>>()?))
}

pub(super) fn transaction(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let Some(found) = reader.history.transaction(params.at(0)?)? else { return Ok(Value::Null) };
    Ok(json!(transaction_of(reader, &found, &reader.history.known_seal(found.block)?)?))
}

pub(super) fn receipt(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let Some(found) = reader.history.transaction(params.at(0)?)? else { return Ok(Value::Null) };
    Ok(json!(receipt_of(reader, &found, &reader.history.known_seal(found.block)?)?))
}

/// The base fee never changes, and there are no tips.
pub(super) fn fee_history(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let newest = reader.known_number(params.at::<BlockId>(1)?)?;
    let count = params.at::<U64>(0)?.to::<u64>().min(MAX_FEE_BLOCKS).min(newest + 1);
    let percentiles = params.at::<Option<Vec<f64>>>(2)?.unwrap_or_default().len().min(MAX_PERCENTILES);
    let oldest_block = newest + 1 - count;
    let mut gas_used_ratio = Vec::new();
    for number in oldest_block..=newest {
        let (at, outcome) = reader.history.last_work(number)?;
        gas_used_ratio.push(if at == number { outcome.gas_used as f64 / GAS_LIMIT as f64 } else { 0.0 });
    }
    Ok(json!(FeeHistory {
        base_fee_per_gas: vec![reader.gas_price(); gas_used_ratio.len() + 1],
        reward: (percentiles > 0).then(|| vec![vec![0; percentiles]; gas_used_ratio.len()]),
        gas_used_ratio,
        oldest_block,
        ..FeeHistory::default()
    }))
}

fn transaction_of(reader: &Reader<'_>, one: &Executed, seal: &Seal) -> Result<Transaction, Error> {
    Ok(Transaction {
        inner: Recovered::new_unchecked(one.envelope()?, one.from),
        block_hash: Some(seal.hash),
        block_number: Some(one.block),
        block_timestamp: Some(seal.timestamp),
        transaction_index: Some(one.index),
        effective_gas_price: Some(reader.gas_price()),
    })
}

fn receipt_of(reader: &Reader<'_>, one: &Executed, seal: &Seal) -> Result<TransactionReceipt, Error> {
    let envelope = one.envelope()?;
    let mut index = one.first_log;
    let inner = one.receipt(&envelope).map_logs(|log| {
        index += 1;
        log_of(log, index - 1, one, seal)
    });
    Ok(TransactionReceipt {
        inner,
        transaction_hash: one.hash,
        transaction_index: Some(one.index),
        block_hash: Some(seal.hash),
        block_number: Some(one.block),
        gas_used: one.gas_used,
        effective_gas_price: reader.gas_price(),
        blob_gas_used: None,
        blob_gas_price: None,
        from: one.from,
        to: envelope.to(),
        contract_address: envelope.is_create().then(|| one.from.create(envelope.nonce())),
    })
}

/// `index` counts within the block.
pub(super) fn log_of(inner: alloy_primitives::Log, index: u64, of: &Executed, seal: &Seal) -> Log {
    Log {
        inner,
        block_hash: Some(seal.hash),
        block_number: Some(of.block),
        block_timestamp: Some(seal.timestamp),
        transaction_hash: Some(of.hash),
        transaction_index: Some(of.index),
        log_index: Some(index),
        removed: false,
    }
}
