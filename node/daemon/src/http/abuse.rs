//! Finds the lease behind a complaint, and blocks accounts.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use alloy_primitives::Address;
use axum::{
    Json,
    extract::{Path, Query, State},
};
use sublet_api::abuse::{BlockInfo, BlockRequest, WhoAnswer, WhoMatch, WhoQuery};
use sublet_base::wall;
use sublet_core::EngineError;
use sublet_provider::{
    blocks,
    history::{Complaint, Findings, Sighting},
};
use sublet_store::{BlockedAccount, Promise, Store};

use super::error::{ApiError, Reply};
use crate::{state::ApiState, text::time};

/// Records of one tenant in an answer. A scan of one address has thousands.
const MAX_OF_TENANT: usize = 20;
/// A block holds without the chain, so its answer waits no longer for that.
const CHAIN_LIMIT: Duration = Duration::from_secs(5);

pub(super) async fn who(State(state): State<ApiState>, Query(query): Query<WhoQuery>) -> Reply<WhoAnswer> {
    let history = &state.require_provider()?.history;
    let complaint =
        Complaint::parse(&query.endpoint, query.at.as_deref(), query.within, wall::unix_seconds());
    let complaint = complaint.map_err(ApiError::invalid)?;
    let findings = Box::pin(history.find(&complaint)).await.map_err(ApiError::internal)?;
    let exact: BTreeSet<_> =
        findings.sightings.iter().filter(|it| it.is_exact).map(|it| (it.lease, it.buyer)).collect();
    let mut answer = WhoAnswer::default();
    answer.from = complaint.from;
    answer.until = complaint.until;
    answer.verdict = verdict(exact.len(), &findings).to_owned();
    answer.notes = notes(&complaint, &findings, exact.len());
    let mut counts = BTreeMap::<_, usize>::new();
    for sighting in &findings.sightings {
        let count = counts.entry((sighting.lease, sighting.buyer)).or_default();
        *count += 1;
        if *count <= MAX_OF_TENANT {
            answer.matches.push(matched(&state.core.store, sighting)?);
        }
    }
    for machine in findings.machines.iter().filter(|_| exact.is_empty()) {
        answer.machines.push(matched(&state.core.store, machine)?);
    }
    Ok(Json(answer))
}

fn verdict(exact: usize, findings: &Findings) -> &'static str {
    match exact {
        0 if findings.sightings.is_empty() => "none",
        0 => "possible",
        1 => "one",
        _ => "several",
    }
}

/// What the history cannot tell, given how many tenants match exactly.
fn notes(complaint: &Complaint, findings: &Findings, exact: usize) -> Vec<String> {
    let host = &complaint.host;
    let mut notes = Vec::new();
    if exact > 1 {
        notes.push("narrow the time, or add the port, to tell these tenants apart".to_owned());
    }
    if complaint.from < findings.kept_since {
        notes.push(format!(
            "nothing is kept from before {}: see provider.history.keep_for",
            time(findings.kept_since)
        ));
    }
    if exact > 0 {
        return notes;
    }
    if complaint.port.is_some() && findings.sightings.iter().any(|it| it.kind.ends_with("_port")) {
        notes.push(format!("the port matches: its tenant is meant if {host} leads to this host"));
    }
    if findings.machines.is_empty() {
        notes.push("no machine is on record for that time".to_owned());
    } else if !findings.has_flow_log {
        notes.push(
            "this backend does not record what machines contact: see the flow logs of its network".to_owned(),
        );
    } else if complaint.address().is_some() {
        notes.push(format!(
            "if {host} is this host's own address, ask for the address that was contacted: machines share it, and their \
             source ports are not recorded"
        ));
    } else {
        notes.push(format!("if a machine contacted {host}, ask for its address: names are not resolved"));
    }
    notes
}

