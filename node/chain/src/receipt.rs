//! Receipts, with the fee that a rollup charges for its data on the parent chain.

use std::ops::Deref;

use alloy::rpc::types::TransactionReceipt;
use alloy_primitives::U256;
use serde::Deserialize;

/// The receipt of a mined transaction.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Receipt {
    #[serde(flatten)]
    standard: TransactionReceipt,
    /// The OP Stack charges it on top of the gas, in wei. Arbitrum counts its own into `gasUsed`.
    #[serde(default, rename = "l1Fee")]
    l1_fee: Option<U256>,
}

impl Receipt {
    /// All that the sender has paid, in wei.
    pub(crate) fn fee_wei(&self) -> u128 {
        let gas = self.effective_gas_price.saturating_mul(self.gas_used.into());
        gas.saturating_add(self.l1_fee.unwrap_or_default().saturating_to())
    }
}

impl From<TransactionReceipt> for Receipt {
    fn from(standard: TransactionReceipt) -> Self {
        Self { standard, l1_fee: None }
    }
}

impl Deref for Receipt {
    type Target = TransactionReceipt;

    fn deref(&self) -> &TransactionReceipt {
        &self.standard
    }
}
