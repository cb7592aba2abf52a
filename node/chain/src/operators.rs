//! Whether many keys are operators, by one question. The Market answers for one at a time, so the endpoint is given a
//! small program that asks it about each: an `eth_call` of creation code, which every node runs and none keeps.

use alloy::{
    network::TransactionBuilder as _,
    providers::Provider as _,
    rpc::types::TransactionRequest,
    sol_types::{SolCall as _, SolValue as _},
};
use alloy_primitives::{Address, Bytes};
use sublet_contracts::Market;

use super::{error::ChainError, rpc::Rpc};

/// What follows the call's selector. The Market's address and the pairs of maker and key come after it, 32 bytes each;
/// it returns a byte for each pair: 1 for an operator.
#[rustfmt::skip]
const PROGRAM: [u8; 70] = [
    0x60, 0xe0, 0x1b, 0x60, 0x00, 0x52,             // memory[0]: the selector, which is on the stack
    0x60, 0x20, 0x60, 0x4b, 0x60, 0x80, 0x39,       // memory[0x80]: the Market
    0x60, 0xa0, 0x60, 0x6b,                         // where the next answer goes; where the next pair is
    0x5b, 0x80, 0x38, 0x11, 0x15, 0x60, 0x42, 0x57, // 0x16: no pair left: go to 0x42
    0x60, 0x40, 0x81, 0x60, 0x04, 0x39,             // memory[4]: the pair
    0x60, 0x20, 0x60, 0x60, 0x60, 0x44, 0x60, 0x00, 0x60, 0x80, 0x51, 0x5a, 0xfa, // staticcall, to memory[0x60]
    0x60, 0x60, 0x51, 0x16, 0x82, 0x53,             // the answer, or 0 if the call has failed
    0x60, 0x40, 0x01, 0x90, 0x60, 0x01, 0x01, 0x90, // the next places
    0x60, 0x16, 0x56,
    0x5b, 0x50, 0x60, 0xa0, 0x90, 0x03, 0x60, 0xa0, 0xf3, // 0x42: return the answers
];
const PUSH4: u8 = 0x63;

/// Asks the contract `signers` about each pair of maker and key.
pub(crate) async fn are_operators(
    rpc: &Rpc,
    signers: Address,
    pairs: &[(Address, Address)],
) -> Result<Vec<bool>, ChainError> {
    let mut code = [&[PUSH4], Market::isOperatorCall::SELECTOR.as_slice(), &PROGRAM].concat();
    code.extend(signers.abi_encode());
    pairs.iter().for_each(|pair| code.extend(pair.abi_encode()));
    let request = TransactionRequest::default().with_deploy_code(code);
    let answers: Bytes = rpc.ask("eth_call", rpc.provider().call(request)).await?;
    if answers.len() != pairs.len() {
        let reason = format!("{} answers to {} questions", answers.len(), pairs.len());
        return Err(ChainError::Decode { what: "operators", reason });
    }
    Ok(answers.iter().map(|answer| *answer == 1).collect())
}
