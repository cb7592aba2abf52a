//! Trades that a voucher pays for. Their calls go through the contract `Vouchers`, whichever side sends them.

use alloy_primitives::Address;
use sublet_chain::{Call, ChainError, Requester, TxReport};
use sublet_market::{SignedCall, sponsor::VoucherState};

use crate::{Core, EngineError, error::WalletError};

impl Core {
    /// The voucher that pays for an account for which `signer` signs. An account's own key holds none.
    pub async fn voucher_behind(
        &self,
        account: Address,
        signer: Address,
    ) -> Result<Option<VoucherState>, ChainError> {
        if signer == account { Ok(None) } else { self.chain.voucher(account).await }
    }

    /// Sends a provider's settlement of a bid.
    pub async fn settle_bid(
        &self,
        buyer: Requester,
        signer: Address,
        call: Call,
    ) -> Result<TxReport, ChainError> {
        let call = match self.voucher_behind(buyer.account, signer).await? {
            Some(voucher) => self.account.through_voucher(voucher.account, call).await?,
            None => call,
        };
        self.send_for(call, buyer).await
    }

    /// The transaction that makes `inner`, which `call` is, for a lease of `buyer`.
    pub async fn for_buyer(&self, buyer: Address, call: SignedCall, inner: Call) -> Result<Call, ChainError> {
        Ok(match self.voucher_behind(buyer, call.call.from).await? {
            Some(_) => Call::Sponsored { account: buyer, call, inner: Box::new(inner) },
            None => Call::For { call },
        })
    }

    /// The voucher that this node spends, as it is now.
    ///
    /// # Errors
    /// The chain does not answer.
    pub async fn held_voucher(&self) -> Result<Option<VoucherState>, ChainError> {
        match self.account.voucher_terms().await? {
            Some(_) => self.chain.voucher(self.account.maker()).await,
            None => Ok(None),
        }
    }

    /// Refuses a payment that this node's voucher would not make: see [`VoucherState::check`].
    pub async fn check_held_voucher(
        &self,
        provider: Address,
        needed: u128,
        until: u64,
    ) -> Result<(), EngineError> {
        let Some(voucher) = self.held_voucher().await? else { return Ok(()) };
        Ok(voucher.check(provider, needed, until, self.now()).map_err(WalletError::Voucher)?)
    }
}
