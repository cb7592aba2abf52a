//! `/v1/conditions`: what needs the node's owner.

use axum::{Json, extract::State};
use sublet_api::types::{Acknowledge, Condition};

use super::error::Reply;
use crate::{conditions, state::ApiState};

pub(super) async fn list(State(state): State<ApiState>) -> Reply<Vec<Condition>> {
    Ok(Json(conditions::of_node(&state)?))
}

pub(super) async fn acknowledge(
    State(state): State<ApiState>,
    Json(body): Json<Acknowledge>,
) -> Reply<Vec<Condition>> {
    let closed = state.core.store.incidents().acknowledge(body.subject.as_deref())?;
    Ok(Json(closed.into_iter().map(conditions::of_incident).collect()))
}
