//! `sublet model`. A model is a function, so most of its commands are a function's.

mod batch;
mod machine;
mod serve;
mod text;

use std::collections::BTreeMap;

use clap::Subcommand;
use sublet_api::{
    client::ApiClient,
    functions::FunctionInfo,
    models::{ModelAccess, NewModelKey},
};
use sublet_base::ssh::shell_words;

use super::{
    function::{Function, limits::LimitArgs},
    workload_name,
};
use crate::{context::Context, errors::refuse};

#[derive(Debug, Subcommand)]
pub(crate) enum Model {
    /// Serve a model behind OpenAI's API, and print the variables for its SDKs. Serving a name again updates it.
    Serve(Box<serve::Serve>),
    /// Answer a file of prompts in a batch job.
    Batch(Box<batch::Batch>),
    /// Print the variables for OpenAI's SDKs.
    Env {
        /// The model.
        name: String,
        /// Replace its key first. The old one stops working at once.
        #[arg(long)]
        new_key: bool,
    },
    /// Change a model's scaling or budgets, without restarting its engines.
    #[command(
        mut_arg("min", |flag| flag.help("Machines that stay without requests")),
        mut_arg("max", |flag| flag.help("The most machines")),
        mut_arg("concurrency", |flag| flag.help("Requests that go to one machine at a time; its engine queues those beyond the value that it started with")),
        mut_arg("start_timeout", |flag| flag.help("How long the downloads and the engine's start may take")),
    )]
    Set {
        /// The model.
        name: String,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        limits: Box<LimitArgs>,
    },
    /// List the models.
    #[command(visible_alias = "list")]
    Ls,
    /// Show a model's machines and cost, and its speed at each provider.
    Show {
        /// The model.
        name: String,
    },
    /// Show the last output of its engines, and of one that has failed.
    Logs {
        /// The model.
        name: String,
    },
    /// Remove it with its address. Its machines finish their requests first.
    Rm {
        /// The model.
        name: String,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

impl Model {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.running().await?;
        let function = match self {
            Self::Serve(command) => return Box::pin(command.run(context, &client)).await,
            Self::Batch(command) => return Box::pin(command.run(context, &client)).await,
            Self::Env { name, new_key } => {
                let name = known(&client, &name).await?;
                let access = match new_key {
                    true => client.set_model_key(&name, &NewModelKey::default()).await?,
                    false => client.model_access(&name).await?,
                };
                return print_variables(context, access);
            }
            Self::Ls => return context.output.print(&all(&client).await?, |all| text::listed(all)),
            Self::Set { name, yes, limits } => {
                Function::Set { name: known(&client, &name).await?, yes, limits }
            }
            Self::Show { name } => Function::Show { name: known(&client, &name).await? },
            Self::Logs { name } => Function::Logs { name: known(&client, &name).await? },
            Self::Rm { name, yes } => Function::Rm { name: known(&client, &name).await?, yes },
        };
        Box::pin(function.run(context)).await
    }
}

async fn all(client: &ApiClient) -> anyhow::Result<Vec<FunctionInfo>> {
    Ok(client.functions().await?.into_iter().filter(|it| it.model.is_some()).collect())
}

/// The name of the model that is `given`.
async fn known(client: &ApiClient, given: &str) -> anyhow::Result<String> {
    let name = workload_name(given);
    if all(client).await?.iter().all(|it| it.name != name) {
        refuse!("there is no model {given:?}: see `sublet model ls`");
    }
    Ok(name)
}

fn print_variables(context: &Context, access: ModelAccess) -> anyhow::Result<()> {
    let variables = BTreeMap::from([
        ("OPENAI_API_KEY", access.api_key),
        ("OPENAI_BASE_URL", access.base_url),
        ("OPENAI_MODEL", access.model),
    ]);
    let line = |(name, value): (_, &String)| format!("export {name}={}\n", shell_words(&[value]));
    context.output.print(&variables, |all| all.iter().map(line).collect::<String>())
}
