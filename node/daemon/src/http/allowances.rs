//! What a token with a budget may ask: a fixed list of routes, and only about its own bids and leases.

use std::sync::LazyLock;

use alloy_primitives::B256;
use axum::{
    Extension, Json,
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use sublet_api::{
    endpoints::{self as api, Description},
    programs::AllowanceInfo,
    types::Amount,
};
use sublet_core::ledger::Allowance;
use sublet_store::Purchase;

use super::error::{ApiError, Reply};
use crate::state::ApiState;

/// Present in the requests of such a token.
pub(super) type Capped = Option<Extension<Allowance>>;

/// Handlers that list or spend take [`Capped`]. Where a path has a third segment, it is a bid's or lease's id.
pub(super) static ALLOWED: LazyLock<[Description; 21]> = LazyLock::new(|| {
    [
        api::allowance().into(),
        api::status().into(),
        api::openapi().into(),
        api::offers().into(),
        api::prices().into(),
        api::quote().into(),
        api::bids().into(),
        api::post_bid().into(),
        api::bid().into(),
        api::cancel_bid().into(),
        api::leases().into(),
        api::lease().into(),
        api::top_up().into(),
        api::close_cost().into(),
        api::close().into(),
        api::console_log().into(),
        api::power().into(),
        api::connect_tcp().into(),
        api::exec().into(),
        api::read_file().into(),
        api::write_file().into(),
    ]
});

/// Another's lease looks like one that does not exist.
pub(super) async fn only_own(
    State(state): State<ApiState>,
    capped: Capped,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    if let Some((allowance, id)) = capped.zip(request.uri().path().split('/').nth(3)) {
        let found =
            id.parse::<B256>().map_or(Ok(None), |id| state.core.store.find::<Purchase>(id.as_slice()))?;
        if !found.is_some_and(|purchase| allowance.covers(&purchase.policy.labels)) {
            return Err(ApiError::not_found("this token has no such bid or lease: see GET /v1/bids"));
        }
    }
    Ok(next.run(request).await)
}

pub(super) async fn show(State(state): State<ApiState>, capped: Capped) -> Reply<AllowanceInfo> {
    let allowance = capped.ok_or_else(|| {
        ApiError::not_found(
            "this token has no budget: make one with `sublet token create --scope trade --budget AMOUNT`",
        )
    })?;
    let (spent, left) = state.core.ledger.spent_and_left(&allowance)?;
    let mut info = AllowanceInfo::default();
    (info.budget, info.spent, info.left) = (Amount(allowance.budget), Amount(spent), Amount(left));
    Ok(Json(info))
}
