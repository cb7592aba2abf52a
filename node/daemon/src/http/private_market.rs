//! `/v1/members`: who belongs to a private market.

use std::{ops::RangeInclusive, sync::Arc};

use axum::{
    Json,
    extract::{Path, State},
    http::StatusCode,
};
use sublet_api::{
    endpoints as api,
    private_market::{
        DEFAULT_VALID_FOR, MarketCode, MemberCredit, MemberInfo, MemberInvitation, Members, NewMember,
        OpenInvitation,
    },
    types::Amount,
};
use sublet_base::{home, reach::Reach, wall};
use sublet_embedded::{Credit, Embedded, Error, MemberError, ticket_key};
use sublet_p2p::reach_of;

use super::{
    error::{ApiError, Reply},
    routes::Routes,
};
use crate::state::ApiState;

const VALID_SECONDS: RangeInclusive<u64> = 60..=90 * 86_400;

pub(super) fn routes() -> Routes<ApiState> {
    Routes::new()
        .serve(api::members(), list)
        .serve(api::invite_member(), invite)
        .serve(api::remove_member(), remove)
        .serve(api::credit_member(), grant)
}

fn embedded(state: &ApiState) -> Result<&Arc<Embedded>, ApiError> {
    let none = "this node is not in a private market: `sublet market create` founds one in a new home";
    state.embedded.as_ref().ok_or_else(|| ApiError::not_found(none))
}

fn refusal(error: Error) -> ApiError {
    match error {
        Error::Member(MemberError::BadName(_)) => ApiError::invalid(error),
        Error::Member(MemberError::Unknown(_)) => ApiError::not_found(error),
        Error::Member(_) | Error::NotHost | Error::Refused(_) => {
            ApiError::new(StatusCode::CONFLICT, "refused", error)
        }
        Error::NoBlock(_) | Error::Stopping => ApiError::bad_gateway(error),
        error => ApiError::internal(error),
    }
}

fn credit_of(asked: MemberCredit) -> Credit {
    Credit::new(asked.amount.0, asked.monthly)
}

fn open_invitation(name: &str, credit: Credit, expires_at: u64) -> OpenInvitation {
    let mut open = OpenInvitation::default();
    name.clone_into(&mut open.name);
    open.credit = MemberCredit::new(Amount(credit.amount), credit.is_monthly);
    open.expires_at = expires_at;
    open
}

async fn list(State(state): State<ApiState>) -> Reply<Members> {
    let market = embedded(&state)?;
    let (usage, supply) = market.usage().await.map_err(refusal)?;
    let network = state.core.p2p.status().await.map_err(ApiError::bad_gateway)?;
    let roster = market.roster();
    let mut all = Members::default();
    all.market.clone_from(&market.charter().name);
    all.founder = market.charter().founder;
    all.supply = Amount(supply);
    for member in &roster.members {
        let used = usage.get(&member.account).copied().unwrap_or_default();
        let is_current = member.removed_at.is_none();
        let mut info = MemberInfo::default();
        info.name.clone_from(&member.name);
        info.account = member.account;
        info.node = member.node;
        info.is_host = is_current && roster.host == Some(member.node);
        info.is_own = member.node == network.node;
        info.is_connected =
            is_current && (info.is_own || network.peers.iter().any(|peer| peer.node == Some(member.node)));
        info.joined_at = member.joined_at;
        info.removed_at = member.removed_at;
        info.monthly = Amount(if is_current { member.monthly } else { 0 });
        info.granted = Amount(member.granted);
        info.spent = Amount(used.spent);
        info.used_seconds = used.used_seconds;
        info.earned = Amount(used.earned);
        info.provided_seconds = used.provided_seconds;
        info.open_leases = used.open_leases;
        all.members.push(info);
    }
    let open = roster.open(wall::unix_seconds());
    all.invitations = open.map(|it| open_invitation(&it.name, it.credit, it.expires_at)).collect();
    Ok(Json(all))
}

async fn invite(State(state): State<ApiState>, Json(new): Json<NewMember>) -> Reply<MemberInvitation> {
    let founder = embedded(&state)?.founder().map_err(refusal)?;
    let valid_for = new.valid_for.unwrap_or(DEFAULT_VALID_FOR);
    if !VALID_SECONDS.contains(&valid_for) {
        let text = format!("a code cannot be valid for {valid_for} s: give it a minute to 90 days");
        return Err(ApiError::invalid(text));
    }
    let mut addresses = state.core.p2p.destination().await.map_err(ApiError::bad_gateway)?.addresses;
    addresses.retain(|it| new.this_host || matches!(reach_of(it), Reach::Everywhere | Reach::Network));
    if addresses.is_empty() {
        let text = "no other computer can reach this node: set p2p.listen or p2p.announce in node.toml to an address that \
                    members reach, or add --this-host to invite a node on this computer";
        return Err(ApiError::new(StatusCode::CONFLICT, "refused", text));
    }
    let random = home::random().map_err(ApiError::internal)?;
    let secret = std::array::from_fn(|at| random[at]);
    let code =
        MarketCode::new(state.core.p2p.node(), secret, addresses.iter().map(|it| it.to_vec()).collect());
    let (credit, expires_at) = (credit_of(new.credit), wall::unix_seconds().saturating_add(valid_for));
    let ticket = ticket_key(code.secret.as_slice()).map_err(refusal)?;
    founder.invite(&new.name, ticket, credit, expires_at).await.map_err(refusal)?;
    let mut made = MemberInvitation::default();
    made.code = code.encode();
    made.is_local = addresses.iter().all(|it| reach_of(it) != Reach::Everywhere);
    made.addresses = addresses.iter().map(ToString::to_string).collect();
    made.invitation = open_invitation(&new.name, credit, expires_at);
    Ok(Json(made))
}

async fn remove(State(state): State<ApiState>, Path(name): Path<String>) -> Reply<Members> {
    embedded(&state)?.founder().map_err(refusal)?.remove(&name).await.map_err(refusal)?;
    list(State(state)).await
}

async fn grant(
    State(state): State<ApiState>,
    Path(name): Path<String>,
    Json(credit): Json<MemberCredit>,
) -> Reply<Members> {
    embedded(&state)?.founder().map_err(refusal)?.grant(&name, credit_of(credit)).await.map_err(refusal)?;
    list(State(state)).await
}
