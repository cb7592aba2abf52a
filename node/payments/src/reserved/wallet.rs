//! Sends the transactions of reservations.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_chain::{Call, ReservationCall};
use sublet_core::{Core, EngineError};
use tokio::sync::{Mutex, MutexGuard};

use super::ReservationError;

/// The contract counts a price in 96 bits.
const MAX_PRICE_COINS: u128 = (1 << 96) - 1;

/// The node's own wallet: reservations are paid from it, not from the balance in the Market.
pub(super) struct Wallet {
    core: Arc<Core>,
    /// One order at a time: each approval replaces the last, and each order changes what is free.
    turn: Mutex<()>,
}

impl Wallet {
    pub(super) fn new(core: Arc<Core>) -> Self {
        Self { core, turn: Mutex::default() }
    }

    pub(super) async fn turn(&self) -> MutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// Refuses a node that cannot hold reservations.
    pub(super) async fn require_able(&self) -> Result<(), EngineError> {
        self.core.chain.deployment().reservations()?;
        self.core.account.require_own_key("reserve")?;
        self.core.account.require_gas().await
    }

    /// Refuses a price of a unit-hour that the contract cannot take.
    pub(super) fn require_price(&self, price: u128) -> Result<(), EngineError> {
        self.core.account.require_payable(price, "ask for")?;
        if self.core.chain.deployment().unit().coins(price) > MAX_PRICE_COINS {
            return Err(ReservationError::PriceTooHigh.into());
        }
        Ok(())
    }

    pub(super) async fn send(&self, call: ReservationCall) -> Result<(), EngineError> {
        Ok(self.core.account.execute(Call::Reservation(call)).await.map(drop)?)
    }

    /// Sends a refund, and returns whether it is paid. The first one succeeds without that if the token refuses.
    pub(super) async fn refund(&self, bid: B256) -> Result<bool, EngineError> {
        self.send(ReservationCall::Refund { bid }).await?;
        Ok(self.core.chain.reservations().redemption(bid).await?.is_none())
    }

    /// Sends a call that can take `amount` and no more.
    pub(super) async fn pay(&self, amount: u128, call: ReservationCall) -> Result<(), EngineError> {
        self.send(ReservationCall::Approve { amount }).await?;
        self.send(call).await
    }
}
