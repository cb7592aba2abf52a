//! Operating the node: stopping it, testing its alerts, and funding it on a development chain.

use axum::{Json, extract::State};
use sublet_api::types::{AlertSent, FaucetGift, MoveTokens, Stopping};
use sublet_chain::FAUCET_GAS_WEI;

use super::error::{ApiError, Reply};
use crate::{
    notify::{Alert, Channels},
    state::ApiState,
};

/// The listener finishes this response before it closes.
pub(super) async fn stop(State(state): State<ApiState>) -> Json<Stopping> {
    tracing::info!("stopping at the request of an API client");
    state.stop.cancel();
    Json(Stopping { pid: std::process::id() })
}

pub(super) async fn test_alert(State(state): State<ApiState>) -> Reply<AlertSent> {
    let missing = "the node has no [notify] section: add one to node.toml (see docs/operating/alerts.md) and restart it";
    let section = state.config.notify.as_ref().ok_or_else(|| ApiError::invalid(missing))?;
    let channels = Channels::open(section, &state.home).map_err(ApiError::bad_gateway)?;
    channels.tell_all(&Alert::test()).await.map_err(ApiError::bad_gateway)?;
    Ok(Json(AlertSent { channels: channels.names().into_iter().map(Into::into).collect() }))
}

pub(super) async fn faucet(
    State(state): State<ApiState>,
    Json(MoveTokens { amount }): Json<MoveTokens>,
) -> Reply<FaucetGift> {
    let (address, deployment) = (state.core.account.key(), state.core.chain.deployment());
    if deployment.unit().coins(amount.0) == 0 {
        return Err(ApiError::invalid("amount is too small: ask for at least the token's smallest unit"));
    }
    let url = &state.config.chain.rpc_url;
    let tx = sublet_chain::faucet(url, deployment, address, amount.0, FAUCET_GAS_WEI).await?;
    Ok(Json(FaucetGift { address, tx }))
}
