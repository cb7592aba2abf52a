//! `sublet function`

pub(super) mod address;
mod deploy;
pub(super) mod limits;
pub(super) mod order;
pub(crate) mod text;

use std::time::Duration;

use clap::Subcommand;
use sublet_api::functions::FunctionInfo;

use super::{launch, workload_name};
use crate::{ask::confirm, context::Context, output::note};

const POLL: Duration = Duration::from_millis(500);

#[derive(Debug, Subcommand)]
pub(crate) enum Function {
    /// Give a web server an address, and machines only while it has requests. Deploying a name again updates it.
    Deploy(Box<deploy::Deploy>),
    /// Change a function's scaling or budgets, without restarting its servers.
    Set {
        /// The function.
        name: String,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        limits: Box<limits::LimitArgs>,
    },
    /// List the functions.
    List,
    /// Show a function's address, machines, requests and cost.
    Show {
        /// The function.
        name: String,
    },
    /// Show the last output of its machines, and of one that has failed.
    Logs {
        /// The function.
        name: String,
    },
    /// Remove it with its address. Its machines finish their requests first.
    #[command(visible_alias = "delete")]
    Rm {
        /// The function.
        name: String,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

impl Function {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.running().await?;
        match self {
            Self::Deploy(command) => command.run(context, &client).await,
            Self::Set { name, yes, limits } => {
                let before = client.show_function(&workload_name(&name)).await?;
                let limits = limits.change(&before);
                let budget = text::budget(limits.budget, limits.daily_budget);
                note!(
                    "{}: {}\n  budget: {}",
                    before.name,
                    text::scaling(limits.scaling),
                    budget.as_deref().unwrap_or("none")
                );
                for group in launch::stored(&client, &before.name).await?.template.groups.values() {
                    note(text::daily_cost(limits.scaling, group.max_rate));
                }
                context.note_spending();
                confirm(yes)?;
                context.output.print(&client.set_function_limits(&before.name, &limits).await?, text::shown)
            }
            Self::List => context.output.print(&client.functions().await?, |all| text::listed(all)),
            Self::Show { name } => {
                context.output.print(&client.show_function(&workload_name(&name)).await?, text::shown)
            }
            Self::Logs { name } => context
                .output
                .print(&client.function_logs(&workload_name(&name)).await?, |all| text::logs(all)),
            Self::Rm { name, yes } => {
                let found = client.show_function(&workload_name(&name)).await?;
                note!(
                    "removes {} with its address, and waits until its {} machine(s) have ended",
                    found.name,
                    found.machines
                );
                context.note_spending();
                confirm(yes)?;
                let ended = client.remove_function(&found.name).await?;
                let is_ending = |it: &FunctionInfo| it.name == ended.name && it.state == ended.state;
                while client.functions().await?.iter().any(is_ending) {
                    tokio::time::sleep(POLL).await;
                }
                context.output.print(&ended, |it| format!("{} is removed", it.name))
            }
        }
    }
}
