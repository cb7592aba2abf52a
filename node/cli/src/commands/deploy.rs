//! `sublet deploy …`: machines that a file describes, and the node keeps so.

use std::{collections::BTreeMap, future::ready, path::PathBuf, time::Duration};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use sublet_api::{
    client::ApiClient,
    deployments::{
        DeployedMachineInfo, DeployedMachineState, DeploymentEvent, DeploymentState, Document, PlannedGroup,
        TakeOver,
    },
    extras::{FullDeployment, FullPlan},
    pricing::with_rate_if_needed,
    types::Amount,
};
use sublet_base::{text_file, wall};
use sublet_infra::{MAX_DOCUMENT_BYTES, ReadOptions, Reading};
use sublet_market::{
    amount::{format_duration, format_hourly},
    pricing::{DollarRate, Price},
};

use super::{containers::function, price_limit};
use crate::{
    ask::{confirm, confirm_at_terminal},
    context::{Context, optional},
    findings,
    output::{daily, lower_case, note, provider_cell, short},
    table::{Facts, Table},
    values::{Id, time},
};

/// How often is looked at a deployment that somebody watches.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Events that are shown.
const SHOWN_EVENTS: usize = 8;

/// `sublet deploy …`
#[derive(Debug, Subcommand)]
pub(crate) enum Deploy {
    /// Preview the changes and cost of a deployment file.
    Plan {
        #[command(flatten)]
        source: Source,
    },
    /// Create or update a deployment from a file.
    ///
    /// The node rents the machines, replaces any that are lost, and pays for them within the budget.
    Apply {
        #[command(flatten)]
        source: Source,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
        /// Show progress until all machines are up.
        #[arg(long)]
        watch: bool,
    },
    /// List deployments, or show one with its machines.
    #[command(visible_alias = "ls")]
    Show {
        /// The deployment's name.
        name: Option<String>,
        /// Follow changes until Ctrl-C or the end of the deployment.
        #[arg(long, requires = "name")]
        watch: bool,
        /// Print the deployment's file instead, with all inputs filled in.
        #[arg(long, requires = "name", conflicts_with = "watch")]
        file: bool,
    },
    /// Close all machines of a deployment and delete it.
    Destroy {
        /// The deployment's name.
        name: String,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
        /// Show progress until the last machine is gone.
        #[arg(long)]
        watch: bool,
    },
    /// Add running machines to a deployment.
    ///
    /// Prints the deployment file that describes them.
    Import {
        /// Name of a new or existing deployment.
        name: String,
        /// Machine names, lease ids or id prefixes.
        #[arg(required = true, value_name = "LEASE")]
        leases: Vec<Id>,
        /// Skip the confirmation. Without a terminal, nothing is asked.
        #[arg(long, short)]
        yes: bool,
    },
    /// Print the TOSCA type definitions, for use in other tools.
    Types,
}

/// A file with what belongs to it.
#[derive(Debug, Args)]
pub(crate) struct Source {
    /// The deployment file (TOSCA Simple Profile in YAML 1.0 to 1.3), or `-` for stdin.
    file: PathBuf,
    /// Override the deployment name in the file.
    #[arg(long)]
    name: Option<String>,
    /// Set an input of the file (repeatable).
    #[arg(long = "input", value_parser = input, value_name = "NAME=VALUE")]
    inputs: Vec<(String, String)>,
    /// Maximum price of each machine that has no `max_price` in the file, such as 9/h or 0.05USD/h.
    #[arg(long, value_parser = price_limit::parse, value_name = "PRICE")]
    max_price: Option<Price>,
}