fn matched(store: &Store, sighting: &Sighting) -> Result<WhoMatch, EngineError> {
    let promise = sighting.lease.map(|lease| store.get::<Promise>(lease.as_slice())).transpose()?.flatten();
    let mut found = WhoMatch::default();
    found.lease = sighting.lease;
    found.buyer = sighting.buyer;
    found.kind = sighting.kind.to_owned();
    found.what.clone_from(&sighting.what);
    found.first = sighting.first;
    found.last = sighting.last;
    found.exact = sighting.is_exact;
    found.running = promise.is_some_and(|promise| promise.holds_capacity());
    found.blocked = sighting.buyer.map_or(Ok(false), |buyer| blocks::is_blocked(store, buyer))?;
    Ok(found)
}

pub(super) async fn list(State(state): State<ApiState>) -> Reply<Vec<BlockInfo>> {
    state.require_provider()?;
    let open = state.core.store.all::<Promise>()?;
    let mut all = state.core.store.all::<BlockedAccount>()?;
    all.sort_by_key(|it| Reverse(it.since));
    Ok(Json(all.into_iter().map(|blocked| info(blocked, &open)).collect()))
}

pub(super) async fn block(
    State(state): State<ApiState>,
    Json(request): Json<BlockRequest>,
) -> Reply<BlockInfo> {
    let history = &state.require_provider()?.history;
    let account = match (request.account, request.lease) {
        (Some(account), None) => account,
        (None, Some(lease)) => history.buyer_of(lease)?.ok_or_else(|| {
            ApiError::not_found(format!("this node has not sold the lease {lease}: name the account instead"))
        })?,
        _ => return Err(ApiError::invalid("a block needs either `account` or `lease`")),
    };
    let blocked = blocks::block(&state.core, account, request.reason, request.lease)?;
    let mut answer = info(blocked, &state.core.store.all::<Promise>()?);
    if let Some(routes) = &state.services.routes {
        routes.apply_blocks()?;
    }
    let voucher =
        tokio::time::timeout(CHAIN_LIMIT, Box::pin(state.core.chain.payments().voucher(account))).await;
    answer.sponsor = voucher.ok().and_then(Result::ok).flatten().map(|voucher| voucher.sponsor);
    Ok(Json(answer))
}

pub(super) async fn unblock(State(state): State<ApiState>, Path(account): Path<Address>) -> Reply<BlockInfo> {
    state.require_provider()?;
    let lifted = blocks::unblock(&state.core.store, account)?;
    let lifted = lifted.ok_or_else(|| {
        ApiError::not_found(format!("{account} is not blocked: see `sublet provider blocks`"))
    })?;
    Ok(Json(info(lifted, &state.core.store.all::<Promise>()?)))
}

fn info(blocked: BlockedAccount, open: &[Promise]) -> BlockInfo {
    let running = open.iter().filter(|one| one.holds_capacity() && one.bid.order.buyer == blocked.account);
    let mut info = BlockInfo::default();
    info.running = running.map(|one| one.id).collect();
    info.account = blocked.account;
    info.since = blocked.since;
    info.reason = blocked.reason;
    info.lease = blocked.lease;
    info
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_without_a_match_says_what_cannot_be_known() {
        let machine = Sighting {
            lease: None,
            buyer: None,
            kind: "machine",
            what: String::new(),
            first: 0,
            last: None,
            is_exact: false,
        };
        let said = |endpoint: &str, has_flow_log: bool, kept_since: u64| {
            let findings =
                Findings { sightings: Vec::new(), machines: vec![machine.clone()], has_flow_log, kept_since };
            notes(&Complaint::parse(endpoint, None, None, 1_000).unwrap(), &findings, 0).join("\n")
        };
        assert!(said("203.0.113.7:51000", true, 0).contains("source ports are not recorded"));
        assert!(said("203.0.113.7:51000", false, 0).contains("does not record what machines contact"));
        assert!(said("victim.test", true, 0).contains("names are not resolved"));
        assert!(said("victim.test", true, 900).contains("nothing is kept from before 1970-01-01T00:15:00Z"));
    }
}
