//! Runs a call before it is sent, on a state that includes the sender's last transaction.
//!
//! The pending state has the next block's time and others' waiting transactions, but a node that lags has a stale one. So
//! after a recent transaction the call also runs on a named block. Where the two disagree, the next block decides.

use std::time::Duration;

use alloy::{eips::BlockId, providers::Provider as _, transports::TransportError};
use tokio::time::Instant;

use super::{Sender, TxRequest, UNKNOWN, revert};
use crate::{error::ChainError, transport::mentions};

/// How long the next block is waited for: longer than those of any supported chain take.
const NEXT_BLOCK_WITHIN: Duration = Duration::from_secs(15);

/// The gas that a call takes; `None` if the endpoint does not say because the sender cannot pay.
type Gas = Option<u64>;

impl Sender {
    /// A refusal by the contract comes back decoded.
    pub(super) async fn simulate(&self, order: &TxRequest, block: Option<u64>) -> Result<Gas, ChainError> {
        let pending = self.run(order, BlockId::pending());
        let Some(block) = block else { return pending.await? };
        match tokio::try_join!(pending, self.run(order, block.into()))? {
            (Ok(one), Ok(other)) => Ok(one.max(other)),
            (Err(_), Err(refusal)) => Err(refusal),
            (pending, _) => match self.block_after(block).await? {
                Some(next) => self.run(order, next.into()).await?,
                None => pending,
            },
        }
    }

    /// The next nonce: never one that is used at `block`.
    pub(super) async fn next_nonce(&self, block: Option<u64>) -> Result<u64, ChainError> {
        let pending = self.count(BlockId::pending());
        let Some(block) = block else { return pending.await };
        let (pending, mined) = tokio::try_join!(pending, self.count(block.into()))?;
        Ok(pending.max(mined))
    }

    /// The outer error is the endpoint's, the inner one the contract's.
    async fn run(&self, order: &TxRequest, block: BlockId) -> Result<Result<Gas, ChainError>, ChainError> {
        let (provider, request) = (self.rpc.provider(), self.request(order.to, &order.input, order.value));
        let error =
            match Box::pin(self.rpc.ask_raw(provider.estimate_gas(request.clone()).block(block))).await? {
                Ok(gas) => return Ok(Ok(Some(gas))),
                Err(error) => error,
            };
        let mut reason = revert(&error);
        if error.is_error_resp() && reason.as_ref().is_none_or(|(name, _)| name == UNKNOWN) {
            // Some clients give the contract's error only for a call.
            let called = Box::pin(self.rpc.ask_raw(provider.call(request).block(block))).await?;
            reason = called.err().as_ref().and_then(revert).or(reason);
        }
        match reason {
            Some((name, text)) => Ok(Err(ChainError::Reverted { call: order.call, name, text })),
            None if lacks_money(&error) => Ok(Ok(None)),
            None => Err(self.rpc.error("eth_estimateGas", &error)),
        }
    }

    /// `None` on a chain that mines only on demand.
    async fn block_after(&self, block: u64) -> Result<Option<u64>, ChainError> {
        let started = Instant::now();
        while started.elapsed() < NEXT_BLOCK_WITHIN {
            let height = self.rpc.block_number().await?;
            if height > block {
                return Ok(Some(height));
            }
            tokio::time::sleep(self.options.receipt_poll).await;
        }
        Ok(None)
    }
}

fn lacks_money(error: &TransportError) -> bool {
    let phrases = ["insufficient funds", "gas required exceeds allowance"];
    error.as_error_resp().is_some_and(|payload| mentions(&payload.message, &phrases))
}
