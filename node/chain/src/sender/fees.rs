//! What a transaction offers for its gas, and what a rollup charges on top.

use std::time::Duration;

use alloy::{eips::BlockNumberOrTag, providers::Provider as _, sol};
use alloy_primitives::{Address, U256, address};

use super::{Fees, Flight, SendOptions};
use crate::{
    error::ChainError,
    fee_cap::{FeeCap, FeeHold, HeldBack},
    gas::{GasSchedule, Work},
    measured::Measured,
    presets::Preset,
    rpc::Rpc,
};

/// The OP Stack's `GasPriceOracle`.
const L1_ORACLE: Address = address!("0x420000000000000000000000000000000000000F");
/// Bytes of an unsigned transaction beside its call data.
const ENVELOPE_BYTES: usize = 64;
/// How long a measured schedule is used.
const SCHEDULE_LIFE: Duration = Duration::from_secs(3_600);
const WEI_PER_GWEI: u128 = 1_000_000_000;

sol! {
    function getL1FeeUpperBound(uint256 unsignedTxSize) external view returns (uint256);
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

/// Prices the transactions of one key, within the node's caps on fees. Its queries fail if the RPC does not answer.
#[derive(Debug)]
pub struct GasOracle {
    rpc: Rpc,
    address: Address,
    options: SendOptions,
    schedule: Measured<GasSchedule>,
    pub(super) fee_cap: FeeCap,
}

impl GasOracle {
    pub(super) fn new(rpc: Rpc, address: Address, options: SendOptions) -> Self {
        Self { rpc, address, options, schedule: Measured::default(), fee_cap: FeeCap::default() }
    }

    /// The key's native balance, in wei.
    pub async fn balance(&self) -> Result<u128, ChainError> {
        self.rpc.balance(self.address).await
    }

    /// Whether transactions cost nothing, as on many private chains.
    pub async fn is_free(&self) -> Result<bool, ChainError> {
        Ok(self.rpc.gas_price().await? == 0)
    }

    /// The transactions that a cap on fees holds back now. It makes no request.
    #[must_use]
    pub fn held_back(&self) -> Option<HeldBack> {
        self.fee_cap.held_back()
    }

    /// The chain's prices for operations, measured within the last hour.
    pub async fn schedule(&self) -> Result<GasSchedule, ChainError> {
        self.schedule_within(SCHEDULE_LIFE).await
    }

    /// The same, measured at most `life` ago.
    pub(crate) async fn schedule_within(&self, life: Duration) -> Result<GasSchedule, ChainError> {
        self.schedule.get(life, Box::pin(GasSchedule::measure(&self.rpc, self.address))).await
    }

    /// The gas of an empty transaction by the last measurement, however old. It makes no request.
    pub(super) fn min_gas(&self) -> u64 {
        self.schedule.within(Duration::MAX).unwrap_or(GasSchedule::PRAGUE).transaction
    }

    /// What `work` costs at most now, in wei.
    ///
    /// # Errors
    /// As [`GasOracle::price_of`].
    pub async fn price_of_work(&self, work: Work) -> Result<u128, ChainError> {
        let gas = self.schedule().await?.gas(work);
        self.price_of(gas, work.data_bytes).await
    }

    /// Notes a stuck transaction if a cap forbids the `wanted` fees of its replacement.
    pub(super) fn note_if_capped(&self, flight: &Flight, wanted: Fees) {
        let SendOptions { max_fee_per_gas, max_tip_per_gas, .. } = self.options;
        if wanted.max > max_fee_per_gas {
            self.fee_cap.note_stuck(&flight.call, FeeHold::StuckAtFee { cap: max_fee_per_gas });
        } else if wanted.priority > max_tip_per_gas {
            self.fee_cap.note_stuck(&flight.call, FeeHold::StuckAtTip { cap: max_tip_per_gas });
        }
    }

    /// What so much gas and so many bytes of call data cost at most now, in wei.
    ///
    /// # Errors
    /// Also if gas costs more than this node may pay.
    pub async fn price_of(&self, gas: u64, bytes: usize) -> Result<u128, ChainError> {
        let (fees, l1_fee) = tokio::try_join!(Box::pin(self.fees()), Box::pin(l1_fee(&self.rpc, bytes)))?;
        Ok(fees.max.saturating_mul(gas.into()).saturating_add(l1_fee))
    }

    pub(super) async fn fees(&self) -> Result<Fees, ChainError> {
        let (base_fee, tip) = self.base_fee_and_tip().await?;
        let cap = self.options.max_fee_per_gas;
        self.fee_cap.note_base_fee(base_fee, cap);
        if base_fee > cap {
            return Err(ChainError::FeeTooHigh { base_fee, cap });
        }
        let priority = tip.min(self.options.max_tip_per_gas);
        let max = base_fee.saturating_mul(2).saturating_add(priority).min(cap);
        Ok(Fees { max, priority: priority.min(max) })
    }

    /// The base fee and a tip that gets a transaction mined, in wei per gas.
    async fn base_fee_and_tip(&self) -> Result<(u128, u128), ChainError> {
        let provider = self.rpc.provider();
        let (history, suggested) = tokio::try_join!(
            self.rpc.ask_optional("eth_feeHistory", provider.estimate_eip1559_fees()),
            self.rpc.ask_optional("eth_maxPriorityFeePerGas", provider.get_max_priority_fee_per_gas()),
        )?;
        let (base_fee, usual) = match history {
            // The estimate is twice the base fee plus the tip.
            Ok(seen) => {
                let tip = seen.max_priority_fee_per_gas;
                (seen.max_fee_per_gas.saturating_sub(tip) / 2, Some(tip))
            }
            Err(_) => {
                let newest = self.rpc.full_block(BlockNumberOrTag::Latest).await?;
                (newest.and_then(|block| block.header.base_fee_per_gas).unwrap_or_default().into(), None)
            }
        };
        // Empty blocks show no tips, but the endpoint knows the minimum of its pool.
        let tip = usual.max(suggested.ok());
        if let Some(tip) = tip.filter(|_| base_fee > 0) {
            return Ok((base_fee, tip));
        }
        Ok((base_fee, self.rpc.gas_price().await?.saturating_sub(base_fee)))
    }
}

/// The most that a rollup adds for so many bytes of call data, in wei; 0 on other chains.
pub(crate) async fn l1_fee(rpc: &Rpc, bytes: usize) -> Result<u128, ChainError> {
    if !*rpc.is_rollup.get_or_try_init(|| rpc.has_code(L1_ORACLE)).await? {
        return Ok(0);
    }
    let call = getL1FeeUpperBoundCall { unsignedTxSize: U256::from(bytes.saturating_add(ENVELOPE_BYTES)) };
    match rpc.view_at("the L1 fee", L1_ORACLE, call, BlockNumberOrTag::Latest).await {
        Ok(fee) => Ok(fee.saturating_to()),
        // An oracle from before the Fjord upgrade lacks this function. The endpoint still refuses what cannot be paid.
        Err(ChainError::Rpc { reason, .. }) if reason.contains("revert") => Ok(0),
        Err(error) => Err(error),
    }
}
