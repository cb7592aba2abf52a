//! `sublet grant`: roles on leases for others.

use alloy_primitives::Address;
use clap::Subcommand;
use sublet_api::types::{Amount, GrantInfo, HoldingInfo, NewGrant};
use sublet_market::Roles;

use crate::{
    context::Context,
    output::{note, table},
    values::{self, time},
};

/// Give, list, take back.
#[derive(Debug, Subcommand)]
pub(crate) enum GrantCommand {
    /// Give an account roles on a lease that you buy, in place of those that it has. They count within a block.
    Add {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// Who: an account, as `sublet wallet address` prints it there, or an organisation.
        #[arg(long, value_name = "ACCOUNT")]
        to: Address,
        /// What for, with commas between them: view (read the console), ssh (log in, reach ports), operate (stop, start,
        /// reboot), pay (prolong the lease with your money).
        #[arg(long, value_name = "ROLES", default_value = "view,ssh")]
        role: Roles,
        /// For how long, for example 8h; by default as long as the lease lasts.
        #[arg(long = "for", value_name = "DURATION", value_parser = values::duration)]
        duration: Option<u32>,
        /// Only while whoever uses them has so much of a token, in its smallest unit.
        #[arg(long, value_name = "TOKEN:AMOUNT", value_parser = holding)]
        holding: Option<HoldingInfo>,
    },
    /// List who has roles on a lease; without one, on which leases of others you have some.
    List {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: Option<String>,
    },
    /// Take all roles of an account on a lease back. Its connections end within a block.
    Revoke {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// Whose.
        account: Address,
    },
}

fn holding(text: &str) -> Result<HoldingInfo, String> {
    let read = || {
        let (token, amount) = text.split_once(':')?;
        Some(HoldingInfo { token: token.parse().ok()?, at_least: Amount(amount.parse().ok()?) })
    };
    read().ok_or_else(|| {
        format!("'{text}' is no condition: give the token's address and a whole number, as 0x…:1")
    })
}

impl GrantCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        match self {
            Self::Add { lease, to: account, role: roles, duration: seconds, holding } => {
                note("waiting for the chain…");
                let body = NewGrant { account, roles, seconds, holding };
                let all: Vec<GrantInfo> = client.add_grant(context.lease_id(&lease).await?, &body).await?;
                context.output.print(&all, |all| {
                    let id = all.first().map(|one| one.lease.to_string()).unwrap_or_default();
                    format!("{account} has the roles {roles} on this lease; there, `sublet ssh {id}` logs in")
                })
            }
            Self::List { lease: Some(lease) } => {
                let all: Vec<GrantInfo> = client.lease_grants(context.lease_id(&lease).await?).await?;
                context.output.print(&all, |all| list(all, |one| one.account.to_string(), "account"))
            }
            Self::List { lease: None } => {
                let all: Vec<GrantInfo> = client.grants().await?;
                context.output.print(&all, |all| list(all, |one| one.lease.to_string(), "lease"))
            }
            Self::Revoke { lease, account } => {
                note("waiting for the chain…");
                let left: Vec<GrantInfo> =
                    client.revoke_grant(context.lease_id(&lease).await?, account).await?;
                context
                    .output
                    .print(&left, |_| format!("{account} has no roles of its own on this lease any more"))
            }
        }
    }
}

fn list(all: &[GrantInfo], name: impl Fn(&GrantInfo) -> String, heading: &str) -> String {
    if all.is_empty() {
        return "no grants: a lease's buyer makes one with `sublet grant add LEASE --to ACCOUNT`".into();
    }
    let row = |one: &GrantInfo| {
        let until = match one.until {
            Some(until) if one.over => format!("over since {}", time(until)),
            Some(until) => time(until),
            None => "the lease's end".to_owned(),
        };
        let condition = one.holding.map(|held| format!("has {} of {}", held.at_least.0, held.token));
        vec![name(one), one.roles.to_string(), until, condition.unwrap_or_default()]
    };
    table(&[heading, "roles", "until", "while whoever uses it"], all.iter().map(row))
}
