//! Who the node is, and credentials: its own words about others, and others' about it.

use alloy_primitives::{Address, B256};
use axum::{
    Json,
    extract::{Path, State},
};
use sublet_api::{
    endpoints as api,
    types::{
        AddCredential, CredentialInfo, Identity, IssueCredential, NamedParty, PresentCredential, Presented,
        Revoked,
    },
};
use sublet_core::EngineError;
use sublet_identity::{Credential, Did, Reference, WebKeys, issuer_name};
use sublet_store::HeldCredential;
use sublet_trust::credentials::{NewCredential, error::CredentialError};

use super::{
    error::{ApiError, Reply},
    routes::Routes,
};
use crate::state::ApiState;

pub(super) fn routes() -> Routes<ApiState> {
    Routes::new()
        .serve(api::identity(), identity)
        .serve(api::credentials(), list)
        .serve(api::issue_credential(), issue)
        .serve(api::add_credential(), add)
        .serve(api::credential(), show)
        .serve(api::present_credential(), present)
        .serve(api::revoke_credential(), revoke)
}

async fn identity(State(state): State<ApiState>) -> Reply<Identity> {
    let core = &state.core;
    let (account, node) = (state.services.credentials.did_of(core.account.maker()), Did::Node(core.node));
    let named = |did: Did, also| NamedParty { did: did.to_string(), document: did.document(&[also]) };
    let key = state.home.node_identity().map_err(ApiError::internal)?;
    let vouchers = state.services.credentials.vouch_both_ways(&key).await?.to_vec();
    Ok(Json(Identity { account: named(account, node), node: named(node, account), vouchers }))
}

async fn list(State(state): State<ApiState>) -> Reply<Vec<CredentialInfo>> {
    let all = state.core.store.all::<HeldCredential>()?;
    let mut all: Vec<CredentialInfo> = all.into_iter().filter_map(info).collect();
    all.sort_by_key(|credential| std::cmp::Reverse(credential.valid_from));
    Ok(Json(all))
}

async fn issue(State(state): State<ApiState>, Json(body): Json<IssueCredential>) -> Reply<CredentialInfo> {
    let by_address =
        || body.subject.parse::<Address>().ok().map(|address| state.services.credentials.did_of(address));
    let subject = body.subject.parse::<Did>();
    let subject = subject.or_else(|error| by_address().ok_or(error));
    let subject = subject.map_err(ApiError::invalid)?;
    let IssueCredential { kind, claims, valid_for, private, .. } = body;
    let new = NewCredential { subject, kind, claims, valid_for, private };
    shown(state.services.credentials.issue_credential(new).await?)
}

async fn add(State(state): State<ApiState>, Json(body): Json<AddCredential>) -> Reply<CredentialInfo> {
    shown(state.services.credentials.add_credential(body.jwt).await?)
}

async fn show(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<CredentialInfo> {
    shown(state.services.credentials.credential(id)?)
}

async fn present(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Json(body): Json<PresentCredential>,
) -> Reply<Presented> {
    let PresentCredential { audience, nonce, disclose } = body;
    let jwt = state.services.credentials.present_credential(id, &audience, &nonce, &disclose).await?;
    Ok(Json(Presented { jwt }))
}

async fn revoke(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<Revoked> {
    Ok(Json(Revoked { id, tx: state.services.credentials.revoke_credential(id).await? }))
}

fn shown(held: HeldCredential) -> Reply<CredentialInfo> {
    let damaged = || EngineError::from(CredentialError::Damaged);
    Ok(Json(info(held).ok_or_else(damaged)?))
}

/// Nothing for what is no credential.
fn info(held: HeldCredential) -> Option<CredentialInfo> {
    let HeldCredential { id, jwt, revoked } = held;
    let credential = Credential::read_with(&jwt, &WebKeys::checked_before()).ok()?;
    Some(CredentialInfo {
        id,
        named: Reference::new(&credential.kind, id).to_string(),
        kind: credential.kind,
        issuer: issuer_name(&jwt, credential.issuer),
        subject: credential.subject.to_string(),
        claims: credential.claims,
        valid_from: credential.valid_from,
        valid_until: credential.valid_until,
        revoked,
        jwt,
    })
}
