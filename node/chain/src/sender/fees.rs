//! What a transaction offers for its gas, and what a rollup charges on top.

use alloy::{eips::BlockNumberOrTag, providers::Provider as _, sol};
use alloy_primitives::{Address, U256, address};

use super::{Fees, Flight, SendOptions, Sender};
use crate::{error::ChainError, fee_cap::FeeHold, presets::Preset, rpc::Rpc};

/// The OP Stack's `GasPriceOracle`.
const L1_ORACLE: Address = address!("0x420000000000000000000000000000000000000F");
/// Bytes of an unsigned transaction beside its call data.
const ENVELOPE_BYTES: usize = 64;
const WEI_PER_GWEI: u128 = 1_000_000_000;

sol! {
    function getL1FeeUpperBound(uint256 unsignedTxSize) external view returns (uint256);
}

impl Rpc {
    /// The base fee and a tip that gets a transaction mined, in wei per gas.
    async fn gas_prices(&self) -> Result<(u128, u128), ChainError> {
        let provider = self.provider();
        let (history, suggested) = tokio::try_join!(
            self.ask_optional("eth_feeHistory", provider.estimate_eip1559_fees()),
            self.ask_optional("eth_maxPriorityFeePerGas", provider.get_max_priority_fee_per_gas()),
        )?;
        let (base_fee, usual) = match history {
            // The estimate is twice the base fee plus the tip.
            Ok(seen) => {
                let tip = seen.max_priority_fee_per_gas;
                (seen.max_fee_per_gas.saturating_sub(tip) / 2, Some(tip))
            }
            Err(_) => {
                let newest = provider.get_block_by_number(BlockNumberOrTag::Latest);
                let newest = self.ask("eth_getBlockByNumber", newest).await?;
                (newest.and_then(|block| block.header.base_fee_per_gas).unwrap_or_default().into(), None)
            }
        };
        // Empty blocks show no tips, but the endpoint knows the minimum of its pool.
        let tip = usual.max(suggested.ok());
        if let Some(tip) = tip.filter(|_| base_fee > 0) {
            return Ok((base_fee, tip));
        }
        Ok((base_fee, self.gas_price().await?.saturating_sub(base_fee)))
    }

    /// The gas that the newest block may use.
    pub(crate) async fn block_gas_limit(&self) -> Result<u64, ChainError> {
        let newest = self.provider().get_block_by_number(BlockNumberOrTag::Latest);
        let newest = self.ask("eth_getBlockByNumber", newest).await?;
        Ok(newest.map_or(u64::MAX, |block| block.header.gas_limit))
    }

    /// What a unit of gas costs now, in wei: 0 on a chain with free gas.
    pub(crate) async fn gas_price(&self) -> Result<u128, ChainError> {
        self.ask("eth_gasPrice", self.provider().get_gas_price()).await
    }

    /// The most that a rollup adds for so many bytes of call data, in wei; 0 on other chains.
    pub(crate) async fn l1_fee(&self, bytes: usize) -> Result<u128, ChainError> {
        if !*self.is_rollup.get_or_try_init(|| self.has_code(L1_ORACLE)).await? {
            return Ok(0);
        }
        let call =
            getL1FeeUpperBoundCall { unsignedTxSize: U256::from(bytes.saturating_add(ENVELOPE_BYTES)) };
        match self.view_at("the L1 fee", L1_ORACLE, call, BlockNumberOrTag::Latest).await {
            Ok(fee) => Ok(fee.saturating_to()),
            // An oracle from before the Fjord upgrade lacks this function. The endpoint still refuses what cannot be paid.
            Err(ChainError::Rpc { reason, .. }) if reason.contains("revert") => Ok(0),
            Err(error) => Err(error),
        }
    }
}

impl SendOptions {
    /// Replaces the caps that are left at their defaults with those of the chain's preset.
    pub(crate) fn on_chain(mut self, chain_id: u64) -> Self {
        let preset = Preset::or_default(chain_id);
        if self.max_fee_per_gas == Self::default().max_fee_per_gas {
            self.max_fee_per_gas = u128::from(preset.max_fee_gwei) * WEI_PER_GWEI;
        }
        if self.max_tip_per_gas == Self::default().max_tip_per_gas {
            self.max_tip_per_gas = u128::from(preset.max_tip_gwei) * WEI_PER_GWEI;
        }
        self
    }
}

impl Sender {
    /// Notes a stuck transaction if a cap forbids the `wanted` fees of its replacement.
    pub(super) fn note_if_capped(&self, flight: &Flight, wanted: Fees) {
        let SendOptions { max_fee_per_gas, max_tip_per_gas, .. } = self.options;
        if wanted.max > max_fee_per_gas {
            self.rpc.fee_cap.note_stuck(&flight.call, FeeHold::StuckAtFee { cap: max_fee_per_gas });
        } else if wanted.priority > max_tip_per_gas {
            self.rpc.fee_cap.note_stuck(&flight.call, FeeHold::StuckAtTip { cap: max_tip_per_gas });
        }
    }

    /// What so much gas and so many bytes of call data cost at most now, in wei.
    pub(crate) async fn price(&self, gas: u64, bytes: usize) -> Result<u128, ChainError> {
        let (fees, l1_fee) = tokio::try_join!(Box::pin(self.fees()), Box::pin(self.rpc.l1_fee(bytes)))?;
        Ok(fees.max.saturating_mul(gas.into()).saturating_add(l1_fee))
    }

    pub(super) async fn fees(&self) -> Result<Fees, ChainError> {
        let (base_fee, tip) = self.rpc.gas_prices().await?;
        let cap = self.options.max_fee_per_gas;
        self.rpc.fee_cap.note_base_fee(base_fee, cap);
        if base_fee > cap {
            return Err(ChainError::FeeTooHigh { base_fee, cap });
        }
        let priority = tip.min(self.options.max_tip_per_gas);
        let max = base_fee.saturating_mul(2).saturating_add(priority).min(cap);
        Ok(Fees { max, priority: priority.min(max) })
    }
}
