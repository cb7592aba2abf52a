//! `sublet container`

use clap::Subcommand;
use sublet_api::{
    volumes::VolumeState,
    workloads::{WorkloadInfo, WorkloadKind, WorkloadState},
};

use super::{remote, terms::DOCKER, workload_name};
use crate::{
    ask::confirm,
    commands::volumes,
    context::Context,
    output::{lower_case, note},
    table::{Facts, Table},
};

#[derive(Debug, Subcommand)]
pub(crate) enum Manage {
    /// List the containers and Compose projects that have a machine, or wait for one.
    #[command(visible_alias = "list")]
    Ls,
    /// Show one, even if it has ended.
    Show {
        /// The container or Compose project.
        name: String,
    },
    /// Show its output. Of a container that has exited, the last 40 lines are kept; of one that was removed, none.
    Logs {
        /// The container or Compose project.
        name: String,
        /// Go on until Ctrl-C.
        #[arg(long, short)]
        follow: bool,
    },
    /// End it with its machine and its output, after a last backup of its volumes.
    Rm {
        /// The container or Compose project.
        name: String,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

impl Manage {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let find = async |name: &str| client.workload(&workload_name(name)).await;
        match self {
            Self::Ls => context.output.print(&client.workloads().await?, |all| listed(all)),
            Self::Show { name } => context.output.print(&find(&name).await?, shown),
            Self::Logs { name, follow } => logs(context, &find(&name).await?, follow).await,
            Self::Rm { name, yes } => remove(context, &find(&name).await?, yes).await,
        }
    }
}

pub(super) async fn remove(context: &Context, workload: &WorkloadInfo, yes: bool) -> anyhow::Result<()> {
    let name = &workload.name;
    if workload.state == WorkloadState::Ended {
        return context.output.print(workload, |_| format!("{name} has ended already"));
    }
    note!(
        "ends the machine of {name} with its output and all data outside backed-up volumes; the provider deletes the disk, after the time of `disk-kept` if its offer has one"
    );
    let client = context.client()?;
    let mounted = volumes::wait::of_lease(&client, workload.lease).await?;
    for volume in mounted.iter().filter(|volume| volume.state == VolumeState::Stopped) {
        note!("warning: the machine is stopped, so {}", volumes::text::loss(volume));
    }
    confirm(yes)?;
    let ended = client.remove_workload(name).await?;
    volumes::wait::until_saved(&client, &mounted).await?;
    if matches!(workload.state, WorkloadState::Renting | WorkloadState::Booting) {
        note(
            "a machine that is starting can be closed only once it runs: keep the node running until `sublet ps` no longer lists it",
        );
    }
    context.output.print(&ended, |_| format!("the lease of {name} ends; what was not used comes back"))
}

async fn logs(context: &Context, workload: &WorkloadInfo, follow: bool) -> anyhow::Result<()> {
    if workload.state == WorkloadState::Ended {
        if workload.exit_code.is_none() {
            note!(
                "the output of {} has ended with its machine; only the log of its start is kept",
                workload.name
            );
        }
        return context.output.print(&workload.log, |lines| lines.join("\n"));
    }
    let words: Vec<&str> = ["logs"].into_iter().chain(follow.then_some("--follow")).collect();
    let script = match workload.kind {
        WorkloadKind::Compose => remote::compose(&words),
        _ => format!("docker {} {}", words.join(" "), workload.name),
    };
    remote::exec(context, workload, &script, false).await
}

fn kind(workload: &WorkloadInfo) -> String {
    if workload.kind == WorkloadKind::Compose { "Compose project" } else { "container" }.to_owned()
}

fn state(workload: &WorkloadInfo) -> String {
    workload.exit_code.map_or(lower_case(workload.state), |code| format!("exited with code {code}"))
}

fn listed(all: &[WorkloadInfo]) -> String {
    let problems = all.iter().filter_map(|one| Some(format!("\n{}: {}", one.name, one.problem.as_ref()?)));
    Table::of(all)
        .column("name", |one| &one.name)
        .column("kind", kind)
        .column("state", state)
        .column("addresses", |one| one.addresses.join(" "))
        .or("no containers: start one with `sublet run IMAGE` or `sublet compose up`")
        + &problems.collect::<String>()
}

fn shown(workload: &WorkloadInfo) -> String {
    let name = &workload.name;
    let is_running = workload.state != WorkloadState::Ended;
    let facts = Facts::of("name", name)
        .row("kind", kind(workload))
        .row("state", state(workload))
        .rows("address", &workload.addresses)
        .rows("problem", &workload.problem)
        .rows("warning", &workload.warning)
        .rows("lease", workload.lease)
        .rows("ends", workload.ends_at.filter(|_| is_running).map(crate::values::time))
        .rows("machine", is_running.then(|| format!("{name}-{DOCKER}-1")))
        .rows("costs", is_running.then(|| format!("see `sublet deploy show {name}`")));
    format!("{facts}\n\n{}", workload.log.join("\n"))
}
