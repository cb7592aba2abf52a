//! Checks one endpoint without a wallet: its status with three requests, and its limits with some dozens.

use std::time::Duration;

use alloy::{providers::Provider as _, rpc::types::Filter};
use alloy_primitives::B256;

use super::{
    deployment::Deployment,
    error::ChainError,
    finality::Finality,
    rpc::{Head, Rpc, Start},
    sender::l1_fee,
};

/// How often the height is asked for, to see it go back.
const HEIGHTS: usize = 12;
/// Blocks over which the block time is averaged.
const SAMPLE: u64 = 100;
/// Pages of logs after which bisection has found any cap.
const PAGES: usize = 17;

/// The current state of an endpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointStatus {
    /// Its URL without anything that may be a secret.
    pub label: String,
    /// Its newest block.
    pub head: Head,
    /// What gas costs there now, in wei.
    pub gas_price_wei: u128,
}

/// Asks the endpoint at `url` for its newest block and the price of gas.
///
/// # Errors
/// It does not answer within `timeout`, or serves another chain than the deployment's.
pub async fn poll_endpoint(
    url: &str,
    deployment: &Deployment,
    timeout: Duration,
) -> Result<EndpointStatus, ChainError> {
    let rpc = Rpc::new(url, timeout)?;
    rpc.require_chain(deployment.chain_id).await?;
    let head = rpc.head().await?;
    let gas_price_wei = rpc.gas_price().await?;
    Ok(EndpointStatus { label: rpc.label().to_owned(), head, gas_price_wei })
}

/// What an endpoint does and does not serve.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EndpointProbe {
    /// Its URL without anything that may be a secret.
    pub label: String,
    /// The mean time between recent blocks, milliseconds.
    pub block_ms: u64,
    /// The most blocks in one request for logs, if it limits them.
    pub log_range: Option<u64>,
    /// About the oldest block with logs, if it has pruned some of the market's.
    pub logs_since: Option<u64>,
    /// Whether it has the state from before the market.
    pub has_old_state: bool,
    /// Whether it has `eth_feeHistory`.
    pub has_fee_history: bool,
    /// The tip that it suggests, wei per gas.
    pub tip_wei: u128,
    /// Whether the chain adds an L1 fee to the gas.
    pub has_l1_fee: bool,
    /// Blocks by which an answer was behind an earlier one.
    pub lag: u64,
    /// Whether it has refused requests of this probe for their rate.
    pub is_rate_limited: bool,
    /// The tags that it knows, and by how many blocks each trails the head.
    pub tags: Vec<(Finality, u64)>,
}

/// Probes the endpoint at `url`.
///
/// # Errors
/// It leaves a request unanswered for `timeout`, or serves no logs at all.
pub async fn probe_endpoint(
    url: &str,
    deployment: &Deployment,
    timeout: Duration,
) -> Result<EndpointProbe, ChainError> {
    let rpc = Rpc::new(url, timeout)?;
    let (head, provider) = (rpc.head().await?, rpc.provider());
    let earlier = rpc.known_block(head.number.saturating_sub(SAMPLE)).await?;
    let elapsed_ms = head.timestamp.saturating_sub(earlier.timestamp).saturating_mul(1_000);
    let mut tags = Vec::new();
    for tag in [Finality::Safe, Finality::Finalized] {
        tags.extend(tag.block(&rpc).await?.map(|block| (tag, head.number.saturating_sub(block.number))));
    }
    let old_state = provider.get_code_at(deployment.market).number(deployment.block.saturating_sub(1));
    let tip = provider.get_max_priority_fee_per_gas();
    Ok(EndpointProbe {
        label: rpc.label().to_owned(),
        block_ms: elapsed_ms / head.number.clamp(1, SAMPLE),
        logs_since: Box::pin(try_logs(&rpc, deployment, head.number)).await?,
        log_range: rpc.log_cap(),
        has_old_state: rpc.ask_optional("eth_getCode", old_state).await?.is_ok(),
        has_fee_history: rpc.ask_optional("eth_feeHistory", provider.estimate_eip1559_fees()).await?.is_ok(),
        tip_wei: rpc.ask_optional("eth_maxPriorityFeePerGas", tip).await?.unwrap_or_default(),
        has_l1_fee: l1_fee(&rpc, 0).await? > 0,
        lag: lag(&rpc).await?,
        is_rate_limited: rpc.was_rate_limited(),
        tags,
    })
}

/// Teaches `rpc` the cap on ranges, and gives the oldest block with logs if some are pruned.
async fn try_logs(rpc: &Rpc, deployment: &Deployment, head: u64) -> Result<Option<u64>, ChainError> {
    let nothing = Filter::new().address(deployment.market).event_signature(B256::ZERO);
    let since = match rpc.logs(&nothing, deployment.block, deployment.block).await {
        Err(ChainError::LogsPruned { block, .. }) => Some(rpc.oldest_logs(&nothing, block, head).await?),
        served => served.map(|_| None)?,
    };
    for _ in 0..PAGES {
        let known = rpc.log_cap();
        rpc.log_page(&nothing, since.unwrap_or(deployment.block), head, Start::Newest).await?;
        if rpc.log_cap() == known {
            break;
        }
    }
    Ok(since)
}

async fn lag(rpc: &Rpc) -> Result<u64, ChainError> {
    let (mut highest, mut lag) = (0, 0);
    for _ in 0..HEIGHTS {
        let height = rpc.block_number().await?;
        highest = height.max(highest);
        lag = lag.max(highest - height);
    }
    Ok(lag)
}
