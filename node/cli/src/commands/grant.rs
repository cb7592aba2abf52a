//! `sublet grant`: roles on leases for others.

use alloy_primitives::Address;
use anyhow::Context as _;
use clap::Subcommand;
use sublet_api::types::{Amount, GrantInfo, HoldingInfo, NewGrant};
use sublet_market::Roles;

use crate::{
    context::Context,
    output::note,
    table::Table,
    values::{self, Id, time},
};

/// Give, list, take back.
#[derive(Debug, Subcommand)]
pub(crate) enum GrantCommand {
    /// Grant an account roles on one of your leases.
    ///
    /// The roles replace any that the account has, and take effect within one block.
    Add {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The grantee: an organisation, or an account as shown by its `sublet wallet address`.
        #[arg(long, value_name = "ACCOUNT")]
        to: Address,
        /// Comma-separated roles: view, ssh, operate, pay.
        ///
        /// view reads the logs; ssh logs in and reaches ports; operate stops, starts and reboots; pay extends the
        /// lease with your money.
        #[arg(long, value_name = "ROLES", default_value = "view,ssh")]
        role: Roles,
        /// How long it is valid, such as 8h; by default until the lease ends.
        #[arg(long = "for", value_name = "DURATION", value_parser = values::duration)]
        duration: Option<u32>,
        /// Require the user of the roles to hold this amount of a token, in its smallest unit.
        #[arg(long, value_name = "TOKEN:AMOUNT", value_parser = holding)]
        holding: Option<HoldingInfo>,
    },
    /// List the grants on a lease, or your roles on other accounts' leases.
    List {
        /// Machine name, lease id or id prefix.
        lease: Option<Id>,
    },
    /// Revoke all of an account's roles on a lease.
    ///
    /// Its connections are closed within one block.
    Revoke {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The account whose roles are revoked.
        account: Address,
    },
}

fn holding(text: &str) -> anyhow::Result<HoldingInfo> {
    let read = || {
        let (token, amount) = text.split_once(':')?;
        Some(HoldingInfo { token: token.parse().ok()?, at_least: Amount(amount.parse().ok()?) })
    };
    read().with_context(|| {
        format!("'{text}' is not a valid condition: give the token's address and a whole number, as 0x…:1")
    })
}

impl GrantCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        match self {
            Self::Add { lease, to: account, role: roles, duration: seconds, holding } => {
                note("waiting for the chain…");
                let body = NewGrant { account, roles, seconds, holding };
                let all = client.add_grant(context.lease_id(&lease).await?, &body).await?;
                context.output.print(&all, |all| {
                    let id = all.first().map(|one| one.lease.to_string()).unwrap_or_default();
                    let command = if roles.has(Roles::SSH) { "ssh" } else { "lease show" };
                    format!(
                        "{account} has the roles {roles} on this lease; there, try `sublet {command} {id}`"
                    )
                })
            }
            Self::List { lease: Some(lease) } => {
                let all = client.lease_grants(context.lease_id(&lease).await?).await?;
                context.output.print(&all, |all| list(all, |one| one.account.to_string(), "account"))
            }
            Self::List { lease: None } => {
                let all = client.grants().await?;
                context.output.print(&all, |all| list(all, |one| one.lease.to_string(), "lease"))
            }
            Self::Revoke { lease, account } => {
                note("waiting for the chain…");
                let left = client.revoke_grant(context.lease_id(&lease).await?, account).await?;
                context
                    .output
                    .print(&left, |_| format!("{account} has no roles of its own on this lease any more"))
            }
        }
    }
}

fn list(all: &[GrantInfo], name: impl Fn(&GrantInfo) -> String, heading: &str) -> String {
    let condition = |held: HoldingInfo| format!("has {} of {}", held.at_least.0, held.token);
    Table::of(all)
        .column(heading, name)
        .column("roles", |one| one.roles)
        .column("until", |one| match one.until {
            Some(until) if one.over => format!("over since {}", time(until)),
            Some(until) => time(until),
            None => "the lease's end".to_owned(),
        })
        .column("only while holding", |one| one.holding.map(condition).unwrap_or_default())
        .or("no grants: a lease's buyer makes one with `sublet grant add LEASE --to ACCOUNT`")
}
