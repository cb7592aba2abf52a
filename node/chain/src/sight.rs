//! One look at one endpoint, for those who want to know whether it can be used and what it costs: no wallet is needed.

use std::time::Duration;

use super::{deployment::Deployment, error::ChainError, rpc::Head, rpc::Rpc};

/// What an endpoint shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointSight {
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
pub async fn look_at_endpoint(
    url: &str,
    deployment: &Deployment,
    timeout: Duration,
) -> Result<EndpointSight, ChainError> {
    let rpc = Rpc::new(url, timeout)?;
    let (actual, expected) = (rpc.chain_id().await?, deployment.chain_id);
    if actual != expected {
        return Err(ChainError::WrongChain { expected, actual, url: rpc.label().to_owned() });
    }
    let head = rpc.head().await?;
    let gas_price_wei = rpc.gas_price().await?;
    Ok(EndpointSight { label: rpc.label().to_owned(), head, gas_price_wei })
}
