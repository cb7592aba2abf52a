//! `sublet sandbox key`, and the variables that point E2B's SDKs at the node.

use std::collections::BTreeMap;

use clap::Subcommand;
use sublet_api::{
    client::ApiClient,
    sandboxes::{DOMAIN, SandboxKeyRequest},
};

use super::text;
use crate::{
    commands::containers::pool::budgets::{Limit, limit},
    context::Context,
    errors::refuse,
    values,
};

/// The key that is made when it is first needed.
pub(super) const DEFAULT: &str = "default";

#[derive(Debug, Subcommand)]
pub(crate) enum Key {
    /// Create a key, or change its budget, and print it.
    Add {
        /// What to call it.
        name: String,
        /// The most that its sandboxes may cost in all; `none` removes the limit.
        #[arg(long, value_parser = |text: &str| limit(text, values::some_amount), value_name = "AMOUNT")]
        budget: Option<Limit>,
    },
    /// List the keys, and what each has used.
    #[command(visible_alias = "list")]
    Ls,
    /// Remove a key with its sandboxes.
    Rm {
        /// The key.
        name: String,
    },
}

impl Key {
    pub(super) async fn run(self, context: &Context, client: &ApiClient) -> anyhow::Result<()> {
        match self {
            Self::Add { name, budget } => {
                let mut request = SandboxKeyRequest::default();
                let before = client.sandbox_keys().await?.into_iter().find(|it| it.name == name);
                request.budget = budget.map_or(before.and_then(|it| it.budget), |it| it.0);
                context.output.print(&client.set_sandbox_key(&name, &request).await?, |it| &it.secret)
            }
            Self::Ls => context.output.print(&client.sandbox_keys().await?, |all| text::keys(all)),
            Self::Rm { name } => context
                .output
                .print(&client.remove_sandbox_key(&name).await?, |it| format!("{} is removed", it.name)),
        }
    }
}

pub(super) async fn print_variables(context: &Context, client: &ApiClient, name: &str) -> anyhow::Result<()> {
    let port = client.sandbox_pool().await?.options.port;
    let key = match client.sandbox_keys().await?.into_iter().find(|it| it.name == name) {
        Some(key) => key,
        None if name == DEFAULT => client.set_sandbox_key(name, &SandboxKeyRequest::default()).await?,
        None => refuse!("there is no key {name:?}: create it with `sublet sandbox key add`"),
    };
    let url = format!("http://127.0.0.1:{port}");
    let variables = BTreeMap::from([
        ("E2B_API_KEY", key.secret),
        ("E2B_API_URL", url.clone()),
        ("E2B_DOMAIN", format!("{DOMAIN}:{port}")),
        ("E2B_SANDBOX_URL", url),
    ]);
    let line =
        |(name, value): (_, &String)| format!("export {name}={}\n", sublet_base::ssh::shell_words(&[value]));
    context.output.print(&variables, |all| all.iter().map(line).collect::<String>())
}
