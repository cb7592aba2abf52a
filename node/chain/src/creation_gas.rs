//! What creating a contract takes, and whether a chain allows it, before anything is deployed there.
//!
//! Most constructors call the Market, so they cannot be estimated until it exists. A stand-in of the same size can. Nearly all of
//! the gas pays for sending and storing the code.

use alloy::{
    eips::BlockId, network::TransactionBuilder as _, providers::Provider as _, rpc::types::TransactionRequest,
};
use alloy_primitives::{Address, Bytes};
use sublet_contracts::Market;

use crate::{
    error::ChainError,
    gas::{GasSchedule, Work},
    rpc::Rpc,
};

/// No contract leaves more bytes of code (EIP-170). The rest of a longer creation code is its constructor.
const MAX_CODE_BYTES: u16 = 24_576;
/// No constructor fills more storage slots.
const CONSTRUCTOR_SLOTS: u8 = 4;

/// The most that a creation code of so many bytes does.
pub(crate) fn creation(bytes: usize) -> Work {
    Work {
        data_bytes: bytes,
        new_slots: CONSTRUCTOR_SLOTS.into(),
        new_accounts: 1,
        code_bytes: bytes.min(MAX_CODE_BYTES.into()),
        ..Work::TRANSACTION
    }
}

/// Checks that `from` can send a creation code of so many bytes.
///
/// # Errors
/// [`ChainError::ContractTooLarge`] if it exceeds the block's gas limit, or a limit that shows only in an estimate.
pub(crate) async fn check_fits(
    rpc: &Rpc,
    from: Address,
    bytes: usize,
    schedule: GasSchedule,
) -> Result<(), ChainError> {
    let block_limit = rpc.block_gas_limit().await?;
    let request = TransactionRequest::default().with_from(from).with_deploy_code(stand_in(bytes));
    let estimate = rpc.provider().estimate_gas(request).block(BlockId::latest());
    let (gas, reason) = match Box::pin(rpc.ask_optional("eth_estimateGas", estimate)).await? {
        Ok(gas) if gas <= block_limit => return Ok(()),
        Ok(gas) => (gas, "it does not fit into a block".to_owned()),
        Err(refusal) => (schedule.gas(creation(bytes)), format!("the endpoint says: {refusal}")),
    };
    Err(ChainError::ContractTooLarge { bytes, gas, block_limit, reason })
}

/// A creation code that does the work of [`creation`].
fn stand_in(bytes: usize) -> Bytes {
    // PUSH1 1, PUSH1 slot, SSTORE
    let stores = (0..CONSTRUCTOR_SLOTS).flat_map(|slot| [0x60, 1, 0x60, slot, 0x55]);
    let [high, low] = u16::try_from(bytes).unwrap_or(u16::MAX).min(MAX_CODE_BYTES).to_be_bytes();
    // PUSH2 size, PUSH1 0, RETURN
    let returns = [0x61, high, low, 0x60, 0, 0xf3];
    // Real code, because a rollup charges by how well a transaction compresses.
    let filler = Market::BYTECODE.iter().copied().cycle().take(bytes);
    stores.chain(returns).chain(filler).collect()
}
