//! Tokens that can be paused, or can block accounts, as USDC can.

use alloy::{
    eips::BlockId, network::TransactionBuilder as _, providers::Provider as _,
    rpc::types::TransactionRequest, sol_types::SolCall as _,
};
use alloy_primitives::{Address, U256};
use sublet_contracts::CloudToken;

use crate::{client::Chain, error::ChainError};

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

impl Chain {
    /// Whether the token refuses to pay `account`, and would pay this key's own. So a pause blocks nobody.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn token_blocks(&self, account: Address) -> Result<bool, ChainError> {
        Ok(self.refuses_transfer(account).await? && !self.refuses_transfer(self.address()).await?)
    }

    /// Simulates a transfer of nothing, which needs no balance.
    async fn refuses_transfer(&self, to: Address) -> Result<bool, ChainError> {
        let request = TransactionRequest::default()
            .with_from(self.address())
            .with_to(self.deployment().token)
            .with_input(CloudToken::transferCall { to, value: U256::ZERO }.abi_encode());
        let call = self.rpc().provider().call(request).block(BlockId::latest());
        Ok(self.rpc().ask_plainly("eth_call", call).await?.is_err_and(|refusal| refusal.reverted))
    }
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
