//! Containers and Compose projects.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Extension, Json,
    extract::{Path, State},
};
use sublet_api::{
    deployments::Document,
    types::Scope,
    workloads::{self as api, WorkloadInfo, WorkloadRequest, WorkloadState},
};
use sublet_infra::Reading;
use sublet_store::{Workload, WorkloadDomain, WorkloadKind, WorkloadPhase};
use sublet_workloads::containers::NewWorkload;

use super::{
    access::Caller,
    deployments,
    error::{ApiError, Reply},
};
use crate::state::ApiState;

pub(super) async fn list(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
) -> Reply<Vec<WorkloadInfo>> {
    let all = state.workloads.all()?.into_iter().map(|workload| info(&state, workload, caller));
    Ok(Json(all.collect::<Result<_, _>>()?))
}

pub(super) async fn show(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
) -> Reply<WorkloadInfo> {
    info(&state, state.workloads.one(&name)?, caller).map(Json)
}

pub(super) async fn apply(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    Json(body): Json<WorkloadRequest>,
) -> Reply<WorkloadInfo> {
    let WorkloadRequest {
        document,
        kind,
        bundle,
        ports,
        seconds,
        http_ports,
        domains,
        via,
        replace_machine,
        ..
    } = body;
    let domains = domains.into_iter();
    let domains = domains
        .map(|it| WorkloadDomain { name: it.name, port: it.port, passthrough: it.passthrough })
        .collect();
    let document = Document { document, name: None, inputs: BTreeMap::new() };
    let Reading { template, extras, .. } = deployments::read(document).await?;
    let kind = match kind {
        api::WorkloadKind::Compose => WorkloadKind::Compose,
        api::WorkloadKind::AttachedContainer => WorkloadKind::AttachedContainer,
        _ => WorkloadKind::Container,
    };
    let new = NewWorkload {
        template,
        extras,
        kind,
        bundle,
        ports: (&ports).into(),
        seconds,
        http_ports,
        domains,
        via,
        replace_machine,
    };
    // Syncing a large bundle takes seconds.
    let workloads = Arc::clone(&state.workloads);
    let applied = tokio::task::spawn_blocking(move || workloads.apply(new)).await;
    info(&state, applied.map_err(ApiError::internal)??, caller).map(Json)
}

pub(super) async fn remove(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
) -> Reply<WorkloadInfo> {
    info(&state, state.workloads.remove(&name)?, caller).map(Json)
}

fn info(state: &ApiState, workload: Workload, caller: Caller) -> Result<WorkloadInfo, ApiError> {
    let Workload { name, kind, domains, via, observed, .. } = workload;
    let mut info = WorkloadInfo::default();
    (info.ends_at, info.name, info.via) = (state.workloads.ends_at(&name)?, name, via);
    for WorkloadDomain { name, port, passthrough } in domains {
        let mut domain = api::WorkloadDomain::default();
        (domain.name, domain.port, domain.passthrough) = (name, port, passthrough);
        info.domains.push(domain);
    }
    info.kind = match kind {
        WorkloadKind::Container => api::WorkloadKind::Container,
        WorkloadKind::AttachedContainer => api::WorkloadKind::AttachedContainer,
        WorkloadKind::Compose => api::WorkloadKind::Compose,
    };
    info.state = match observed.phase {
        WorkloadPhase::Renting => WorkloadState::Renting,
        WorkloadPhase::Booting => WorkloadState::Booting,
        WorkloadPhase::Starting => WorkloadState::Starting,
        WorkloadPhase::Running => WorkloadState::Running,
        WorkloadPhase::Failed => WorkloadState::Failed,
        WorkloadPhase::Ended => WorkloadState::Ended,
    };
    (info.lease, info.problem, info.exit_code) = (observed.lease, observed.problem, observed.exit_code);
    info.warning = observed.warning;
    info.addresses = observed.addresses.into_iter().map(|one| one.at).collect();
    // Builds and containers print secrets.
    if caller.scope != Scope::Read {
        info.log_lines = observed.log.last().map_or(0, |(number, _)| *number);
        info.log = observed.log.into_iter().map(|(_, line)| line).collect();
    }
    Ok(info)
}