fn input(text: &str) -> anyhow::Result<(String, String)> {
    let (name, value) = text.split_once('=').context("write it as NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

impl Source {
    /// The document, read here first: its errors name the file and the line.
    async fn read(self, context: &Context) -> anyhow::Result<Document> {
        let Self { file, name, inputs, max_price } = self;
        let document = text_file::read_or_stdin(&file, MAX_DOCUMENT_BYTES)
            .with_context(|| format!("cannot read {}", file.display()))?;
        let inputs: BTreeMap<String, String> = inputs.into_iter().collect();
        let mut options = ReadOptions::new(name.as_deref(), &inputs);
        options.file_stem = file.file_stem().map(|stem| stem.to_string_lossy().into_owned());
        options.max_rate = price_limit::resolve(context, max_price).await?;
        let read_at = |rate: Option<DollarRate>| {
            let mut options = options.clone();
            options.usd_per_token = rate;
            ready(Reading::of(&document, &options))
        };
        let rate = async {
            let client = context.client().ok()?;
            optional(client.price_feed()).await?.usd_per_token
        };
        let read = with_rate_if_needed(read_at, Box::pin(rate)).await;
        let read = read.map_err(|errors| findings::refusal(&file, &errors))?;
        if max_price.is_none() {
            // The plan has its warnings.
            return Ok(Document { document, name: Some(read.template.name), inputs });
        }
        findings::warn(&file, &read.warnings);
        Ok(Document {
            document: read.template.to_yaml_with(&read.extras),
            name: None,
            inputs: BTreeMap::new(),
        })
    }
}

impl Deploy {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Plan { source } => {
                context.output.print(&context.client()?.plan(&source.read(context).await?).await?, planned)
            }
            Self::Apply { source, yes, watch } => {
                apply(context, &source.read(context).await?, yes, watch).await
            }
            Self::Show { name: None, .. } => {
                context.output.print(&context.client()?.deployments().await?, |all| listed(all))
            }
            Self::Show { name: Some(name), watch, file } => {
                let client = context.client()?;
                let found = client.deployment(&name).await?;
                if file {
                    return context.output.print(&found, |found| found.document.clone());
                }
                let found = if watch { follow(&client, found, |_| false).await? } else { found };
                context.output.print(&found, shown)
            }
            Self::Destroy { name, yes, watch } => {
                let client = context.client()?;
                let found = client.deployment(&name).await?;
                note(destroyed(&name, machines(&found)));
                confirm(yes)?;
                let ending = client.destroy_deployment(&name).await?;
                let ending = if watch { follow(&client, ending, |_| false).await? } else { ending };
                context
                    .output
                    .print(&ending, |_| format!("{name} is being destroyed; unused funds are refunded"))
            }
            Self::Import { name, leases, yes } => import(context, &name, &leases, yes).await,
            Self::Types => context.output.print(&sublet_infra::TYPES, |types| (*types).to_owned()),
        }
    }
}

/// What `destroy` is about to do. A bid that still looks for a provider has no machine and no disk.
fn destroyed<'a>(name: &str, all: impl Iterator<Item = &'a DeployedMachineInfo>) -> String {
    let (machines, disks) = match all.filter(|one| one.state != DeployedMachineState::Looking).count() {
        1 => ("the machine".to_owned(), "its disk"),
        count => (format!("{count} machines"), "their disks"),
    };
    format!("ends {machines} of {name}, and deletes all data on {disks} outside volumes")
}

/// A deployment pays for its machines without an end, so that is quoted.
async fn import(context: &Context, name: &str, named: &[Id], yes: bool) -> anyhow::Result<()> {
    let client = context.client()?;
    let mut leases = Vec::new();
    let mut rate = 0_u64;
    for machine in named {
        let id = context.lease_id(machine).await?;
        if !leases.contains(&id) {
            leases.push(id);
            rate = rate.saturating_add(optional(client.lease(id)).await.map_or(0, |lease| lease.rate));
        }
    }
    note!(
        "{name} renews and replaces {} machine(s) from your Market balance, which costs {} a day now, until `sublet deploy \
         destroy {name}`",
        leases.len(),
        daily(rate, 1)
    );
    confirm_at_terminal(yes)?;
    let taken = client.import_machines(name, &TakeOver { leases }).await?;
    context.output.print(&taken, |taken| taken.document.clone())
}

