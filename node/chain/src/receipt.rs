//! Receipts, with the fee that a rollup charges for its data on the parent chain.

use std::ops::Deref;

use alloy::{providers::Provider as _, rpc::types::TransactionReceipt};
use alloy_primitives::{B256, U256};
use serde::Deserialize;

use super::{consistency::outwait_lag, error::ChainError, rpc::Rpc};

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

impl Rpc {
    /// The receipt of a transaction, if the endpoint has one.
    pub(crate) async fn receipt(&self, hash: B256) -> Result<Option<Receipt>, ChainError> {
        const METHOD: &str = "eth_getTransactionReceipt";
        self.ask(METHOD, self.provider().raw_request(METHOD.into(), (hash,))).await
    }

    /// The same for a transaction of this home, which later reads must see.
    pub(crate) async fn own_receipt(&self, hash: B256) -> Result<Option<Receipt>, ChainError> {
        let receipt = self.receipt(hash).await?;
        if let Some(block) = receipt.as_ref().and_then(|receipt| receipt.block_number) {
            self.last_receipt.note(block);
        }
        Ok(receipt)
    }

    /// The same for a transaction that was mined a moment ago.
    pub(crate) async fn recent_receipt(&self, hash: B256) -> Result<Option<Receipt>, ChainError> {
        outwait_lag(|| self.receipt(hash), Option::is_some).await
    }
}
