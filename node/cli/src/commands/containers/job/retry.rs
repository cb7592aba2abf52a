//! `sublet job retry`

use std::path::{Path, PathBuf};

use clap::Args;
use sublet_api::{
    client::ApiClient,
    jobs::{JobInfo, JobRetry, JobState, SharedPath, TaskState, TasksWanted},
    types::Amount,
};
use sublet_base::home::Home;
use sublet_market::amount::format_about;

use super::{
    origin::{Inputs, Origin},
    start::check_split,
    wait,
};
use crate::{
    ask::{can_ask, confirm},
    commands::{
        containers::{
            bundle::Packed,
            pool::{files, funds, shared::Shared},
            terms,
            variables::Variables,
        },
        quote,
    },
    content::IpfsArgs,
    context::Context,
    output::note,
    values,
};

#[derive(Debug, Args)]
pub(crate) struct Retry {
    /// The job.
    name: String,
    /// A new program and its arguments.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
    /// A higher budget, which includes what is spent.
    #[arg(long, value_parser = values::some_amount, value_name = "AMOUNT")]
    budget: Option<u128>,
    /// The most to pay for one machine, for example 9/h or 0.05USD/h.
    #[arg(long, value_parser = crate::commands::price_limit::parse, value_name = "PRICE")]
    max_rate: Option<sublet_market::pricing::Price>,
    /// The most machines at a time.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1_000), value_name = "N")]
    machines: Option<u32>,
    /// CPUs of each task.
    #[arg(long, value_parser = terms::cpus, value_name = "N")]
    cpus: Option<f64>,
    /// Memory of each task.
    #[arg(long, short, value_parser = values::memory, value_name = "SIZE")]
    memory: Option<u32>,
    /// A larger disk for each machine.
    #[arg(long, value_parser = values::disk, value_name = "SIZE")]
    disk: Option<u32>,
    /// A run fails after this time.
    #[arg(long, value_parser = values::duration, value_name = "DURATION")]
    timeout: Option<u32>,
    /// A run with a larger output fails.
    #[arg(long, value_parser = values::memory, value_name = "SIZE")]
    max_output: Option<u32>,
    /// Further runs of a task that fails.
    #[arg(long, value_name = "N")]
    retries: Option<u8>,
    /// The share of tasks that another provider repeats.
    #[arg(long, value_parser = values::percent, value_name = "PERCENT")]
    verify: Option<u16>,
    /// The files and folders of {shared}, in place of all earlier ones; may be given several times.
    #[arg(long, value_name = "PATH")]
    share: Vec<PathBuf>,
    #[command(flatten)]
    gateway: IpfsArgs,
    /// Keep the shared files that the job has, even if they have changed here.
    #[arg(long, conflicts_with = "share")]
    keep_shared: bool,
    #[command(flatten)]
    variables: Variables,
    /// Do not pause when ten tasks in a row have failed.
    #[arg(long)]
    keep_going: bool,
    /// Do not run failed tasks again.
    #[arg(long)]
    skip_failed: bool,
    /// Do not wait for its end.
    #[arg(long, short)]
    detach: bool,
    /// Skip the confirmation.
    #[arg(long, short)]
    yes: bool,
}

/// New shared files.
struct Renewal {
    packed: Packed,
    records: Vec<SharedPath>,
    /// What differs, in words.
    changes: Vec<String>,
}

