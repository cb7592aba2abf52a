//! Usage records that both sides have signed.

use alloy_primitives::B256;
use axum::{
    Json,
    extract::{Path, State},
};
use sublet_api::types::AnchorInfo;
use sublet_market::usage::{UsageChain, UsageProof};
use sublet_trust::usage::{self, anchors};

use super::{error::Reply, leases::unknown};
use crate::state::ApiState;

pub(super) async fn records(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<UsageChain> {
    let records = usage::chain(&state.core.store, state.core.chain.domain(), id)?;
    records.map(Json).ok_or_else(|| unknown(id))
}

pub(super) async fn proof(
    State(state): State<ApiState>,
    Path((id, number)): Path<(B256, u64)>,
) -> Reply<UsageProof> {
    Ok(Json(anchors::prove(&state.core.store, state.core.chain.deployment(), id, number)?))
}

pub(super) async fn anchor(State(state): State<ApiState>) -> Reply<AnchorInfo> {
    let anchored = state.services.anchors.anchor_usage().await?;
    let records = anchored.as_ref().map_or(0, |anchor| anchor.count);
    let root = anchored.as_ref().map(|anchor| anchor.root);
    Ok(Json(AnchorInfo { records, root, tx: anchored.and_then(|anchor| anchor.tx) }))
}
