//! Follows a workload until it has started.

use std::time::{Duration, Instant};

use sublet_api::{
    client::ApiClient,
    volumes::VolumeState,
    workloads::{WorkloadInfo, WorkloadState},
};
use sublet_infra::container::PULL_LIMIT;

use super::{addresses, images::PullLimited, launch::Confirmed};
use crate::{
    commands::volumes::wait,
    context::Context,
    errors::{Exited, refuse},
    output::note,
    signals::Signals,
};

const POLL: Duration = Duration::from_millis(200);
/// A new workload that has no provider for so long is given up. One bid of a deployment stands for two minutes.
const RENTING_LIMIT: Duration = Duration::from_secs(150);

/// Starts a workload in the background, and prints its addresses once it runs. A signal leaves it running.
pub(super) async fn start_detached(context: &Context, name: &str, launch: &Confirmed) -> anyhow::Result<()> {
    let client = context.client()?;
    let end = context.command(&format!("container rm {name}"));
    let remains = format!("{name} goes on in the background; end it with `{end}`");
    let workload = Signals::new()?.or_interrupted(Box::pin(start(&client, launch)), &remains).await??;
    context.output.print(&workload, |workload| match &workload.addresses[..] {
        [] => workload.name.clone(),
        addresses => addresses.join("\n"),
    })?;
    match workload.exit_code {
        None => note!("{name} runs; end it with `{end}`"),
        Some(0) => note!("{name} has finished, and its lease ends"),
        Some(code) => return Err(Exited(code).into()),
    }
    Ok(())
}

/// Hands a workload to the node, and returns once it runs or its container has exited.
pub(super) async fn start(client: &ApiClient, launch: &Confirmed) -> anyhow::Result<WorkloadInfo> {
    let mut workload = client.apply_workload(&launch.request).await?;
    let (name, mut printed, mut renting_since) = (workload.name.clone(), Printed::default(), Instant::now());
    loop {
        printed.log(&workload);
        let problem = workload.problem.as_deref();
        let (stage, problem) = match workload.state {
            WorkloadState::Failed | WorkloadState::Ended if problem == Some(PULL_LIMIT) => {
                return Err(pull_limited(client, &workload).await?.into());
            }
            WorkloadState::Failed => anyhow::bail!(
                "{}; the machine is still rented: correct this and try again, or end it with `sublet container rm {name}`",
                problem.unwrap_or("it did not start")
            ),
            WorkloadState::Ended if workload.exit_code.is_none() => {
                anyhow::bail!("{}; the lease ends", problem.unwrap_or("it was ended before it had started"));
            }
            WorkloadState::Running | WorkloadState::Ended => {
                problem.inspect(|problem| note!("warning: {problem}"));
                addresses::note_what_is_left(client, &name).await?;
                return Ok(workload);
            }
            WorkloadState::Renting => ("asking providers", client.deployment(&name).await?.base.trouble),
            WorkloadState::Booting => ("the provider is starting the machine", None),
            _ => {
                let volumes = wait::of_lease(client, workload.lease).await?;
                match volumes.into_iter().find(|one| one.state == VolumeState::Restoring) {
                    Some(one) => {
                        ("mounting the volumes", one.problem.map(|it| format!("{}: {it}", one.name)))
                    }
                    None => ("starting the containers", workload.problem.clone()),
                }
            }
        };
        let stage = problem.map_or_else(|| stage.to_owned(), |problem| format!("{stage}: {problem}"));
        if workload.state != WorkloadState::Renting {
            renting_since = Instant::now();
        } else if launch.is_new && renting_since.elapsed() > RENTING_LIMIT {
            client.remove_workload(&name).await?;
            refuse!("no machine was found while {stage}; see `sublet offer list`");
        }
        printed.stage(stage);
        tokio::time::sleep(POLL).await;
        workload = client.workload(&name).await?;
    }
}

async fn pull_limited(client: &ApiClient, workload: &WorkloadInfo) -> anyhow::Result<PullLimited> {
    let name = &workload.name;
    let rest = if workload.state == WorkloadState::Ended {
        // The node would do so in a moment, but the next start needs the name at once.
        client.remove_workload(name).await?;
        "the lease ends".to_owned()
    } else {
        format!("the machine is still rented: try again, or end it with `sublet container rm {name}`")
    };
    Ok(PullLimited(format!("{PULL_LIMIT}, or pass --send-login to pull with your `docker login`; {rest}")))
}

/// What the user has seen.
#[derive(Default)]
struct Printed {
    stage: String,
    log_lines: u64,
}

impl Printed {
    fn stage(&mut self, stage: String) {
        if stage != self.stage {
            note(&stage);
            self.stage = stage;
        }
    }

    fn log(&mut self, workload: &WorkloadInfo) {
        // A shorter log is another machine's.
        let new = workload.log_lines.checked_sub(self.log_lines).unwrap_or(workload.log_lines);
        let known = workload.log.len().saturating_sub(new.try_into().unwrap_or(usize::MAX));
        worth_showing(workload.log.get(known..).unwrap_or_default()).for_each(|line| note!("  {line}"));
        self.log_lines = workload.log_lines;
    }
}

/// Without a terminal, Compose prints a line for each step of a progress bar. Only the last of them is current.
fn worth_showing(lines: &[String]) -> impl Iterator<Item = &String> {
    let is_bar = |line: &str| line.contains(" Downloading [") || line.contains(" Extracting [");
    lines.iter().zip(1..).filter(move |(line, at)| *at == lines.len() || !is_bar(line)).map(|(line, _)| line)
}

#[cfg(test)]
mod tests {
    #[test]
    fn outdated_progress_bars_are_left_out() {
        let lines = [
            "db Pulling",
            "7b Downloading [>  ] 1MB/3MB",
            "7b Download complete",
            "7b Extracting [=> ] 2MB/3MB",
        ];
        let lines = lines.map(String::from);
        assert!(super::worth_showing(&lines).eq([&lines[0], &lines[2], &lines[3]]));
    }
}
