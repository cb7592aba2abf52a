//! What transactions cost on a chain, and which wait because that is above the node's caps.

use crate::{
    client::Chain,
    error::ChainError,
    fee_cap::HeldBack,
    gas::{GasSchedule, SCHEDULE_LIFE, Work},
};

impl Chain {
    /// The chain's prices, measured within the last hour.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn gas_schedule(&self) -> Result<GasSchedule, ChainError> {
        self.sender().gas_schedule(SCHEDULE_LIFE).await
    }

    /// What `work` costs at most now, in wei.
    ///
    /// # Errors
    /// The RPC does not answer, or gas costs more than this node may pay.
    pub async fn price_of_work(&self, work: Work) -> Result<u128, ChainError> {
        let gas = self.gas_schedule().await?.gas(work);
        self.price_of(gas, work.data_bytes).await
    }

    /// The transactions of this key that a cap on fees holds back now. It makes no request.
    #[must_use]
    pub fn held_back(&self) -> Option<HeldBack> {
        self.rpc().fee_cap.held_back()
    }
}