/// Shows what a document would change and cost, and makes it so.
pub(crate) async fn apply(
    context: &Context,
    document: &Document,
    yes: bool,
    watch: bool,
) -> anyhow::Result<()> {
    let client = context.client()?;
    let plan = client.plan(document).await?;
    note(planned(&plan));
    if !plan.changes.is_empty() || !plan.extras.lost_disks.is_empty() {
        confirm(yes)?;
    }
    let applied = client.apply_deployment(document).await?;
    let applied = if watch { follow(&client, applied, is_settled).await? } else { applied };
    context.output.print(&applied, |applied| {
        format!("{}\nfollow it:  sublet deploy show {} --watch", shown(applied), applied.name)
    })
}

/// Tells what happens to a deployment until it is `done` or gone, or somebody presses Ctrl-C. Gives how it was last.
async fn follow(
    client: &ApiClient,
    mut last: FullDeployment,
    done: impl Fn(&FullDeployment) -> bool,
) -> anyhow::Result<FullDeployment> {
    let (mut told, mut trouble) = (last.events.last().cloned(), None);
    told.iter().map(event_line).for_each(note);
    while !done(&last) {
        tokio::select! {
            _ = tokio::signal::ctrl_c() => break,
            () = tokio::time::sleep(LOOK_EVERY) => {}
        }
        let all = client.deployments().await?;
        let Some(now) = all.into_iter().find(|one| one.name == last.name) else { break };
        let known = now
            .events
            .iter()
            .position(|event| Some(event) == told.as_ref())
            .map_or(0, |at| at.saturating_add(1));
        now.events.iter().skip(known).map(event_line).for_each(note);
        if now.trouble != trouble {
            now.trouble.iter().for_each(|trouble| note!("! {trouble}"));
            trouble.clone_from(&now.trouble);
        }
        told = now.events.last().cloned();
        last = now;
    }
    Ok(last)
}

fn is_settled(deployment: &FullDeployment) -> bool {
    deployment.state == DeploymentState::Running
}

fn planned(plan: &FullPlan) -> String {
    let lost = plan.extras.lost_disks.iter().map(|lost| {
        let then = if lost.replaced { "is replaced by a machine with an empty disk" } else { "ends" };
        format!("DELETES A DISK: {} {then}", lost.host_name)
    });
    let mut lines: Vec<String> = lost.collect();
    lines.push(if plan.changes.is_empty() {
        format!("{}: nothing changes", plan.name)
    } else {
        format!("{}:\n  {}", plan.name, plan.changes.join("\n  "))
    });
    lines.extend(
        plan.extras.new_machines.iter().map(|(group, what)| format!("  each new machine of {group}: {what}")),
    );
    let grown =
        |group: &PlannedGroup| plan.extras.most_machines.get(&group.group).copied().unwrap_or(group.machines);
    let groups = Table::of(&plan.groups)
        .column("group", |group| &group.group)
        .column("machines", |group| match grown(group) {
            most if most > group.machines => format!("{}, up to {most}", group.machines),
            _ => group.machines.to_string(),
        })
        .column("from, each", |group| group.cheapest.map_or_else(|| "no offer now".to_owned(), format_hourly))
        .column("at most", |group| format_hourly(group.most));
    lines.push(groups.to_string());
    let (mut now, mut most) = (0_u64, 0_u64);
    for group in &plan.groups {
        now = now.saturating_add(group.cheapest.unwrap_or(group.most).saturating_mul(group.machines.into()));
        most = most.saturating_add(group.most.saturating_mul(grown(group).into()));
    }
    lines.push(format!("costs {} a day now, at most {}", daily(now, 1), daily(most, 1)));
    let budgets = function::text::budget(plan.budget_total, plan.budget_per_day);
    lines.extend(budgets.map(|budgets| format!("budget: {budgets}; never more")));
    lines.extend(plan.groups.iter().filter_map(|group| {
        let far = crate::formats::far_above_market(group.most, group.cheapest?)?;
        Some(format!("warning: {}: {far}", group.group))
    }));
    lines.extend(plan.warnings.iter().map(|warning| format!("warning: {warning}")));
    lines.join("\n")
}

