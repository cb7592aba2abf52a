//! A host that is to be empty.

use axum::{Json, extract::State};
use sublet_api::{
    extras::FullDrain,
    types::{Drain, RemainingMachine},
};

use super::error::ApiError;
use crate::state::ApiState;

pub(super) async fn show(State(state): State<ApiState>) -> Result<Json<FullDrain>, ApiError> {
    let provider = state.require_provider()?;
    let remaining = provider.remaining()?;
    let waits =
        remaining.iter().filter(|one| one.waits_until > 0).map(|one| (one.lease, one.waits_until)).collect();
    let machines = remaining.into_iter().map(|machine| RemainingMachine {
        lease: machine.lease,
        paid_until: machine.paid_until,
        leaves: machine.leaves,
        state: machine.state,
    });
    let drain = Drain { draining: provider.is_draining()?, machines: machines.collect() };
    Ok(Json(FullDrain::new(drain, |extras| extras.waits_until = waits)))
}

pub(super) async fn begin(State(state): State<ApiState>) -> Result<Json<FullDrain>, ApiError> {
    state.require_provider()?.announce_maintenance(true)?;
    state.require_provider()?.set_draining(true)?;
    show(State(state)).await
}

pub(super) async fn end(State(state): State<ApiState>) -> Result<Json<FullDrain>, ApiError> {
    state.require_provider()?.set_draining(false)?;
    state.require_provider()?.announce_maintenance(false)?;
    show(State(state)).await
}
