//! Batch jobs.

use axum::{
    Extension, Json,
    extract::{Path, Query, State},
};
use sublet_api::{
    jobs::{
        self as api, AvoidedProvider, JobInfo, JobNotice, JobRequest, JobRetry, JobState, SharedPath,
        TaskInfo, TaskLog, TasksWanted,
    },
    types::{Amount, Scope},
};
use sublet_core::EngineError;
use sublet_store::{Job, JobCommand, JobHalt, JobLimits, JobShare, JobTask, ProviderFault, TaskState};
use sublet_workloads::jobs::{JobStatus, JobViews, NewJob, Retry};

use super::{
    access::Caller,
    bids,
    error::{ApiError, Reply, to_its_end},
};
use crate::state::ApiState;

/// A request lists all its tasks.
pub(super) const MAX_BODY_BYTES: usize = 64 << 20;

pub(super) async fn list(State(state): State<ApiState>) -> Reply<Vec<JobInfo>> {
    let mut all = state.core.store.all_and_past::<Job>()?;
    all.sort_by_key(|job| (std::cmp::Reverse(job.created_at), job.id));
    // One may have been archived between the two reads.
    all.dedup_by_key(|job| job.id);
    read(state, |views| all.into_iter().map(|job| views.status(job).map(info)).collect()).await
}

pub(super) async fn show(State(state): State<ApiState>, Path(name): Path<String>) -> Reply<JobInfo> {
    Ok(Json(info(state.services.jobs.views().one(&name)?)))
}

pub(super) async fn start(State(state): State<ApiState>, Json(body): Json<JobRequest>) -> Reply<JobInfo> {
    let JobRequest { name, command, tasks, out, budget, machine, options, .. } = body;
    let command = JobCommand {
        words: command,
        image: options.image,
        environment: options.environment,
        millicpus: options.millicpus.unwrap_or(1_000),
        memory_mib: options.memory_mib.unwrap_or(0),
        timeout: options.timeout.unwrap_or(0),
        max_output_mib: options.max_output_mib.unwrap_or(4_096),
    };
    let limits = JobLimits {
        budget: budget.0,
        machines: options.machines.unwrap_or(1),
        retries: options.retries.unwrap_or(2),
        verify_bps: options.verify_bps,
        no_duplicates: options.no_duplicates,
        keep_going: options.keep_going,
    };
    let tasks =
        tasks.into_iter().map(|task| (task.name, task.input.map(Into::into), task.parameters)).collect();
    let new = NewJob {
        name,
        command,
        out: out.into(),
        bid: bids::new(machine)?,
        bundle: options.bundle,
        shared: shares(options.shared),
        limits,
        tasks,
    };
    complete(async move { Box::pin(state.services.jobs.start(new, options.dry_run)).await }).await
}

pub(super) async fn cancel(State(state): State<ApiState>, Path(name): Path<String>) -> Reply<JobInfo> {
    complete(async move { state.services.jobs.cancel(&name).await }).await
}

pub(super) async fn retry(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    Json(body): Json<JobRetry>,
) -> Reply<JobInfo> {
    // The owner's next retry would send whatever these paths name.
    if body.shared.is_some() && caller.scope < Scope::Wallet {
        let why = "shared files need a token with the scope `wallet`: use one, or keep the job's files";
        return Err(ApiError::forbidden(why));
    }
    let max_rate = body.max_rate.map(|rate| u64::try_from(rate.0)).transpose();
    let retry = Retry {
        budget: body.budget.map(|it| it.0),
        machines: body.machines,
        retries: body.retries,
        verify_bps: body.verify_bps,
        keep_going: body.keep_going,
        words: body.command,
        environment: body.environment,
        millicpus: body.millicpus,
        memory_mib: body.memory_mib,
        timeout: body.timeout,
        max_output_mib: body.max_output_mib,
        disk_gib: body.disk_gib,
        max_rate: max_rate
            .map_err(|_| ApiError::invalid("max_rate is too large: give base units a second"))?,
        bundle: body.bundle,
        shared: body.shared.map(shares),
        skip_failed: body.skip_failed,
        dry_run: body.dry_run,
    };
    complete(async move { Box::pin(state.services.jobs.retry(&name, retry)).await }).await
}

