//! Starts containers, Compose projects and jobs from requests that name nothing of this host.

use std::{collections::BTreeMap, path::PathBuf};

use axum::{Extension, Json, extract::State, http::StatusCode};
use sublet_api::{
    deployments::Document,
    jobs::{JobInfo, JobRequest, TaskRequest},
    launch::{JobLaunch, LaunchInfo, WorkloadLaunch},
    tasks::{self, TaskRange},
    types::Amount,
    workloads::{WorkloadKind, WorkloadRequest},
};
use sublet_base::{home::Home, ssh::shell_words};
use sublet_core::error::NetError;
use sublet_infra::{
    Budget, Reading, Restart,
    container::{
        self, COMPOSE_FILE, Container, Contents, Demands, Project, Rollout, START_FILE, Start, Workload,
    },
    model::MAX_NAME_BYTES,
};
use sublet_market::route::check_domain;
use sublet_store::Deployment;
use sublet_workloads::containers::upload::Upload;

use super::{access::Caller, allowances::Capped, deployments, error::ApiError, jobs, workloads};
use crate::state::ApiState;

/// The names and texts of a bundle's files.
type Files = Vec<(&'static str, String)>;

pub(super) async fn workload(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    capped: Capped,
    Json(body): Json<WorkloadLaunch>,
) -> Result<Json<LaunchInfo>, ApiError> {
    container::check_name(&body.name).map_err(ApiError::invalid)?;
    // A launch never updates a Compose project.
    if state.core.store.get::<Deployment>(body.name.as_bytes())?.is_some() {
        let why = format!("the name {} is in use: choose another, or end that one first", body.name);
        return Err(ApiError::new(StatusCode::CONFLICT, "invalid", &why));
    }
    let is_dry_run = body.dry_run;
    let reserve = state.workloads.reserve(&body.machine.traits, body.machine.max_rate);
    // Reading a large Compose file takes a while.
    let drafted = tokio::task::spawn_blocking(move || draft(&body)).await;
    let (mut request, mut info, files) = drafted.map_err(|error| ApiError::internal(&error))??;
    info.reserve = Amount(reserve);
    if is_dry_run {
        let document = Document { document: request.document, name: None, inputs: BTreeMap::new() };
        let Reading { template, mut extras, .. } = deployments::read(document).await?;
        deployments::confine(&state, &capped, &template, &mut extras)?;
        return Ok(Json(info));
    }
    let upload = Upload::write(&state.home, &files)?;
    request.bundle = upload.name().to_owned();
    let Json(started) = workloads::apply(State(state), Extension(caller), capped, Json(request)).await?;
    info.workload = Some(started);
    Ok(Json(info))
}

/// The request that the command line would send, but for its bundle, and that bundle's files.
fn draft(body: &WorkloadLaunch) -> Result<(WorkloadRequest, LaunchInfo, Files), ApiError> {
    if let Some(name) = body.private_network.as_deref().filter(|name| container::check_name(name).is_err()) {
        return Err(ApiError::invalid(NetError::InvalidName { name: name.to_owned(), max: MAX_NAME_BYTES }));
    }
    let (kind, mut contents, files) = contents(body)?;
    for domain in &body.domains {
        check_domain(&domain.name).map_err(ApiError::invalid)?;
        if !contents.ports.open.tcp.contains(&domain.port) {
            return Err(ApiError::invalid(format!(
                "{} is for port {}, which is not published: publish it",
                domain.name, domain.port
            )));
        }
        contents.ports.http.insert(domain.port);
    }
    let workload = deployment(body, &contents);
    let mut request = WorkloadRequest::new(kind, &workload, &contents.ports, body.domains.clone(), body.via);
    request.seconds = body.seconds;
    request.description = Vec::from_iter(contents.images.iter().map(String::as_str)).join(", ");
    let mut info = LaunchInfo::default();
    info.document.clone_from(&request.document);
    info.ports = request.ports.clone();
    info.http_ports = contents.ports.http.into_iter().collect();
    info.images = contents.images.into_iter().collect();
    info.volumes = contents.volumes.into_keys().collect();
    Ok((request, info, files))
}

fn contents(body: &WorkloadLaunch) -> Result<(WorkloadKind, Contents, Files), ApiError> {
    match (&body.container, &body.compose) {
        (Some(given), None) => {
            let wanted = Container {
                image: &given.image,
                command: &given.command,
                variables: &body.variables,
                ports: &given.ports,
                volumes: &given.volumes,
                restart: given.restart.as_deref(),
                has_gpus: body.machine.unit.gpus > 0,
            };
            let (arguments, contents) = wanted.arguments().map_err(ApiError::invalid)?;
            let start =
                Start::Container { name: &body.name, arguments: &shell_words(&arguments), is_detached: true };
            let Contents { ports, volumes, .. } = &contents;
            let mut demands = Demands::default();
            demands.private_network.clone_from(&body.private_network);
            let mut files = vec![(START_FILE, start.script(&demands, ports, volumes))];
            let mut rollout = Rollout::default();
            // The tag may have moved since the release before.
            rollout.pulls = true;
            files.extend(rollout.of_container(&body.name, &arguments, &demands, ports, volumes));
            Ok((WorkloadKind::Container, contents, files))
        }
        (None, Some(text)) => {
            let Project { mut model, contents } =
                Project::read(text, &body.name, &body.variables).map_err(ApiError::invalid)?;
            let mut demands = demands(&model, body)?;
            demands.private_network.clone_from(&body.private_network);
            let script = Start::Compose { options: "" }.script(&demands, &contents.ports, &contents.volumes);
            let plan =
                Rollout::default().of_project(&mut model, &demands, &contents.ports, &contents.volumes);
            let files = [vec![(START_FILE, script), (COMPOSE_FILE, model.to_string())], plan].concat();
            Ok((WorkloadKind::Compose, contents, files))
        }
        _ => Err(ApiError::invalid("give either container or compose")),
    }
}

/// Refuses a project that the requested machine cannot run.
fn demands(model: &serde_json::Value, body: &WorkloadLaunch) -> Result<Demands, ApiError> {
    let demands =
        Demands::of(model, container::platform(body.machine.traits.iter())).map_err(ApiError::invalid)?;
    let Demands { vcpus, gpus, .. } = demands;
    if let Some(absent) = demands.absent.first() {
        return Err(ApiError::invalid(absent));
    }
    if vcpus > body.machine.unit.vcpus || gpus > body.machine.unit.gpus {
        return Err(ApiError::invalid(format!(
            "the services need {vcpus} vCPUs and {gpus} GPUs: choose a machine that has them"
        )));
    }
    Ok(demands)
}

fn deployment(body: &WorkloadLaunch, contents: &Contents) -> Workload {
    let wanted = &body.machine;
    let machine =
        container::machine(wanted.unit, wanted.image.as_deref(), wanted.traits.clone(), &contents.ports.open);
    let mut workload = Workload::new(&body.name, machine, Restart::OnFailure);
    let what = if body.compose.is_some() { "Compose project" } else { "container" };
    workload.description = format!("the {what} {}", body.name);
    workload.budget = Budget { total: body.budget.map(|it| it.0), per_day: body.daily_budget.map(|it| it.0) };
    workload.group.max_rate = wanted.max_rate;
    workload.group.lease_seconds = body.seconds.unwrap_or(workload.group.lease_seconds);
    workload.providers.interruptible = wanted.interruptible;
    workload.providers.min_speed = wanted.min_speed.unwrap_or(0);
    workload.volumes.clone_from(&contents.volumes);
    workload.private_network.clone_from(&body.private_network);
    workload
}

pub(super) async fn job(
    State(state): State<ApiState>,
    asker: jobs::Asker,
    Json(body): Json<JobLaunch>,
) -> Result<Json<JobInfo>, ApiError> {
    let JobLaunch { name, command, range, lines, budget, machine, options, .. } = body;
    if options.bundle.is_some() || !options.shared.is_empty() {
        return Err(ApiError::invalid(
            "this request takes no bundle: share files with `sublet job run --share`",
        ));
    }
    let all = tasks_of(range.as_deref(), lines.as_deref())?;
    let folder = results_folder(&state.home, &name)?;
    // A context's client could not reach that folder, so the node keeps the results for it.
    let out = if asker.1.is_some() { String::new() } else { folder.display().to_string() };
    let mut request = JobRequest::new(name, command, all, out, budget, machine);
    request.options = options;
    jobs::begin(state, asker, request).await
}

fn tasks_of(range: Option<&str>, lines: Option<&str>) -> Result<Vec<TaskRequest>, ApiError> {
    let numbers =
        range.map(TaskRange::parse).transpose().map_err(ApiError::invalid)?.as_ref().map(TaskRange::tasks);
    let copies = numbers.as_ref().map_or(1, Vec::len);
    let lines =
        lines.map(|text| tasks::of_lines_checked(text, copies)).transpose().map_err(ApiError::invalid)?;
    tasks::combine(numbers.into_iter().chain(lines).collect()).map_err(ApiError::invalid)
}

/// `HOME-results/NAME`. It is beside the home, because what providers send is never unpacked among the keys.
fn results_folder(home: &Home, name: &str) -> Result<PathBuf, ApiError> {
    if name.is_empty() || !name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-')) {
        return Err(ApiError::invalid("name the job with lower-case letters, digits and hyphens"));
    }
    let mut folder = home.path().canonicalize().map_err(|error| ApiError::internal(&error))?.into_os_string();
    folder.push("-results");
    Ok(PathBuf::from(folder).join(name))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use sublet_infra::{
        ReadOptions,
        container::{DOCKER, INGRESS},
    };

    use super::*;

    fn launch(traits: Value) -> WorkloadLaunch {
        let unit = json!({ "vcpus": 1, "memory_mib": 1024, "disk_gib": 4 });
        let body = json!({
            "name": "web",
            "container": { "image": "nginx", "ports": ["80", "5432"], "volumes": ["data:/data"] },
            "variables": { "A": "it's $HOME" },
            "machine": { "unit": unit, "traits": traits, "max_rate": "1000000000000000" },
            "seconds": 7200,
            "budget": "9000000000000000000",
        });
        serde_json::from_value(body).unwrap()
    }

    #[test]
    fn a_launch_is_a_deployment_with_its_budget_and_a_quoted_script() {
        let (request, info, files) = draft(&launch(json!([INGRESS]))).ok().unwrap();
        let reading = Reading::of(&request.document, &ReadOptions::new(None, &BTreeMap::new())).unwrap();
        let group = &reading.template.groups[DOCKER];
        assert_eq!((group.max_rate, group.lease_seconds), (1_000_000_000_000_000, 7200));
        assert_eq!(reading.template.budget.total, Some(9_000_000_000_000_000_000));
        assert_eq!(reading.extras.volumes_of(DOCKER)["data"], "/mnt/volumes/data");
        assert_eq!((request.http_ports, info.ports.tcp), (vec![80], vec![80, 5432]));
        assert!(files[0].1.contains(r"'--env=A=it'\''s $HOME'"), "{}", files[0].1);
    }

    #[test]
    fn a_launch_joins_a_private_network_and_its_container_waits_for_that() {
        let mut body = launch(json!([]));
        body.private_network = Some("backend".into());
        let (request, _, files) = draft(&body).ok().unwrap();
        let reading = Reading::of(&request.document, &ReadOptions::default()).unwrap();
        assert_eq!(reading.extras.private_network, body.private_network);
        assert!(files[0].1.contains("wg-backend"), "{}", files[0].1);
        body.private_network = Some("$(id)".into());
        assert!(draft(&body).is_err());
    }

    #[test]
    fn without_an_ingress_no_port_is_public() {
        let (request, info, _) = draft(&launch(json!([]))).ok().unwrap();
        assert_eq!((request.http_ports, info.http_ports), (Vec::new(), vec![80]));
    }

    #[test]
    fn a_project_that_the_machine_cannot_run_is_refused() {
        let is_accepted = |setting: &str| {
            let mut body = launch(json!([]));
            (body.container, body.compose) =
                (None, Some(format!("services: {{ a: {{ image: a, {setting} }} }}")));
            draft(&body).is_ok()
        };
        assert!(is_accepted("cpus: 1"));
        for setting in ["cpus: 2", "runtime: nvidia", "devices: [/dev/dri]", "logging: { driver: loki }"] {
            assert!(!is_accepted(setting), "{setting}");
        }
    }

    #[test]
    fn a_range_cannot_multiply_long_lines_without_bound() {
        let line = "x".repeat(40_000);
        assert_eq!(tasks_of(Some("1..3"), Some(&line)).ok().unwrap().len(), 3);
        assert!(tasks_of(Some("1..250000"), Some(&line)).is_err());
    }

    #[test]
    fn results_stay_in_a_folder_of_their_own() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path());
        let expected = format!("{}-results/a-1", dir.path().canonicalize().unwrap().display());
        assert_eq!(results_folder(&home, "a-1").ok(), Some(PathBuf::from(expected)));
        for name in ["", "..", "../a", "/etc", "a/b"] {
            assert!(results_folder(&home, name).is_err(), "{name}");
        }
    }
}
