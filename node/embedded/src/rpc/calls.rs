//! Accounts, calls and estimates.

use alloy::rpc::types::{TransactionRequest, state::StateOverride};
use alloy_primitives::{Address, B256, U256};
use revm::{
    DatabaseRef as _,
    context::TxEnv,
    context_interface::result::ExecutionResult,
    database::CacheDB,
    state::{AccountInfo, Bytecode},
};
use serde_json::{Value, json};

use super::request::{Failure, Params, Reader, quantity};
use crate::{
    Charter, Error,
    block::{GAS_LIMIT, Place},
    evm,
    state::State,
};

/// An estimate is at most so many parts in a thousand above the least gas that suffices, as in geth.
const TOLERANCE: u64 = 15;

pub(super) fn account(reader: &Reader<'_>, params: &Params) -> Result<AccountInfo, Failure> {
    Ok(reader.state(params.at(1)?)?.0.basic_ref(params.at(0)?)?.unwrap_or_default())
}

pub(super) fn code(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let code = reader.state(None)?.0.code_by_hash_ref(account(reader, params)?.code_hash)?;
    Ok(json!(code.original_bytes()))
}

pub(super) fn storage(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let value =
        reader.state(params.at(2)?)?.0.storage_ref(params.at::<Address>(0)?, params.at::<U256>(1)?)?;
    Ok(json!(B256::from(value)))
}

pub(super) fn call(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let call = Call::of(reader, params)?;
    Ok(json!(succeeded(call.run(call.tx.gas_limit)?)?.into_output().unwrap_or_default()))
}

pub(super) fn estimate(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let call = Call::of(reader, params)?;
    let mut enough = call.tx.gas_limit;
    let used = succeeded(call.run(enough)?)?.tx_gas_used();
    let mut too_little = used.saturating_sub(1);
    // Refunds, and the 64th that each call keeps back, make most transactions need a little more than they use.
    let mut guesses = [used, used + used / 3].into_iter();
    while (enough - too_little) * 1_000 > enough * TOLERANCE {
        let guess = guesses.next().filter(|gas| (too_little + 1..enough).contains(gas));
        let gas = guess.unwrap_or(too_little.midpoint(enough));
        match call.run(gas) {
            Ok(result) if result.is_success() => enough = gas,
            Ok(_) | Err(Error::Refused(_)) => too_little = gas,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(quantity(enough))
}

fn succeeded(result: ExecutionResult) -> Result<ExecutionResult, Failure> {
    match result {
        ExecutionResult::Revert { output, .. } => Err(Failure::reverted(output)),
        ExecutionResult::Halt { reason, .. } => {
            Err(Failure::refused(format!("execution halted: {reason:?}")))
        }
        success => Ok(success),
    }
}

/// The parameters of `eth_call` and `eth_estimateGas`: a transaction, a block, and what is to be different in its state.
struct Call<'a> {
    state: CacheDB<State<'a>>,
    charter: &'a Charter,
    at: Place,
    tx: TxEnv,
}

impl<'a> Call<'a> {
    fn of(reader: &Reader<'a>, params: &Params) -> Result<Self, Failure> {
        let request: TransactionRequest = params.at(0)?;
        let (stored, at) = reader.state(params.at(1)?)?;
        let mut state = CacheDB::new(stored);
        for (address, other) in params.at::<Option<StateOverride>>(2)?.into_iter().flatten() {
            let mut account = stored.basic_ref(address)?.unwrap_or_default();
            account.balance = other.balance.unwrap_or(account.balance);
            account.nonce = other.nonce.unwrap_or(account.nonce);
            if let Some(code) = other.code {
                account = account.with_code(Bytecode::new_legacy(code));
            }
            state.insert_account_info(address, account);
            if other.state.is_some() {
                state.replace_account_storage(address, Default::default())?;
            }
            for (slot, value) in other.state.into_iter().chain(other.state_diff).flatten() {
                state.insert_account_storage(address, slot.into(), value.into())?;
            }
        }
        let caller = request.from.unwrap_or_default();
        let tx = TxEnv {
            caller,
            nonce: state.basic_ref(caller)?.unwrap_or_default().nonce,
            kind: request.to.unwrap_or_default(),
            value: request.value.unwrap_or_default(),
            gas_limit: request.gas.unwrap_or(GAS_LIMIT).min(GAS_LIMIT),
            access_list: request.access_list.unwrap_or_default(),
            data: request.input.into_input().unwrap_or_default(),
            ..TxEnv::default()
        };
        Ok(Self { state, charter: reader.history.charter, at, tx })
    }

    fn run(&self, gas_limit: u64) -> Result<ExecutionResult, Error> {
        Ok(evm::execute(&self.state, self.charter, self.at, TxEnv { gas_limit, ..self.tx.clone() })?.result)
    }
}
