//! Applications on chain: what there is, and votes.

use alloy_primitives::Address;
use axum::{
    Json,
    extract::{Path, State},
};
use sublet_api::{
    infra::{ApplicationInfo, ApplicationStatus, CastVote},
    spread::{Spread, SpreadRequest},
    types::Transaction,
};
use sublet_chain::{Application, Proposal};
use sublet_trust::credentials::HostCredentials;

use super::{
    error::{ApiError, Reply},
    wallet::transactions,
};
use crate::{applications, state::ApiState};

pub(super) async fn list(State(state): State<ApiState>) -> Reply<Vec<ApplicationInfo>> {
    let chain = &state.core.chain;
    // A network without these contracts has no applications.
    if !chain.deployment().companions.contains_key("treasury") {
        return Ok(Json(Vec::new()));
    }
    Ok(Json(applications::all(chain).await?))
}

pub(super) async fn show(
    State(state): State<ApiState>,
    Path(address): Path<Address>,
) -> Reply<ApplicationStatus> {
    let application = state.core.chain.infra().application(address).await?;
    Ok(Json(applications::status(&state.core.chain, &application).await?))
}

pub(super) async fn spread(
    State(state): State<ApiState>,
    Path(address): Path<Address>,
    Json(body): Json<SpreadRequest>,
) -> Reply<Spread> {
    let issuers: Result<Vec<sublet_identity::Did>, _> =
        body.issuers.iter().map(|text| text.parse()).collect();
    let issuers = issuers.map_err(|error| ApiError::invalid(format!("an issuer is no DID: {error}")))?;
    let application = state.core.chain.infra().application(address).await?;
    let credentials = HostCredentials(state.services.credentials.clone());
    Ok(Json(Box::pin(applications::spread(&credentials, &application, &issuers)).await?))
}

pub(super) async fn vote(
    State(state): State<ApiState>,
    Path(address): Path<Address>,
    Json(body): Json<CastVote>,
) -> Reply<Vec<Transaction>> {
    let (application, proposal) = proposal(&state, address, &body.proposal).await?;
    let order = applications::vote(&application, &proposal, body.choice);
    Ok(Json(transactions(&state.core.chain.infra().carry_out(&order).await?)))
}

pub(super) async fn execute(
    State(state): State<ApiState>,
    Path((address, id)): Path<(Address, String)>,
) -> Reply<Vec<Transaction>> {
    let (application, proposal) = proposal(&state, address, &id).await?;
    let now = applications::state_of(&application, proposal.id).await?;
    let (order, _) = applications::carry_out(&application, proposal, now).ok_or_else(|| {
        ApiError::invalid(format!("the proposal is {now}: only one that has won can be carried out"))
    })?;
    Ok(Json(transactions(&state.core.chain.infra().carry_out(&order).await?)))
}

async fn proposal(state: &ApiState, address: Address, id: &str) -> Result<(Application, Proposal), ApiError> {
    let application = state.core.chain.infra().application(address).await?;
    let found = application.proposals().await?.into_iter().find(|one| applications::shown_id(one.id) == id);
    let proposal = found
        .ok_or_else(|| ApiError::not_found(format!("there is no proposal {id}: see its application")))?;
    Ok((application, proposal))
}
