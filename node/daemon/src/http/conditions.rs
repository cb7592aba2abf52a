//! `/v1/conditions`: what needs the node's owner.

use axum::{Json, extract::State};
use sublet_api::types::{Acknowledge, Condition};

use super::error::ApiError;
use crate::{conditions, state::ApiState};

pub(super) async fn list(State(state): State<ApiState>) -> Result<Json<Vec<Condition>>, ApiError> {
    Ok(Json(conditions::of_node(&state)?))
}

pub(super) async fn acknowledge(
    State(state): State<ApiState>,
    Json(body): Json<Acknowledge>,
) -> Result<Json<Vec<Condition>>, ApiError> {
    let closed = state.core.store.acknowledge(body.subject.as_deref())?;
    Ok(Json(closed.into_iter().map(conditions::of_incident).collect()))
}
