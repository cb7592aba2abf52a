//! Reports and key holders of confidential machines.

use alloy_primitives::{Address, B256};
use axum::{
    Json,
    extract::{Path, State},
};
use sublet_api::{
    confidential::{ApplicationKeys, AttestationInfo, LaunchDraft, NewKeyHolders, NewLaunchDraft},
    endpoints as api,
};
use sublet_attestation::{Tcb, Verified};
use sublet_infra::confidential::KeyHolders;

use super::{error::Reply, routes::Routes};
use crate::{applications, state::ApiState};

pub(super) fn routes() -> Routes<ApiState> {
    Routes::new()
        .serve(api::attestation(), attest)
        .serve(api::replace_key_holders(), replace)
        .serve(api::draft_launch(), draft)
        .serve(api::application_keys(), keys)
}

/// How a variant is written in JSON.
fn name(variant: &impl serde::Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or_default().to_owned()
}

async fn attest(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<AttestationInfo> {
    let (attestation, holders) =
        Box::pin(state.services.confidential.tenant.attest(&state.buyer, id)).await?;
    let Verified { tee, emulated, product, tcb, measurement, vcpus } = attestation.report;
    let Tcb { fmc, bootloader, tee: system, snp, microcode } = tcb;
    let tcb =
        [("fmc", fmc), ("bootloader", bootloader), ("tee", system), ("snp", snp), ("microcode", microcode)];
    Ok(Json(AttestationInfo {
        lease: id,
        verified_at: attestation.at,
        tee: name(&tee),
        emulated,
        product: name(&product),
        tcb: tcb.into_iter().map(|(component, level)| (component.to_owned(), level)).collect(),
        measurement: measurement.to_string(),
        vcpus,
        host_key: attestation.host_key,
        key_threshold: holders.needed(),
        key_holders: holders.peers,
    }))
}

async fn replace(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Json(NewKeyHolders { peers, threshold }): Json<NewKeyHolders>,
) -> Reply<AttestationInfo> {
    let tenant = &state.services.confidential.tenant;
    Box::pin(tenant.replace_holders(&state.buyer, id, KeyHolders { peers, threshold })).await?;
    attest(State(state), Path(id)).await
}

async fn draft(State(state): State<ApiState>, Json(body): Json<NewLaunchDraft>) -> Reply<LaunchDraft> {
    let holders = KeyHolders { peers: body.key_holders.peers, threshold: body.key_holders.threshold };
    let launch =
        Box::pin(state.services.confidential.tenant.draft_for_workers(&body.image, &holders)).await?;
    Ok(Json(LaunchDraft { document: String::from_utf8_lossy(&launch.to_bytes()).into_owned() }))
}

async fn keys(State(state): State<ApiState>, Path(address): Path<Address>) -> Reply<ApplicationKeys> {
    let chain = &state.core.chain;
    Ok(Json(applications::keys(chain, &chain.infra().application(address).await?).await?))
}
