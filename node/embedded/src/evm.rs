//! Runs one transaction or call on revm, under Cancun's rules and at the charter's price of gas.

use alloy::consensus::Transaction as _;
use alloy_primitives::U256;
use revm::{
    Context, DatabaseRef, ExecuteEvm as _, MainBuilder as _, MainContext as _,
    context::{BlockEnv, CfgEnv, TxEnv},
    context_interface::result::{EVMError, InvalidTransaction, ResultAndState},
    primitives::hardfork::SpecId,
};

use crate::{
    Charter, Error, Transaction,
    block::{GAS_LIMIT, Place},
};

/// A change would give old blocks other results. Later rules need a height from which they count.
const RULES: SpecId = SpecId::CANCUN;

/// What the EVM takes of a transaction. Fees above the chain's are ignored, so that a wallet which offers some where gas is free
/// needs no balance.
pub(crate) fn env_of(
    Transaction { envelope, from, .. }: &Transaction,
    charter: &Charter,
) -> Result<TxEnv, Error> {
    let gas_price = charter.gas_price().into();
    if envelope.max_fee_per_gas() < gas_price {
        return Err(Error::Refused(format!("max fee per gas less than block base fee of {gas_price}")));
    }
    Ok(TxEnv {
        caller: *from,
        kind: envelope.kind(),
        data: envelope.input().clone(),
        value: envelope.value(),
        nonce: envelope.nonce(),
        gas_limit: envelope.gas_limit(),
        gas_price,
        access_list: envelope.access_list().cloned().unwrap_or_default(),
        ..TxEnv::default()
    })
}

/// Changes nothing. A transaction that no block may have is [`Error::Refused`].
pub(crate) fn execute(
    state: &dyn DatabaseRef<Error = Error>,
    charter: &Charter,
    at: Place,
    tx: TxEnv,
) -> Result<ResultAndState, Error> {
    let mut cfg = CfgEnv::new_with_spec(RULES);
    cfg.chain_id = charter.chain_id;
    let block = BlockEnv {
        number: U256::from(at.number),
        beneficiary: charter.founder,
        timestamp: U256::from(at.timestamp),
        gas_limit: GAS_LIMIT,
        // A call pays nothing.
        basefee: if tx.gas_price == 0 { 0 } else { charter.gas_price() },
        prevrandao: Some(at.parent),
        ..BlockEnv::default()
    };
    let mut evm = Context::mainnet().with_ref_db(state).with_cfg(cfg).with_block(block).build_mainnet();
    // Type 1 has an access list and a plain gas price.
    let tx = TxEnv { tx_type: 1, chain_id: Some(charter.chain_id), ..tx };
    evm.transact(tx).map_err(|error| match error {
        EVMError::Database(error) => error,
        EVMError::Transaction(invalid) => Error::Refused(in_usual_words(&invalid, charter)),
        other => Error::Refused(other.to_string()),
    })
}

/// Clients recognise these refusals by geth's words.
fn in_usual_words(invalid: &InvalidTransaction, charter: &Charter) -> String {
    match invalid {
        InvalidTransaction::NonceTooLow { tx, state } => {
            format!("nonce too low: next nonce {state}, tx nonce {tx}")
        }
        InvalidTransaction::NonceTooHigh { tx, state } => {
            format!("nonce too high: next nonce {state}, tx nonce {tx}; this chain has no pool")
        }
        InvalidTransaction::LackOfFundForMaxFee { fee, balance } if charter.gas_price() > 0 => {
            format!("insufficient funds for gas * price + value: have {balance} want {fee}")
        }
        InvalidTransaction::LackOfFundForMaxFee { .. } => {
            "insufficient funds for transfer: this chain has no native currency".to_owned()
        }
        InvalidTransaction::CallGasCostMoreThanGasLimit { .. } => {
            "intrinsic gas too low: out of gas".to_owned()
        }
        other => other.to_string(),
    }
}
