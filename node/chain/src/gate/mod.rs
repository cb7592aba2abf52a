//! The one way by which a node sends a transaction for someone else, who may want it to fail at the node's cost.
//!
//! The gate requires a margin before every expiry, caps the gas, and refuses whoever has caused losses ([`rules`]). The sender
//! applies the checks while it holds the key's turn, after it has booked what became of earlier transactions. So concurrent
//! requests, dropped futures and restarts cannot hide a loss.

mod demands;
pub(crate) mod rules;

use std::time::Duration;

use alloy_primitives::{Address, Bytes, TxKind};
use tokio::time::timeout;

pub use self::rules::{
    Denial, Loss, Losses, MAX_LOSSES_TO_KNOWN, MAX_LOSSES_TO_STRANGERS, Purpose, Requester,
};
use crate::{
    call::{Call, TxReport, report},
    client::Chain,
    error::ChainError,
    gas::Work,
    rpc::Rpc,
    sender::{Pass, TxRequest},
};

/// How long a request waits for earlier ones of its purpose.
const TURN_WITHIN: Duration = Duration::from_secs(15);
/// How long a measured block time is used.
const BLOCK_TIME_LIFE: Duration = Duration::from_secs(3_600);
/// A measurement that a request fails by is repeated once it is this old: the chain may have forked since.
const DOUBTED_AFTER: Duration = Duration::from_secs(60);
/// The block time is the median of so many gaps, so that a halt of the chain does not count.
const GAPS: u64 = 5;

/// A transaction that someone else wants.
struct Request {
    order: TxRequest,
    requester: Requester,
    purpose: Purpose,
    /// The most that it may do.
    work: Work,
    /// The last second in which it can succeed, chain time.
    expires_at: u64,
}

impl Chain {
    /// Sends a call for someone else, as [`Chain::execute`] sends this key's own.
    ///
    /// # Errors
    /// Those of [`Chain::execute`], and [`ChainError::Denied`].
    pub async fn send_for(&self, call: Call, requester: Requester) -> Result<TxReport, ChainError> {
        let (purpose, work) = demands::kind_of(&call);
        let expires_at = Box::pin(demands::expiry(self, &call)).await?;
        // A settlement has arrived with its ask, and was checked then.
        if purpose != Purpose::Settlement {
            self.check_request(requester, purpose, expires_at).await?;
        }
        let order = Box::pin(self.tx_request(&call)).await?;
        Box::pin(self.pass_gate(Request { order, requester, purpose, work, expires_at })).await
    }

    /// Gives a stranger `value` wei of the native currency. Its address may get code at any time (EIP-7702).
    ///
    /// # Errors
    /// As [`Chain::send_for`].
    pub async fn give_gas(&self, to: Address, value: u128) -> Result<TxReport, ChainError> {
        let call = "a transfer of gas";
        Box::pin(self.pass_gate(Request {
            order: TxRequest { call, to: TxKind::Call(to), input: Bytes::new(), value, at_stake: None },
            requester: Requester { account: to, node: to.into_word(), is_known: false },
            purpose: Purpose::Gift,
            work: demands::GIFT,
            expires_at: u64::MAX,
        }))
        .await
    }

    /// Checks a request that arrives now, and that expires after the second `expires_at`, chain time.
    ///
    /// # Errors
    /// [`ChainError::Denied`], or the RPC does not answer.
    pub async fn check_request(
        &self,
        requester: Requester,
        purpose: Purpose,
        expires_at: u64,
    ) -> Result<(), ChainError> {
        self.relay_losses()?.admit(requester, purpose, self.now())?;
        let check = |block_time| rules::check_arrival(expires_at, self.now(), block_time);
        if check(self.median_block_time(BLOCK_TIME_LIFE).await?).is_err() {
            check(self.median_block_time(DOUBTED_AFTER).await?)?;
        }
        Ok(())
    }

    /// What this key has lost on transactions for others.
    ///
    /// # Errors
    /// The journal cannot be read.
    pub fn relay_losses(&self) -> Result<Losses, ChainError> {
        self.sender().losses()
    }

    async fn pass_gate(&self, request: Request) -> Result<TxReport, ChainError> {
        let Request { order, requester, purpose, work, expires_at } = request;
        let gate = self.sender().gate();
        let turn = match purpose {
            Purpose::Relay => Some(&gate.relay_turn),
            Purpose::Lease => Some(&gate.lease_turn),
            Purpose::Settlement | Purpose::Gift => None,
        };
        let _turn = match turn {
            Some(turn) => Some(timeout(TURN_WITHIN, turn.lock()).await.map_err(|_| Denial::Busy)?),
            None => None,
        };
        let max_gas = self.gas().schedule().await?.gas(work);
        // A rollup charges for call data beside the gas.
        if order.input.len() > work.data_bytes {
            return Err(Denial::TooMuchGas { max_gas }.into());
        }
        let block_time = self.median_block_time(BLOCK_TIME_LIFE).await?;
        let pass = Pass { requester, purpose, expires_at, block_time, max_gas, clock: self.clock() };
        let sent = Box::pin(self.sender().send(&order, Some(&pass))).await;
        // A call that runs out of gas inside another contract reverts.
        if matches!(sent, Err(ChainError::Denied(Denial::TooMuchGas { .. }) | ChainError::Reverted { .. }))
            && let Err(error) = self.gas().schedule_within(DOUBTED_AFTER).await
        {
            tracing::debug!(%error, "cannot measure the chain's gas prices again");
        }
        let receipt = sent?;
        self.tempo().follow_closely();
        report(order.call, &receipt, self.deployment().market)
    }

    /// In seconds, measured at most `life` ago.
    async fn median_block_time(&self, life: Duration) -> Result<u64, ChainError> {
        self.sender().gate().block_time.get(life, Box::pin(measure_block_time(self.rpc()))).await
    }
}

async fn measure_block_time(rpc: &Rpc) -> Result<u64, ChainError> {
    let head = rpc.head().await?;
    let mut asked = Vec::new();
    for number in head.number.saturating_sub(GAPS)..head.number {
        asked.push(rpc.known_block(number));
    }
    let earlier = futures::future::try_join_all(asked).await?;
    Ok(median_gap(&earlier.iter().chain([&head]).map(|block| block.timestamp).collect::<Vec<_>>()))
}

/// At least a second, which is what timestamps can tell.
fn median_gap(timestamps: &[u64]) -> u64 {
    let mut gaps: Vec<u64> = timestamps.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).collect();
    gaps.sort_unstable();
    gaps.get(gaps.len() / 2).map_or(1, |gap| (*gap).max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_halt_does_not_make_the_chain_count_as_slow() {
        assert_eq!(median_gap(&[0, 12, 24, 3_624, 3_648, 3_660]), 12);
        assert_eq!(median_gap(&[7, 7, 7, 7, 8, 8]), 1);
        assert_eq!(median_gap(&[7]), 1);
    }
}
