//! Orders to a provider's node about a machine.

use alloy_primitives::B256;
use sublet_core::{Core, EngineError, error::AccessError};
use sublet_market::{DeclineCode, TradeRequest, TradeResponse};
use sublet_p2p::RequestError;

/// Why a provider's node has not taken an order, in its own words or those of the transport.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OrderError {
    /// It may do so later.
    #[error("{0}")]
    NotNow(String),
    /// It will not.
    #[error("{0}")]
    Refused(String),
}

impl From<OrderError> for EngineError {
    fn from(error: OrderError) -> Self {
        match error {
            OrderError::NotNow(why) => AccessError::ProviderBusy { why }.into(),
            OrderError::Refused(why) => AccessError::ProviderRefuses { why }.into(),
        }
    }
}

pub(crate) async fn send_order(
    core: &Core,
    node: B256,
    order: TradeRequest,
) -> Result<TradeResponse, OrderError> {
    accepted(core.p2p.request(node, Vec::new(), order).await)
}

/// The response to an order, if it was taken.
pub(crate) fn accepted(answer: Result<TradeResponse, RequestError>) -> Result<TradeResponse, OrderError> {
    match answer.map_err(|error| OrderError::NotNow(error.to_string()))? {
        TradeResponse::Declined(no) if no.code == DeclineCode::Busy => Err(OrderError::NotNow(no.detail)),
        TradeResponse::Declined(no) => Err(OrderError::Refused(no.detail)),
        response => Ok(response),
    }
}
