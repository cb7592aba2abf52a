//! Permits (ERC-2612): with one, a deposit is a single transaction.

use alloy::{
    providers::Provider as _,
    rpc::types::{BlockId, TransactionRequest},
    sol_types::{SolCall as _, SolValue as _},
};
use alloy_primitives::{B256, U256, keccak256};
use sublet_contracts::CloudToken;

use super::{Chain, ChainError, rpc::Refusal};

/// The type that ERC-2612 has signed.
const PERMIT: &str = "Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)";

impl Chain {
    /// What the wallet's key signs to let the Market take `amount` base units by one deposit until `deadline` (chain
    /// time in seconds): the digest of an ERC-2612 permit, with the nonce that is next when all that is sent is mined.
    /// `None` for a token without permits.
    pub async fn permit_digest(&self, amount: u128, deadline: u64) -> Result<Option<B256>, ChainError> {
        let (rpc, token, owner) = (self.rpc(), self.deployment().token, self.address());
        let request = TransactionRequest::default()
            .to(token)
            .input(CloudToken::noncesCall { owner }.abi_encode().into());
        let asked = rpc.provider().call(request).block(BlockId::pending());
        let nonce = match rpc.ask_plainly("eth_call", asked).await? {
            Ok(answer) => CloudToken::noncesCall::abi_decode_returns(&answer).ok(),
            Err(Refusal { reverted: true, .. }) => None,
            Err(Refusal { reason, .. }) => {
                return Err(ChainError::Decode { what: "the token's nonces", reason });
            }
        };
        let Some(pending) = nonce else { return Ok(None) };
        // The pending state of a node that lags lacks the last deposit.
        let nonce =
            pending.max(rpc.view("the token's nonces", token, CloudToken::noncesCall { owner }).await?);
        let separator =
            rpc.view("the token's DOMAIN_SEPARATOR", token, CloudToken::DOMAIN_SEPARATORCall {}).await?;
        let coins = U256::from(self.deployment().unit().coins(amount));
        let spender = self.deployment().market;
        let permit = (keccak256(PERMIT), owner, spender, coins, nonce, U256::from(deadline)).abi_encode();
        Ok(Some(keccak256([&[0x19, 0x01], separator.as_slice(), keccak256(permit).as_slice()].concat())))
    }
}
