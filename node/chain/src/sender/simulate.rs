//! Runs a call before it is sent, on a state that includes the sender's last transaction.
//!
//! The pending state has the next block's time and others' waiting transactions, but a node that lags has a stale one. So
//! after a recent transaction the call also runs on a named block. Where the two disagree, the next block decides.

use std::time::Duration;

use alloy::{
    eips::BlockId, network::TransactionBuilder as _, providers::Provider as _, transports::TransportError,
};
use alloy_primitives::Address;
use tokio::time::Instant;

use super::{Fees, TxRequest, UNKNOWN, request, revert};
use crate::{error::ChainError, rpc::Rpc, transport::mentions};

/// How long the next block is waited for: longer than those of any supported chain take.
const NEXT_BLOCK_WITHIN: Duration = Duration::from_secs(15);
/// How clients say that the sender cannot pay, and that a call has used up its gas limit.
const LACKS_MONEY: [&str; 2] = ["insufficient funds", "gas required exceeds allowance"];
const LACKS_GAS: [&str; 2] = ["out of gas", "outofgas"];

/// The gas that a call takes; `None` if the endpoint does not say because the sender cannot pay, or because it is more than
/// the trial allows.
type Gas = Option<u64>;

/// How a call is run.
#[derive(Clone, Copy)]
pub(super) enum Trial {
    /// To find the gas that it takes.
    Estimate { max_gas: Option<u64> },
    /// With the transaction's own limit and fees, by which foreign code could tell an estimate from a block.
    AsInBlock { gas: u64, fees: Fees },
}

/// A call that is about to be sent.
pub(super) struct Simulation<'a> {
    pub(super) rpc: &'a Rpc,
    pub(super) from: Address,
    pub(super) order: &'a TxRequest,
    /// The height that it must build on, if another transaction went out lately.
    pub(super) block: Option<u64>,
    /// How often the height is asked for while the next block is awaited.
    pub(super) poll: Duration,
}

impl Simulation<'_> {
    /// A refusal by the contract comes back decoded.
    pub(super) async fn run(&self, trial: Trial) -> Result<Gas, ChainError> {
        let pending = self.run_at(trial, BlockId::pending());
        let Some(block) = self.block else { return pending.await? };
        match tokio::try_join!(pending, self.run_at(trial, block.into()))? {
            (Ok(one), Ok(other)) => Ok(match trial {
                Trial::Estimate { .. } => one.max(other),
                Trial::AsInBlock { .. } => one.and(other),
            }),
            (Err(_), Err(refusal)) => Err(refusal),
            (pending, _) => match self.block_after(block).await? {
                Some(next) => self.run_at(trial, next.into()).await?,
                None => pending,
            },
        }
    }

    /// The outer error is the endpoint's, the inner one the contract's.
    async fn run_at(&self, trial: Trial, block: BlockId) -> Result<Result<Gas, ChainError>, ChainError> {
        let provider = self.rpc.provider();
        let mut request = request(self.from, self.order.to, &self.order.input, self.order.value);
        let (method, answer) = match trial {
            Trial::Estimate { max_gas } => {
                request.gas = max_gas;
                let asked = provider.estimate_gas(request.clone()).block(block);
                ("eth_estimateGas", Box::pin(self.rpc.ask_raw(asked)).await?)
            }
            Trial::AsInBlock { gas, fees } => {
                request = request
                    .with_gas_limit(gas)
                    .with_max_fee_per_gas(fees.max)
                    .with_max_priority_fee_per_gas(fees.priority);
                let asked = provider.call(request.clone()).block(block);
                ("eth_call", Box::pin(self.rpc.ask_raw(asked)).await?.map(|_| gas))
            }
        };
        let is_limited = request.gas.is_some();
        let error = match answer {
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
            Some((name, text)) => Ok(Err(ChainError::Reverted { call: self.order.call, name, text })),
            None if says(&error, &LACKS_MONEY) || (is_limited && says(&error, &LACKS_GAS)) => Ok(Ok(None)),
            None => Err(self.rpc.error(method, &error)),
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
            tokio::time::sleep(self.poll).await;
        }
        Ok(None)
    }
}

fn says(error: &TransportError, phrases: &[&str]) -> bool {
    error.as_error_resp().is_some_and(|payload| mentions(&payload.message, phrases))
}