fn listed(all: &[FullDeployment]) -> String {
    Table::of(all)
        .column("name", |one| &one.name)
        .column("state", |one| lower_case(one.state))
        .column("machines", |one| {
            let up = machines(one).filter(|machine| machine.state == DeployedMachineState::Up).count();
            format!("{up}/{}", one.groups.iter().map(|group| group.wanted).sum::<u32>())
        })
        .column("cost with prepayments", |one| one.spent.about())
        .or("no deployments: describe one in a file and run `sublet deploy apply FILE`")
}

fn machines(deployment: &FullDeployment) -> impl Iterator<Item = &DeployedMachineInfo> {
    deployment.groups.iter().flat_map(|group| &group.machines)
}

fn machine_table(deployment: &FullDeployment) -> Table<&DeployedMachineInfo> {
    Table::of(machines(deployment))
        .column("machine", |machine| &machine.host_name)
        .column("state", |machine| match machine.state {
            DeployedMachineState::Looking => "looking for a provider",
            DeployedMachineState::Starting => "starting",
            DeployedMachineState::Up if machine.current => "up",
            DeployedMachineState::Up => "up, to be replaced",
            DeployedMachineState::Leaving => "leaving",
        })
        .column("provider", |machine| provider_cell(machine.provider))
        .column("price", |machine| format_hourly(machine.rate))
        .column("lease", |machine| short(&machine.lease))
}

fn event_line(event: &DeploymentEvent) -> String {
    format!("{}  {}", time(event.at), event.text)
}

fn shown(deployment: &FullDeployment) -> String {
    let limit = |budget: Option<Amount>| budget.map(|budget| format!(" of {budget}")).unwrap_or_default();
    let groups = deployment.groups.iter();
    let groups =
        groups.map(|it| format!("{}: {} machines, from {} to {}", it.group, it.wanted, it.min, it.max));
    let paid_until = deployment.extras.paid_until.map(|until| {
        let left = format_duration(until.saturating_sub(wall::unix_seconds()) / 60 * 60);
        format!("{}: it runs for {left} without this node", time(until))
    });
    let notes =
        machines(deployment).filter_map(|it| Some(format!("{}: {}", it.host_name, it.trouble.as_ref()?)));
    let outputs = deployment.outputs.iter();
    let outputs = outputs.map(|(name, it)| format!("{name} = {}", it.as_deref().unwrap_or("not known yet")));
    let facts = Facts::of("deployment", &deployment.name)
        .row("state", lower_case(deployment.state))
        .row("today", deployment.spent_today.about() + &limit(deployment.budget_per_day))
        .row("in all", deployment.spent.about() + &limit(deployment.budget_total))
        .rows("group", groups)
        .rows("paid until", paid_until)
        .rows("note", notes)
        .rows("problem", &deployment.trouble)
        .rows("output", outputs);
    let skipped = deployment.events.len().saturating_sub(SHOWN_EVENTS);
    let events: Vec<String> = deployment.events.iter().skip(skipped).map(event_line).collect();
    format!("{facts}\n\n{}\n\n{}", machine_table(deployment), events.join("\n"))
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    #[test]
    fn destroy_counts_no_bid_as_a_machine() {
        use DeployedMachineState::{Leaving, Looking, Starting, Up};
        let all = [Looking, Up, Starting, Leaving].map(|state| DeployedMachineInfo {
            host_name: "web-1".into(),
            lease: B256::ZERO,
            state,
            current: true,
            provider: None,
            rate: 0,
            trouble: None,
        });
        assert!(destroyed("shop", all.iter().take(2)).starts_with("ends the machine of shop"));
        assert!(destroyed("shop", all.iter()).starts_with("ends 3 machines of shop"));
    }
}
