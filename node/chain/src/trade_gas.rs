//! What a trade takes in gas, by which a native balance is judged.

use std::time::Duration;

use alloy_primitives::Address;

use crate::{
    error::ChainError,
    gas::{GasSchedule, Work},
    rpc::Rpc,
};

impl Work {
    /// All transactions of a short lease: its settlement, its activation, a claim and its end.
    pub const TRADE: Self =
        Self { transactions: 4, data_bytes: 1_000, new_slots: 3, execution: 60_000, ..Self::TRANSACTION };
}

/// What gas costs now in wei, and the prices of operations, for a command that has no connection to a market.
///
/// # Errors
/// The endpoint leaves a request unanswered for `timeout`.
pub async fn read_gas_prices(url: &str, timeout: Duration) -> Result<(u128, GasSchedule), ChainError> {
    let rpc = Rpc::new(url, timeout)?;
    tokio::try_join!(rpc.gas_price(), Box::pin(rpc.gas_schedule(Address::ZERO)))
}
