//! `sublet job`

mod file;
mod patterns;
mod retry;
mod start;
mod tasks;
mod text;
mod wait;

use clap::Subcommand;
use sublet_api::{
    client::ApiClient,
    jobs::{TaskLog, TasksWanted},
};

use crate::context::Context;

#[derive(Debug, Subcommand)]
pub(crate) enum Job {
    /// Run a command for each file, number or line, on a pool of rented machines.
    Run(Box<start::Start>),
    /// List the jobs.
    #[command(visible_alias = "ls")]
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
    Wait {
        /// The job.
        name: String,
    },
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
    /// Delete the records and logs of a job that does not run. Its results stay.
    Rm {
        /// The job.
        name: String,
    },
}

impl Job {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (client, output) = (context.running().await?, context.output);
        match self {
            Self::Run(command) => command.run(context, &client).await,
            Self::List => output.print(&client.jobs().await?, |all| text::listed(all)),
            Self::Show { name, tasks: true } => {
                output.print(&client.job_tasks(&name, &TasksWanted::default()).await?, |all| text::tasks(all))
            }
            Self::Show { name, .. } => wait::show(context, &client, &client.job(&name).await?).await,
            Self::Logs { name, task } => output
                .print(&logs(&client, &name, task.clone()).await?, |all| text::logs(all, task.is_none())),
            Self::Wait { name } => wait::follow(context, &client, client.job(&name).await?, false).await,
            Self::Cancel { name } => {
                let job = wait::until_still(context, &client, client.cancel_job(&name).await?).await?;
                wait::show(context, &client, &job).await
            }
            Self::Retry(command) => command.run(context, &client).await,
            Self::Rm { name } => output.print(&client.remove_job(&name).await?, |job| {
                format!("{name} is removed; its results stay in {}", job.out)
            }),
        }
    }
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
