//! `sublet token`

use clap::Subcommand;
use sublet_api::{
    extras::FullToken,
    programs::TokenRequest,
    types::{Amount, NewToken, Scope},
};

use crate::{
    context::Context,
    output::or_empty,
    table::Table,
    values::{self, time},
};

/// Tokens of the local API for other programs: each with a scope and an end.
#[derive(Debug, Subcommand)]
pub(crate) enum Token {
    /// Create an API token.
    ///
    /// The token is printed only once.
    Create {
        /// The token's name, from a-z, 0-9 and -.
        #[arg(long, default_value = "token", value_name = "NAME")]
        name: String,
        /// What the token may do: read, trade or wallet.
        ///
        /// read views everything; trade buys, sells and uses machines with the funds in the Market; wallet allows
        /// everything.
        #[arg(long, value_parser = values::scope(), value_name = "SCOPE")]
        scope: Scope,
        /// How long the token is valid, from 1m to 366d.
        #[arg(long, default_value = "30d", value_parser = values::lifetime, value_name = "DURATION")]
        expires: std::time::Duration,
        /// Limit the total cost of the token's leases (scope trade only).
        ///
        /// The token can then see and use only its own machines.
        #[arg(long, value_parser = values::some_amount, value_name = "AMOUNT")]
        budget: Option<u128>,
    },
    /// List API tokens.
    List,
    /// Revoke an API token immediately.
    Revoke {
        /// The token's name.
        name: String,
    },
}

impl Token {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        match self {
            Self::Create { name, scope, expires, budget } => {
                let new = NewToken { name, scope, expires_in: expires.as_secs() };
                let mut new = TokenRequest::from(new);
                new.budget = budget.map(Amount);
                context.output.print(&client.create_token(&new).await?, |made| made.token.clone())
            }
            Self::List => context.output.print(&client.tokens().await?, |tokens| list(tokens)),
            Self::Revoke { name } => {
                let gone = client.revoke_token(&name).await?;
                context.output.print(&gone, |gone| format!("the token {} is refused from now on", gone.name))
            }
        }
    }
}

fn list(tokens: &[FullToken]) -> String {
    Table::of(tokens)
        .column("name", |token| &token.name)
        .column("scope", |token| token.scope.as_str())
        .column("created", |token| time(token.created_at))
        .column("ends", |token| time(token.expires_at))
        .column("budget", |token| or_empty(token.extras.budget))
        .or("no tokens other than the home's own: make one with `sublet token create --scope read`")
}
