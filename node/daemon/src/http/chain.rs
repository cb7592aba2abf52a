//! The market and the chain, for clients that have neither a deployment file nor an RPC endpoint.

use std::time::Duration;

use axum::{
    Extension, Json,
    extract::{DefaultBodyLimit, State},
};
use serde_json::Value;
use sublet_api::{
    endpoints as api,
    market::{ChainQuery, MarketInfo},
    types::{Amount, Scope},
};
use tokio::{sync::Semaphore, time::timeout};

use super::{
    access::Caller,
    error::{ApiError, Reply},
    routes::Routes,
};
use crate::state::ApiState;

/// A query may carry a contract's creation code, twice and in hexadecimal.
const MAX_QUERY_BYTES: usize = 512 * 1_024;
/// The price of gas serves only warnings, so the chain gets little time for it.
const PRICE_WITHIN: Duration = Duration::from_secs(3);

/// Queries at a time. They share the endpoint's rate with the node's own requests.
static QUERIES: Semaphore = Semaphore::const_new(4);

pub(super) fn routes() -> Routes<ApiState> {
    Routes::new()
        .serve(api::market_info(), market)
        .serve(api::query_chain(), query)
        .layer(DefaultBodyLimit::max(MAX_QUERY_BYTES))
}

async fn market(State(state): State<ApiState>, Extension(caller): Extension<Caller>) -> Reply<MarketInfo> {
    let chain = &state.core.chain;
    let mut info = MarketInfo::default();
    info.deployment = serde_json::to_value(chain.deployment())
        .and_then(serde_json::from_value)
        .map_err(ApiError::internal)?;
    // With the file of a private market come its RPC endpoints.
    if caller.scope == Scope::Wallet {
        info.network_file = tokio::fs::read_to_string(state.home.path().join("network.json")).await.ok();
    }
    info.account = state.core.account.maker();
    info.key = state.core.account.key();
    info.hosts_workers = state.config.orchestrator.is_some();
    info.private_market = state.embedded.as_ref().map(|market| market.charter().name.clone());
    let gas = timeout(PRICE_WITHIN, Box::pin(sublet_chain::trade_gas_wei(chain))).await;
    info.trade_gas_wei = gas.ok().and_then(Result::ok).map(Amount);
    Ok(Json(info))
}

async fn query(State(state): State<ApiState>, Json(body): Json<ChainQuery>) -> Reply<Value> {
    let _turn = QUERIES.acquire().await.map_err(ApiError::internal)?;
    Ok(Json(Box::pin(sublet_chain::query(&state.core.chain, &body.method, body.params)).await?))
}
