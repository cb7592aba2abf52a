//! The market's token. With a permit (ERC-2612), a deposit is a single transaction. Some tokens can be paused, or can block
//! accounts, as USDC can.

use alloy::{
    network::TransactionBuilder as _,
    providers::Provider as _,
    rpc::types::{BlockId, TransactionRequest},
    sol_types::{SolCall as _, SolValue as _},
};
use alloy_primitives::{Address, B256, U256, keccak256};
use sublet_contracts::CloudToken;

use crate::{client::Chain, error::ChainError, rpc::Rpc};

/// The type that ERC-2612 has signed.
const PERMIT: &str = "Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)";

/// The names of reverts that come from the token. The market's contracts refuse only with errors of their own.
const OF_THE_TOKEN: [&str; 4] = ["Error", "unknown", "FailedCall", "SafeERC20FailedOperation"];

impl ChainError {
    /// The token's reason, if it has refused a call of the market's contracts before anything was sent.
    #[must_use]
    pub fn token_refusal(&self) -> Option<&str> {
        match self {
            Self::Reverted { name, text, .. } if OF_THE_TOKEN.contains(&name.as_str()) => Some(text),
            _ => None,
        }
    }
}

/// Reads the market's token. Its queries fail if the RPC does not answer.
#[derive(Debug, Clone, Copy)]
pub struct TokenClient<'a>(pub(super) &'a Chain);

impl TokenClient<'_> {
    /// What the wallet's key signs to let the Market take `amount` base units by one deposit until `deadline` (chain
    /// time in seconds): the digest of an ERC-2612 permit, with the nonce that is next when all that is sent is mined.
    /// `None` for a token without permits.
    pub async fn permit_digest(self, amount: u128, deadline: u64) -> Result<Option<B256>, ChainError> {
        self.permit_for(self.0.deployment().market, self.0.deployment().unit().coins(amount), deadline).await
    }

    /// The same for any spender, in the token's coins.
    pub(super) async fn permit_for(
        self,
        spender: Address,
        coins: u128,
        deadline: u64,
    ) -> Result<Option<B256>, ChainError> {
        let what = "the token's nonces";
        let owner = self.0.address();
        let token = self.0.deployment().token;
        let Some(pending) = self.0.rpc().optional_view(what, token, CloudToken::noncesCall { owner }).await?
        else {
            return Ok(None);
        };
        // The pending state of a node that lags lacks the last deposit.
        let nonce = pending.max(self.0.rpc().view(what, token, CloudToken::noncesCall { owner }).await?);
        let permit = (keccak256(PERMIT), owner, spender, U256::from(coins), nonce, U256::from(deadline));
        token_digest(self.0.rpc(), token, keccak256(permit.abi_encode())).await.map(Some)
    }

    /// How much the Market may take from the wallet of `owner`, in base units.
    pub async fn allowance(self, owner: Address) -> Result<u128, ChainError> {
        let call = CloudToken::allowanceCall { owner, spender: self.0.deployment().market };
        let allowance: U256 =
            self.0.rpc().view("CloudToken.allowance", self.0.deployment().token, call).await?;
        Ok(self.0.deployment().unit().base_units(allowance.saturating_to()))
    }

    /// Whether the token refuses to pay `account`, and would pay this key's own. So a pause blocks nobody.
    pub async fn token_blocks(self, account: Address) -> Result<bool, ChainError> {
        Ok(self.refuses_transfer(account).await? && !self.refuses_transfer(self.0.address()).await?)
    }

    /// Simulates a transfer of nothing, which needs no balance.
    async fn refuses_transfer(self, to: Address) -> Result<bool, ChainError> {
        let request = TransactionRequest::default()
            .with_from(self.0.address())
            .with_to(self.0.deployment().token)
            .with_input(CloudToken::transferCall { to, value: U256::ZERO }.abi_encode());
        let call = self.0.rpc().provider().call(request).block(BlockId::latest());
        Ok(self.0.rpc().ask_plainly("eth_call", call).await?.is_err_and(|refusal| refusal.reverted))
    }
}

/// The digest of a struct in a token's EIP-712 domain.
pub(crate) async fn token_digest(rpc: &Rpc, token: Address, hash_struct: B256) -> Result<B256, ChainError> {
    let separator =
        rpc.view("the token's DOMAIN_SEPARATOR", token, CloudToken::DOMAIN_SEPARATORCall {}).await?;
    Ok(keccak256([&[0x19, 0x01], separator.as_slice(), hash_struct.as_slice()].concat()))
}

#[cfg(test)]
mod tests {
    use alloy::sol_types::{Revert, SolError as _};
    use sublet_contracts::{Reservations, decode_revert};

    use super::*;

    fn reverted(data: &[u8]) -> ChainError {
        let revert = decode_revert(data).unwrap();
        ChainError::Reverted { call: "claimReservations", name: revert.name.to_owned(), text: revert.text }
    }

    #[test]
    fn a_refusal_of_the_token_is_told_from_one_of_the_contract() {
        let paused = reverted(&Revert::from("Pausable: paused").abi_encode());
        assert_eq!(paused.token_refusal(), Some("Pausable: paused"));
        assert_eq!(reverted(&Reservations::NoHourToClaim::SELECTOR).token_refusal(), None);
    }
}
