//! Permits (ERC-2612): with one, a deposit is a single transaction.

use alloy::{
    providers::Provider as _,
    rpc::types::{BlockId, TransactionRequest},
    sol_types::{SolCall, SolValue as _},
};
use alloy_primitives::{Address, B256, U256, keccak256};
use sublet_contracts::CloudToken;

use super::{Chain, ChainError, rpc::Refusal};

/// The type that ERC-2612 has signed.
const PERMIT: &str = "Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)";

impl Chain {
    /// What the wallet's key signs to let the Market take `amount` base units by one deposit until `deadline` (chain
    /// time in seconds): the digest of an ERC-2612 permit, with the nonce that is next when all that is sent is mined.
    /// `None` for a token without permits.
    pub async fn permit_digest(&self, amount: u128, deadline: u64) -> Result<Option<B256>, ChainError> {
        self.permit_for(self.deployment().market, self.deployment().unit().coins(amount), deadline).await
    }

    /// The same for any spender, in the token's coins.
    pub(crate) async fn permit_for(
        &self,
        spender: Address,
        coins: u128,
        deadline: u64,
    ) -> Result<Option<B256>, ChainError> {
        let (what, owner) = ("the token's nonces", self.address());
        let Some(pending) = self.optional_of_token(what, CloudToken::noncesCall { owner }).await? else {
            return Ok(None);
        };
        // The pending state of a node that lags lacks the last deposit.
        let nonce = pending
            .max(self.rpc().view(what, self.deployment().token, CloudToken::noncesCall { owner }).await?);
        let permit = (keccak256(PERMIT), owner, spender, U256::from(coins), nonce, U256::from(deadline));
        self.token_digest(keccak256(permit.abi_encode())).await.map(Some)
    }

    /// The digest of a struct in the token's EIP-712 domain.
    pub(crate) async fn token_digest(&self, hash_struct: B256) -> Result<B256, ChainError> {
        let (token, call) = (self.deployment().token, CloudToken::DOMAIN_SEPARATORCall {});
        let separator = self.rpc().view("the token's DOMAIN_SEPARATOR", token, call).await?;
        Ok(keccak256([&[0x19, 0x01], separator.as_slice(), hash_struct.as_slice()].concat()))
    }

    /// A view of the token in the pending state; `None` if it has no such function.
    pub(crate) async fn optional_of_token<C: SolCall>(
        &self,
        what: &'static str,
        call: C,
    ) -> Result<Option<C::Return>, ChainError> {
        let request =
            TransactionRequest::default().to(self.deployment().token).input(call.abi_encode().into());
        let asked = self.rpc().provider().call(request).block(BlockId::pending());
        match self.rpc().ask_plainly("eth_call", asked).await? {
            Ok(answer) => Ok(C::abi_decode_returns(&answer).ok()),
            Err(Refusal { reverted: true, .. }) => Ok(None),
            Err(Refusal { reason, .. }) => Err(ChainError::Decode { what, reason }),
        }
    }
}