fn shares(all: Vec<SharedPath>) -> Vec<JobShare> {
    all.into_iter()
        .map(|it| JobShare { path: it.path, digest: it.digest, changed_at: it.changed_at })
        .collect()
}

pub(super) async fn remove(State(state): State<ApiState>, Path(name): Path<String>) -> Reply<JobInfo> {
    complete(async move { state.services.jobs.remove(&name).await }).await
}

pub(super) async fn tasks(
    State(state): State<ApiState>,
    Path(name): Path<String>,
    Query(wanted): Query<TasksWanted>,
) -> Reply<Vec<TaskInfo>> {
    let (first, limit) =
        (wanted.after.map_or(0, |it| it.saturating_add(1)), wanted.limit.unwrap_or(u32::MAX));
    let select = move |task, runs| {
        Some(task_info(task, runs)).filter(|it| wanted.state.is_none_or(|state| state == it.state))
    };
    read(state, move |views| views.tasks(&name, first, limit as usize, select)).await
}

pub(super) async fn log(
    State(state): State<ApiState>,
    Path((name, task)): Path<(String, String)>,
) -> Reply<TaskLog> {
    read(state, move |views| {
        let mut log = TaskLog::default();
        (log.text, log.task) = (views.log(&name, &task)?, task);
        Ok(log)
    })
    .await
}

/// An order holds its job's lock to the end, even if its client leaves.
async fn complete(
    order: impl Future<Output = Result<JobStatus, EngineError>> + Send + 'static,
) -> Reply<JobInfo> {
    Ok(Json(info(to_its_end(order).await?)))
}

/// Reading a large job takes seconds.
async fn read<T: Send + 'static>(
    state: ApiState,
    work: impl FnOnce(JobViews<'_>) -> Result<T, EngineError> + Send + 'static,
) -> Reply<T> {
    let done = tokio::task::spawn_blocking(move || work(state.services.jobs.views())).await;
    Ok(Json(done.map_err(ApiError::internal)??))
}

fn info(status: JobStatus) -> JobInfo {
    let (Job { name, created_at, out, limits, progress, shared, .. }, mut info) =
        (status.job, JobInfo::default());
    info.state = match progress.halt {
        _ if progress.is_running() => JobState::Running,
        _ if status.is_active => JobState::Closing,
        Some(JobHalt::Paused(_)) => JobState::Paused,
        Some(JobHalt::Cancelled) => JobState::Cancelled,
        None if progress.failed > 0 => JobState::Failed,
        None => JobState::Done,
    };
    info.problem = if let Some(JobHalt::Paused(why)) = progress.halt { Some(why) } else { status.problem };
    (info.name, info.created_at, info.out) = (name, created_at, out.display().to_string());
    (info.tasks, info.done, info.failed, info.running) =
        (progress.tasks, progress.done, progress.failed, status.running);
    (info.leases, info.machines, info.seconds_left) = (status.leases, status.ready, status.seconds_left);
    (info.spent, info.budget) = (Amount(status.spent), Amount(limits.budget));
    for (provider, fault) in progress.avoided {
        let mut avoided = AvoidedProvider::default();
        (avoided.provider, avoided.wrong_output) = (provider, fault == ProviderFault::WrongOutput);
        info.avoided.push(avoided);
    }
    info.shared = shared.into_iter().map(|it| SharedPath::new(it.path, it.digest, it.changed_at)).collect();
    info.changes = status.changes;
    for (lease, ends_at) in status.notices {
        let mut notice = JobNotice::default();
        notice.lease = lease;
        notice.ends_at = ends_at;
        info.notices.push(notice);
    }
    info
}

fn task_info(task: JobTask, is_running: bool) -> TaskInfo {
    let mut info = TaskInfo::default();
    info.state = match task.state {
        TaskState::Open if is_running => api::TaskState::Running,
        TaskState::Open => api::TaskState::Waiting,
        TaskState::Done => api::TaskState::Done,
        TaskState::Failed => api::TaskState::Failed,
    };
    if let Some(run) = task.last {
        (info.provider, info.exit_code, info.millis) = (Some(run.provider), run.exit_code, run.millis);
    }
    if task.state == TaskState::Done {
        (info.verified, info.outputs) = (!task.votes.is_empty(), task.outputs);
    }
    (info.number, info.name, info.failures, info.problem) =
        (task.number, task.name, task.failures.len(), task.problem);
    info
}
