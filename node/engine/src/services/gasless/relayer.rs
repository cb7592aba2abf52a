//! Sends other wallets' deposits and withdrawals, each for a fee that covers the most its gas can cost.
//!
//! An order is simulated first. Its owner can still make it fail, by moving the tokens just before it is mined. That gas is lost,
//! so a few such losses pause relaying.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use alloy_primitives::Address;
use parking_lot::Mutex;
use sublet_base::failpoint;
use sublet_chain::{Call, ChainError, PaymentCall};
use sublet_market::{
    inquiry::Reply,
    relay::{Direction, RelayQuote, SignedRelay},
};
use tokio::time::Instant;

use crate::{Core, pace::SETTLE_MARGIN};

/// Failed transactions within [`LOSSES_COUNT_FOR`] that pause relaying.
const MAX_LOSSES: usize = 3;
const LOSSES_COUNT_FOR: Duration = Duration::from_secs(3_600);
/// How long a quoted fee is given out again, so that strangers' questions cost few requests to the endpoint.
const FEE_LIFE: Duration = Duration::from_secs(5);
/// How long an order waits for the one before it. One at a time leaves the key free for the node's own transactions.
const TURN_WITHIN: Duration = Duration::from_secs(10);

/// A node that relays.
pub(super) struct Relayer {
    core: Arc<Core>,
    /// Base units for one unit of the native currency.
    native_price: u128,
    /// The last fees, in coins, of a deposit and a withdrawal.
    fees: tokio::sync::Mutex<[Option<(Instant, u128)>; 2]>,
    turn: tokio::sync::Mutex<()>,
    /// Whose orders have failed on chain, and when.
    losses: Mutex<VecDeque<(Instant, Address)>>,
}

impl Relayer {
    pub(super) fn new(core: Arc<Core>, native_price: u128) -> Self {
        Self {
            core,
            native_price,
            fees: tokio::sync::Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            losses: Mutex::default(),
        }
    }

    /// What this node asks for.
    pub(super) async fn quote(&self, direction: Direction) -> Result<Reply, Reply> {
        self.check_losses(None)?;
        Ok(Reply::RelayQuote(RelayQuote {
            relayer: self.core.account.maker(),
            fee: self.fee(direction).await?,
        }))
    }

    async fn fee(&self, direction: Direction) -> Result<u128, Reply> {
        let mut fees = self.fees.lock().await;
        let last = &mut fees[usize::from(direction == Direction::Withdrawal)];
        if let Some((_, fee)) = last.filter(|(at, _)| at.elapsed() < FEE_LIFE) {
            return Ok(fee);
        }
        if !self.core.account.has_gas().await.map_err(|e| not_now(&e))? {
            return Err(Reply::NotNow("the relayer has no gas".to_owned()));
        }
        let fee = self.core.chain.relay_fee(direction, self.native_price).await.map_err(|e| not_now(&e))?;
        Ok(last.insert((Instant::now(), fee)).1)
    }

    /// Sends an order, unless its gas may cost more than its fee is worth.
    pub(super) async fn send(&self, signed: SignedRelay) -> Result<Reply, Reply> {
        let (order, direction) = (signed.order, signed.direction());
        if order.relayer != self.core.account.maker() || order.fee == 0 {
            return Err(Reply::Refused("the order does not pay this relayer".to_owned()));
        }
        let turn = tokio::time::timeout(TURN_WITHIN, self.turn.lock()).await;
        let _turn = turn.map_err(|_| Reply::NotNow("the relayer is busy".to_owned()))?;
        self.check_losses(Some(order.owner))?;
        // Gas may have risen since the quote. With much less, the transaction could get stuck, and this node's own behind it.
        let fee = self.fee(direction).await?;
        if order.fee < fee - fee / 4 {
            return Err(Reply::Refused("the fee is too far below today's price of gas".to_owned()));
        }
        let needed = self.core.pace.block_time().saturating_mul(2).saturating_add(SETTLE_MARGIN);
        // What expires on its way would revert at this node's cost.
        if order.valid_until < self.core.now().saturating_add(needed) {
            return Err(Reply::Refused("the order leaves too little time to send it".to_owned()));
        }
        failpoint::reach(&["relay.taken"]);
        match self.core.account.execute(Call::Payment(PaymentCall::Relay(signed))).await {
            Ok(report) => {
                tracing::info!(owner = %order.owner, tx = %report.hash, fee = order.fee, "relayed a {direction}");
                Ok(Reply::Noted)
            }
            Err(error @ ChainError::Reverted { .. }) => Err(Reply::Refused(error.to_string())),
            Err(ChainError::FeeAboveStake { .. }) => {
                Err(Reply::Refused("the fee does not cover the gas".to_owned()))
            }
            Err(error) => {
                if matches!(error, ChainError::Failed { .. }) || error.is_unclear() {
                    self.losses.lock().push_back((Instant::now(), order.owner));
                }
                Err(not_now(&error))
            }
        }
    }

    fn check_losses(&self, owner: Option<Address>) -> Result<(), Reply> {
        let mut losses = self.losses.lock();
        losses.retain(|(at, _)| at.elapsed() < LOSSES_COUNT_FOR);
        if losses.len() >= MAX_LOSSES || losses.iter().any(|(_, by)| Some(*by) == owner) {
            return Err(Reply::NotNow("relaying is paused after an order that failed on chain".to_owned()));
        }
        Ok(())
    }
}

/// The error may name this node's endpoint, so it stays here.
fn not_now(error: &ChainError) -> Reply {
    tracing::warn!(%error, "cannot relay");
    Reply::NotNow("the relayer cannot send it now".to_owned())
}
