//! `sublet container`

use anyhow::Context as _;
use clap::{Args, Subcommand};
use sublet_api::{
    volumes::VolumeState,
    workloads::{WorkloadInfo, WorkloadKind, WorkloadMachine, WorkloadState},
};
use sublet_base::ssh::{quoted, shell_words};

use super::{
    remote::{self, Listing},
    update::Update,
    workload_name,
};
use crate::{
    ask::confirm,
    commands::volumes,
    context::Context,
    errors::refuse,
    output::{lower_case, note},
    table::{Facts, Table},
    values,
};

/// `--tail all`
const ALL_LINES: usize = usize::MAX;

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
    Logs(Logs),
    /// Restart its containers, on one machine after another. It keeps its machines and its release.
    Restart {
        /// The container or Compose project.
        name: String,
    },
    /// Change its price limit, budgets or prepaid time. It keeps running, and its files are not needed.
    Update(Box<Update>),
    /// End it with its machine and its output, after a last backup of its volumes.
    Rm {
        /// The container or Compose project.
        name: String,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Logs {
    /// The container or Compose project.
    name: String,
    /// Go on until Ctrl-C.
    #[arg(long, short)]
    follow: bool,
    /// Show only the last lines of each container: a number, or all.
    #[arg(long, short = 'n', value_parser = line_count, value_name = "N")]
    tail: Option<usize>,
    /// Show only what is newer than a time, such as 2027-01-02T13:00:00Z, or than an age, such as 42m.
    #[arg(long, value_name = "WHEN")]
    since: Option<String>,
    /// Show only what is older than such a time or age.
    #[arg(long, value_name = "WHEN")]
    until: Option<String>,
    /// Show the time of each line.
    #[arg(long, short)]
    timestamps: bool,
}

impl Manage {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let find = async |name: &str| client.workload(&workload_name(name)).await;
        match self {
            Self::Ls => context.output.print(&client.workloads().await?, |all| listed(all)),
            Self::Show { name } => context.output.print(&find(&name).await?, shown),
            Self::Logs(logs) => logs.run(context, &find(&logs.name).await?).await,
            Self::Restart { name } => restart(context, &find(&name).await?).await,
            Self::Update(command) => Box::pin(command.run(context)).await,
            Self::Rm { name, yes } => remove(context, &find(&name).await?, yes).await,
        }
    }
}

