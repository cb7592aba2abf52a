//! Public HTTP addresses of machines.

use alloy_primitives::{B256, hex};
use axum::{
    Json,
    extract::{Path, State},
};
use sublet_api::addresses::{AddressInfo, AddressRequest, DnsRecord};
use sublet_market::route::{self, Route};
use sublet_store::{PublicAddress, Purchase};

use super::error::Reply;
use crate::state::ApiState;

pub(super) async fn list(State(state): State<ApiState>) -> Reply<Vec<AddressInfo>> {
    Ok(Json(state.services.addresses.all()?.into_iter().map(|address| info(&state, address)).collect()))
}

pub(super) async fn add(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Json(body): Json<AddressRequest>,
) -> Reply<AddressInfo> {
    let name =
        state.core.store.get::<Purchase>(id.as_slice())?.and_then(|purchase| purchase.manifest.hostname);
    let name = name.unwrap_or_else(|| format!("machine-{}", hex::encode(&id[..4])));
    // An unnamed machine keeps the label that it got in an earlier lease.
    let known = state.services.addresses.all()?.into_iter().map(|address| address.route);
    let known =
        known.filter(|route| (route.lease, route.port) == (id, body.port)).map(|route| route.label).next();
    let mut route = Route::default();
    route.label = known.unwrap_or_else(|| route::label(&name, body.port));
    (route.lease, route.port, route.domain, route.passthrough) =
        (id, body.port, body.domain, body.passthrough);
    Ok(Json(info(&state, state.services.addresses.set(route, body.via, None).await?)))
}

pub(super) async fn remove(
    State(state): State<ApiState>,
    Path(name): Path<String>,
) -> Reply<Vec<AddressInfo>> {
    state.services.addresses.remove(&name).await?;
    list(State(state)).await
}

pub(super) fn info(state: &ApiState, address: PublicAddress) -> AddressInfo {
    let mut info = AddressInfo::default();
    (info.urls, info.problem) = (address.urls(), address.problem().map(str::to_owned));
    let PublicAddress { route, served, workload, ending, .. } = address;
    if let Some(domain) = &route.domain {
        info.records
            .extend(served.iter().map(|(_, status)| record("CNAME", (domain.clone(), status.host.clone()))));
        info.records.push(record("TXT", route::ownership_record(state.core.node, domain)));
    }
    (info.ingress, info.workload, info.ending) = (served.map(|(node, _)| node), workload, ending);
    (info.name, info.lease, info.port) = (route.label, route.lease, route.port);
    (info.domain, info.passthrough) = (route.domain, route.passthrough);
    info
}

fn record(kind: &str, (name, value): (String, String)) -> DnsRecord {
    let mut record = DnsRecord::default();
    (record.name, record.kind, record.value) = (name, kind.to_owned(), value);
    record
}
