//! `sublet job`

mod bucket;
mod delivery;
mod fetch;
mod file;
mod manifest;
mod origin;
mod patterns;
mod retry;
pub(super) mod start;
mod tasks;
mod text;
mod wait;

use std::path::PathBuf;

use clap::Subcommand;
use sublet_api::{
    client::ApiClient,
    jobs::{TaskLog, TasksWanted},
};

pub(crate) use self::fetch::fetch_results;
use self::{fetch::Fetcher, origin::Origin};
use crate::context::Context;

#[derive(Debug, Subcommand)]
pub(crate) enum Job {
    /// Run a command for each file, number or line, on a pool of rented machines.
    Run(Box<start::Start>),
    /// List the jobs.
    List,
    /// Show a job, and its first failed tasks.
    Show {
        /// The job.
        name: String,
        /// List all its tasks instead.
        #[arg(long)]
        tasks: bool,
    },
    /// Show the last 32 KiB that a task has printed, once its run has ended.
    Logs {
        /// The job.
        name: String,
        /// The task; by default the first five that have failed, or else that are done.
        task: Option<String>,
    },
    /// Show a job's progress until it ends or pauses.
    ///
    /// If you have started it on a remote node, this also fetches its results as they come.
    Wait {
        /// The job.
        name: String,
        /// Fetch the results that a remote node keeps into this folder.
        #[arg(long, value_name = "FOLDER")]
        out: Option<PathBuf>,
    },
    /// Download the results that wait on a remote node, and delete them there.
    ///
    /// It works while the job runs, goes on where it was cut off, and overwrites nothing.
    Fetch(fetch::Fetch),
    /// End a job's tasks and leases. Its results stay, and `retry` lets it go on.
    Cancel {
        /// The job.
        name: String,
    },
    /// Run a job's failed tasks again, let it go on after a pause, or change its limits.
    ///
    /// It takes inputs and shared files as they are now, and says what has changed. Results stay.
    #[command(visible_alias = "resume")]
    Retry(Box<retry::Retry>),
    /// Compare two manifests of `job run --manifest`.
    ///
    /// Names each difference in image, command, inputs and results, and then exits with 1. Needs no node.
    Compare {
        /// One manifest.
        first: PathBuf,
        /// The other.
        second: PathBuf,
    },
    /// Delete the records and logs of a job that does not run. Its results stay.
    Rm {
        /// The job.
        name: String,
        /// Also delete the results that wait on the node. Without this, such a job is refused.
        #[arg(long)]
        discard_results: bool,
    },
}

impl Job {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        if let Self::Compare { first, second } = &self {
            return manifest::compare(context, first, second);
        }
        let (client, output) = (context.running().await?, context.output);
        match self {
            Self::Run(command) => Box::pin(command.run(context, &client)).await,
            Self::List => output.print(&client.jobs().await?, |all| text::listed(all)),
            Self::Show { name, tasks: true } => {
                output.print(&client.job_tasks(&name, &TasksWanted::default()).await?, |all| text::tasks(all))
            }
            Self::Show { name, .. } => wait::show(context, &client, &client.job(&name).await?).await,
            Self::Logs { name, task } => output
                .print(&logs(&client, &name, task.clone()).await?, |all| text::logs(all, task.is_none())),
            Self::Wait { name, out } => {
                let job = client.job(&name).await?;
                let fetcher = Fetcher::following(context, &job, out)?;
                wait::to_its_end(context, &client, job, fetcher).await
            }
            Self::Fetch(command) => command.run(context, &client).await,
            Self::Cancel { name } => {
                let job = wait::until_still(context, &client, client.cancel_job(&name).await?, None).await?;
                wait::show(context, &client, &job).await
            }
            Self::Retry(command) => Box::pin(command.run(context, &client)).await,
            // It has ended above.
            Self::Compare { .. } => Ok(()),
            Self::Rm { name, discard_results } => remove(context, &client, &name, discard_results).await,
        }
    }
}

async fn remove(context: &Context, client: &ApiClient, name: &str, may_discard: bool) -> anyhow::Result<()> {
    // A node of 0.2.0 keeps no results, and lacks the route.
    let discards = may_discard && client.job(name).await?.unfetched > 0;
    let discarded = if discards { client.discard_results(name).await?.deleted } else { 0 };
    let job = client.remove_job(name).await?;
    Origin::forget(&context.home, &job);
    context.output.print(&job, |job| match discarded {
        1.. => format!("{name} is removed, with {discarded} result(s) that were only on the node"),
        0 if job.out.is_empty() => format!("{name} is removed; the results that were fetched stay"),
        0 => format!("{name} is removed; its results stay in {}", job.out),
    })
}

async fn logs(client: &ApiClient, name: &str, task: Option<String>) -> anyhow::Result<Vec<TaskLog>> {
    let tasks = match task {
        Some(task) => vec![task],
        None => {
            wait::first_tasks(client, &client.job(name).await?).await?.into_iter().map(|it| it.name).collect()
        }
    };
    Ok(futures::future::try_join_all(tasks.iter().map(|task| client.task_log(name, task))).await?)
}