impl Retry {
    pub(super) async fn run(mut self, context: &Context, client: &ApiClient) -> anyhow::Result<()> {
        self.share = self.gateway.fetched(&self.share).await?;
        let job = client.job(&self.name).await?;
        let mut request = self.request()?;
        let max_rate = crate::commands::price_limit::resolve(context, self.max_rate).await?;
        request.max_rate = max_rate.map(|rate| Amount(rate.into()));
        let origin = Origin::of(&context.home, &job)?;
        let inputs = self.inputs(client, &job, origin.as_ref()).await?;
        request.inputs.clone_from(&inputs.ids);
        // Paths that a remote node names are not this host's.
        let renewal = match &origin {
            Some(Origin { shared, out, .. }) => {
                self.renewal(&context.home, shared, out.as_deref().unwrap_or(Path::new("")))
            }
            None if context.is_remote() => self.renewal(&context.home, &[], Path::new("")),
            None => self.renewal(&context.home, &job.shared, Path::new(&job.out)),
        }?;
        let keeps_paths = origin.is_none() && !context.is_remote();
        request.shared = renewal.as_ref().map(|it| if keeps_paths { it.records.clone() } else { Vec::new() });
        let changes = client.retry_job(&self.name, &request).await?.changes;
        let budget = self.budget.unwrap_or(job.budget.0);
        let tasks =
            job.tasks.saturating_sub(job.done).saturating_sub(if self.skip_failed { job.failed } else { 0 });
        let mut missing = 0;
        if tasks > 0 {
            let left = budget.saturating_sub(job.spent.0);
            note!("{}: {tasks} task(s) to run, for at most {} more", job.name, format_about(left));
            for change in renewal.iter().flat_map(|it| &it.changes).chain(&changes) {
                note!("  {change}");
            }
            // A running job's leases hold a part of it.
            let wanted =
                if job.state == JobState::Running { budget.saturating_sub(job.budget.0) } else { left };
            missing = funds::missing(context, client, wanted, 0).await?;
            let spends_more = missing > 0 || self.budget.is_some() || self.max_rate.is_some();
            // No flag has asked for the new files, which providers can read and which end the running tasks.
            let may_surprise = renewal.is_some() && self.share.is_empty() && can_ask();
            context.note_spending();
            confirm(self.yes || !(spends_more || may_surprise))?;
        }
        inputs.send(client).await?;
        let (records, upload) = match renewal {
            Some(Renewal { packed, records, .. }) => {
                (Some(records), Some(packed.upload(context, client).await?))
            }
            None => (None, None),
        };
        quote::deposit(client, missing).await?;
        request.bundle = upload.as_ref().map(|upload| upload.name.clone());
        request.dry_run = false;
        let job = client.retry_job(&self.name, &request).await?;
        // Afterwards, so that the files still count as changed if the request fails.
        if let Some((mut origin, records)) = origin.zip(records) {
            origin.shared = records;
            origin.save(&context.home)?;
        }
        wait::follow(context, client, job, self.detach).await
    }

    /// The uploaded inputs that have changed here, of the tasks that will run.
    async fn inputs(
        &self,
        client: &ApiClient,
        job: &JobInfo,
        origin: Option<&Origin>,
    ) -> anyhow::Result<Inputs> {
        let Some(origin) = origin else {
            if job.origin.is_some() {
                note(
                    "another client has started this job, so it keeps its inputs and, without --share, its shared files",
                );
            }
            return Ok(Inputs::default());
        };
        let mut tasks = client.job_tasks(&self.name, &TasksWanted::default()).await?;
        tasks.retain(|task| {
            task.state != TaskState::Done && !(self.skip_failed && task.state == TaskState::Failed)
        });
        origin.changed_inputs(&tasks)
    }

    /// For a dry run.
    fn request(&self) -> anyhow::Result<JobRetry> {
        check_split(&self.command)?;
        let mut request = JobRetry::default();
        request.command = Some(self.command.clone()).filter(|words| !words.is_empty());
        request.environment = self.variables.resolve(Path::new(""))?;
        request.budget = self.budget.map(Amount);
        request.machines = self.machines;
        request.millicpus = self.cpus.map(|cpus| terms::round_up((cpus * 1_000.0).round()));
        request.memory_mib = self.memory;
        request.disk_gib = self.disk;
        request.timeout = self.timeout;
        request.max_output_mib = self.max_output;
        request.retries = self.retries;
        request.verify_bps = self.verify;
        request.keep_going = self.keep_going;
        request.skip_failed = self.skip_failed;
        request.dry_run = true;
        Ok(request)
    }

    /// Packs the shared files, unless the job has them as they are. `earlier` is what it has, and `out` the folder of its results.
    fn renewal(&self, home: &Home, earlier: &[SharedPath], out: &Path) -> anyhow::Result<Option<Renewal>> {
        let known: Vec<_> = earlier.iter().map(|it| PathBuf::from(&it.path)).collect();
        let paths = if self.share.is_empty() { &known } else { &self.share };
        if self.keep_shared || paths.is_empty() {
            return Ok(None);
        }
        if let Some(gone) = known.iter().find(|path| self.share.is_empty() && !path.exists()) {
            note!(
                "warning: {} is gone, so all shared files stay as they were: --share names new ones",
                gone.display()
            );
            return Ok(None);
        }
        let base = std::env::current_dir()?;
        let shared = Shared::all(home, &base, paths)?;
        let records = shared.iter().map(|one| one.record(out)).collect::<anyhow::Result<Vec<_>>>()?;
        let mut changes = Vec::new();
        for (one, now) in shared.iter().zip(&records) {
            match earlier.iter().find(|before| before.path == now.path) {
                Some(before) if before.digest == now.digest => {}
                Some(before) => {
                    changes.push(format!("changed, and shared anew: {}", one.changed_since(before, out)))
                }
                None => changes.push(format!("now shared: {}", now.path)),
            }
        }
        let dropped = earlier.iter().filter(|before| records.iter().all(|now| now.path != before.path));
        changes.extend(dropped.map(|before| format!("no longer shared: {}", before.path)));
        if changes.is_empty() {
            return Ok(None);
        }
        Ok(Some(Renewal { packed: files::bundle_of(home, &base, &shared)?.finish()?, records, changes }))
    }
}