pub(super) async fn remove(context: &Context, workload: &WorkloadInfo, yes: bool) -> anyhow::Result<()> {
    let name = &workload.name;
    if workload.state == WorkloadState::Ended {
        return context.output.print(workload, |_| format!("{name} has ended already"));
    }
    let machines = match workload.machines.len() {
        0 | 1 => "the machine".to_owned(),
        count => format!("the {count} machines"),
    };
    note!(
        "ends {machines} of {name} with its output and all data outside backed-up volumes; the provider deletes the disk, after the time of `disk-kept` if its offer has one"
    );
    let client = context.client()?;
    let mounted = volumes::wait::of_lease(&client, workload.lease).await?;
    for volume in mounted.iter().filter(|volume| volume.state == VolumeState::Stopped) {
        note!("warning: the machine is stopped, so {}", volumes::text::loss(volume));
    }
    context.note_spending();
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

async fn restart(context: &Context, workload: &WorkloadInfo) -> anyhow::Result<()> {
    let name = &workload.name;
    let script = match workload.kind {
        WorkloadKind::Compose => remote::compose(&["restart"]),
        WorkloadKind::AttachedContainer => {
            refuse!("{name} runs in the foreground, where it ends with its command: run that again")
        }
        // While the lock is held, the agent does not take the stopped container for one that has ended.
        _ => format!("flock /run/sublet-attached docker restart {} >/dev/null", quoted(name)),
    };
    remote::check_settled(workload)?;
    remote::restart(context, workload, &script).await?;
    context.output.print(workload, |_| format!("{name} has restarted"))
}

impl Logs {
    async fn run(&self, context: &Context, workload: &WorkloadInfo) -> anyhow::Result<()> {
        if workload.state != WorkloadState::Ended {
            return remote::show(context, workload, &self.script(workload), Listing::Log, false).await;
        }
        if workload.exit_code.is_none() {
            note!(
                "the output of {} has ended with its machine; only the log of its start is kept",
                workload.name
            );
        }
        if self.since.is_some() || self.until.is_some() || self.timestamps {
            note(
                "warning: the kept lines have no times, so --since, --until and --timestamps have no effect",
            );
        }
        let first = workload.log.len().saturating_sub(self.tail.unwrap_or(ALL_LINES));
        context.output.print(&workload.log[first..].to_vec(), |lines| lines.join("\n"))
    }

    fn script(&self, workload: &WorkloadInfo) -> String {
        let mut words = vec!["logs".to_owned()];
        words.extend(self.follow.then(|| "--follow".to_owned()));
        words.extend(self.timestamps.then(|| "--timestamps".to_owned()));
        words.extend(self.tail.filter(|lines| *lines != ALL_LINES).map(|lines| format!("--tail={lines}")));
        words.extend(self.since.as_deref().map(|time| format!("--since={}", for_docker(time))));
        words.extend(self.until.as_deref().map(|time| format!("--until={}", for_docker(time))));
        match workload.kind {
            WorkloadKind::Compose => remote::compose(&words),
            _ => format!("docker {} {}", shell_words(&words), quoted(&workload.name)),
        }
    }
}

/// Docker knows no days or weeks.
fn for_docker(time: &str) -> String {
    let age = values::duration(time).ok().filter(|_| time.contains(['d', 'w']));
    age.map_or_else(|| time.to_owned(), |seconds| format!("{seconds}s"))
}

fn line_count(text: &str) -> anyhow::Result<usize> {
    if text == "all" {
        Ok(ALL_LINES)
    } else {
        text.parse().ok().context("expected a number of lines, or all")
    }
}

fn kind(workload: &WorkloadInfo) -> String {
    if workload.kind == WorkloadKind::Compose { "Compose project" } else { "container" }.to_owned()
}

fn state(workload: &WorkloadInfo) -> String {
    let serves = workload.machines.iter().any(|it| it.release.is_some());
    let state = if workload.state == WorkloadState::Failed && serves {
        WorkloadState::Running
    } else {
        workload.state
    };
    workload.exit_code.map_or(lower_case(state), |code| format!("exited with code {code}"))
}

fn listed(all: &[WorkloadInfo]) -> String {
    let problems = all.iter().filter_map(|one| Some(format!("\n{}: {}", one.name, one.problem.as_ref()?)));
    Table::of(all)
        .column("name", |one| &one.name)
        .column("kind", kind)
        .column("state", state)
        .column("release", |one| one.release.map(|number| number.to_string()).unwrap_or_default())
        .column("replicas", |one| {
            let serving = one.machines.iter().filter(|machine| machine.release.is_some()).count();
            format!("{serving}/{}", one.replicas.max(1))
        })
        .only_if(all.iter().any(|one| one.replicas > 1))
        .column("addresses", |one| one.addresses.join(" "))
        .or("no containers: start one with `sublet run IMAGE` or `sublet compose up`")
        + &problems.collect::<String>()
}

fn machine(WorkloadMachine { name, release, .. }: &WorkloadMachine, replicas: u32) -> String {
    match release {
        _ if replicas <= 1 => name.clone(),
        Some(number) => format!("{name}, with release {number}"),
        None => format!("{name}, which does not serve"),
    }
}

fn shown(workload: &WorkloadInfo) -> String {
    let name = &workload.name;
    let is_running = workload.state != WorkloadState::Ended;
    let facts = Facts::of("name", name)
        .row("kind", kind(workload))
        .row("state", state(workload))
        .rows("release", workload.release)
        .rows("address", &workload.addresses)
        .rows("problem", &workload.problem)
        .rows("warning", &workload.warning)
        .rows("lease", workload.lease)
        .rows("ends", workload.ends_at.filter(|_| is_running).map(values::time))
        .rows("machine", workload.machines.iter().map(|it| machine(it, workload.replicas)))
        .rows("costs", is_running.then(|| format!("see `sublet deploy show {name}`")));
    format!("{facts}\n\n{}", workload.log.join("\n"))
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn a_list_counts_the_replicas_that_serve_if_a_workload_has_several() {
        let (mut workload, mut serving) = (WorkloadInfo::default(), WorkloadMachine::default());
        serving.release = Some(1);
        (workload.replicas, workload.machines) = (1, vec![serving, WorkloadMachine::default()]);
        assert!(!listed(std::slice::from_ref(&workload)).contains("REPLICAS"));
        workload.replicas = 2;
        let list = listed(&[workload]);
        assert!(list.contains("REPLICAS") && list.contains(" 1/2"), "{list}");
    }

    #[test]
    fn the_options_of_logs_reach_docker_as_text() {
        let script = |words: &[&str]| {
            let command = Logs::augment_args(clap::Command::new("logs").no_binary_name(true));
            let logs = Logs::from_arg_matches(&command.try_get_matches_from(words).ok()?).unwrap();
            let mut workload = WorkloadInfo::default();
            workload.name.clone_from(&logs.name);
            Some(logs.script(&workload))
        };
        assert_eq!(
            script(&["web", "-tn", "5", "--since", "1h'; id", "--until", "$(id)"]).unwrap(),
            r"docker 'logs' '--timestamps' '--tail=5' '--since=1h'\''; id' '--until=$(id)' 'web'"
        );
        assert_eq!(script(&["web", "--since", "1d"]).unwrap(), "docker 'logs' '--since=86400s' 'web'");
        assert_eq!(script(&["web", "--tail", "all"]).unwrap(), "docker 'logs' 'web'");
        assert_eq!(script(&["web", "--tail", "few"]), None);
    }
}
