//! Follows a job until it ends or pauses.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use sublet_api::{
    client::{ApiClient, ClientError},
    jobs::{JobInfo, JobState, TaskInfo, TaskState, TasksWanted},
};

use super::text;
use crate::{
    context::Context,
    errors::{Exited, Shown},
    output::{lower_case, note},
    signals::Signals,
};

const POLL: Duration = Duration::from_millis(500);
/// Between two lines of progress without a terminal.
const LINE_EVERY: Duration = Duration::from_secs(15);
/// How long a node may take for a restart.
const RESTART_LIMIT: Duration = Duration::from_secs(120);
const FIRST_TASKS: u32 = 5;

/// Shows the job at its end, and fails unless each task has its result.
pub(super) async fn follow(
    context: &Context,
    client: &ApiClient,
    job: JobInfo,
    detach: bool,
) -> anyhow::Result<()> {
    let command = |verb: &str| context.command(&format!("job {verb} {}", job.name));
    if detach {
        note!("follow it with `{}`", command("wait"));
        return context.output.print(&job, |job| job.name.clone());
    }
    let ended = until_still(context, client, job.clone()).await?;
    show(context, &context.client()?, &ended).await?;
    if ended.failed > 0 {
        note!(
            "{} task(s) failed: see `{}`, and run them again with `{}`",
            ended.failed,
            command("logs"),
            command("retry")
        );
    }
    match ended.state {
        JobState::Done => Ok(()),
        JobState::Failed => Err(Exited(1).into()),
        state => {
            Err(Shown(format!("the job is {}: `{}` lets it go on", lower_case(state), command("retry")))
                .into())
        }
    }
}

pub(super) async fn show(context: &Context, client: &ApiClient, job: &JobInfo) -> anyhow::Result<()> {
    let failed = if job.failed > 0 { first_tasks(client, job).await? } else { Vec::new() };
    context.output.print(job, |job| text::shown(job, &failed))
}

/// The first that have failed, or else that are done.
pub(super) async fn first_tasks(client: &ApiClient, job: &JobInfo) -> Result<Vec<TaskInfo>, ClientError> {
    let mut wanted = TasksWanted::default();
    (wanted.state, wanted.limit) =
        (Some(if job.failed > 0 { TaskState::Failed } else { TaskState::Done }), Some(FIRST_TASKS));
    client.job_tasks(&job.name, &wanted).await
}

/// Returns once the job has no lease any more. A signal leaves it running.
pub(super) async fn until_still(
    context: &Context,
    client: &ApiClient,
    job: JobInfo,
) -> anyhow::Result<JobInfo> {
    let cancel = context.command(&format!("job cancel {}", job.name));
    let remains = format!("{} goes on in the background; end it with `{cancel}`", job.name);
    Signals::new()?.or_interrupted(Box::pin(watch(context, client.clone(), job)), &remains).await?
}

async fn watch(context: &Context, mut client: ApiClient, mut job: JobInfo) -> anyhow::Result<JobInfo> {
    let style = ProgressStyle::with_template("{bar:16} {wide_msg}")?;
    let bar = ProgressBar::new(job.tasks.into()).with_style(style).with_finish(ProgressFinish::AndClear);
    let (mut printed_at, mut answered_at, mut problem) = (None::<Instant>, Instant::now(), None);
    while matches!(job.state, JobState::Running | JobState::Closing) {
        bar.set_position((job.done + job.failed).into());
        bar.set_message(text::progress(&job));
        if bar.is_hidden() && printed_at.is_none_or(|at| at.elapsed() >= LINE_EVERY) {
            note(text::progress(&job));
            printed_at = Some(Instant::now());
        }
        if let Some(new) = job.problem.as_ref().filter(|_| job.problem != problem) {
            bar.suspend(|| note!("warning: {new}"));
            problem = Some(new.clone());
        }
        tokio::time::sleep(POLL).await;
        match client.job(&job.name).await {
            Ok(now) => (job, answered_at) = (now, Instant::now()),
            Err(error)
                if matches!(error, ClientError::Refused(_)) || answered_at.elapsed() > RESTART_LIMIT =>
            {
                return Err(error.into());
            }
            Err(_) => {
                job.problem = Some("the node does not answer; the job goes on when it is back".to_owned());
                // It may listen on another port then.
                client = context.client().unwrap_or(client);
            }
        }
    }
    Ok(job)
}
