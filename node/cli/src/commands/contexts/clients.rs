//! The node's side: `sublet context invite`, `clients` and `revoke`.

use std::time::Duration;

use clap::Args;
use sublet_api::{
    contexts::{Code, ContextInfo, ContextState, InvitationRequest},
    types::{Amount, Scope},
};

use crate::{
    context::Context,
    formats::is_local,
    output::{lower_case, note, or_empty},
    table::Table,
    values::{self, time},
};

#[derive(Debug, Args)]
pub(crate) struct Invite {
    /// What this node calls the other computer, from a-z, 0-9 and -; by default a random name.
    ///
    /// An unused code for the same name stops working.
    name: Option<String>,
    /// What the context may do.
    ///
    /// read views the node; trade buys, sells and uses machines with the funds in the Market; wallet also deposits, withdraws, manages
    /// volumes and invites others.
    #[arg(long, default_value = "trade", value_parser = values::scope(), value_name = "SCOPE")]
    scope: Scope,
    /// Limit the total cost of the context's leases (scope trade only).
    ///
    /// The context then sees and uses only its own machines and workloads.
    #[arg(long, value_parser = values::some_amount, value_name = "AMOUNT")]
    budget: Option<u128>,
    /// How long the code can be used, from 1m to 7d.
    #[arg(long, default_value = "15m", value_parser = values::lifetime, value_name = "DURATION")]
    valid_for: Duration,
    /// How long the context lasts, from 1m to 366d; by default until it is revoked.
    #[arg(long = "for", value_parser = values::lifetime, value_name = "DURATION")]
    lifetime: Option<Duration>,
}

impl Invite {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let mut request = InvitationRequest::new(self.scope);
        request.name = self.name;
        request.budget = self.budget.map(Amount);
        request.valid_for = Some(self.valid_for.as_secs());
        request.expires_in = self.lifetime.map(|lifetime| lifetime.as_secs());
        let invitation = context.client()?.create_invitation(&request).await?;
        let invited = &invitation.context;
        note!(
            "invited {} with {}. The code works once, until {}, for whoever has it: run `sublet context add NAME CODE` on the \
             other computer",
            invited.name,
            rights(invited),
            time(invited.valid_until)
        );
        if invitation.code.parse().is_ok_and(|code| works_only_here(&code)) {
            note!(
                "warning: the code works only on this computer: set p2p.listen in node.toml to an address that others reach"
            );
        }
        context.output.print(&invitation, |invitation| &invitation.code)
    }
}

/// Whether no other computer reaches the node, or a peer that leads to it.
fn works_only_here(code: &Code) -> bool {
    let mut all = code.addresses.iter().chain(&code.peers);
    all.all(|bytes| bytes.clone().try_into().is_ok_and(|address| is_local(&address)))
}

/// `the scope trade and a budget of 5 CTK`
pub(super) fn rights(info: &ContextInfo) -> String {
    let budget = or_empty(info.budget.map(|budget| format!(" and a budget of {budget}")));
    format!("the scope {}{budget}", info.scope.as_str())
}

pub(super) async fn list(context: &Context) -> anyhow::Result<()> {
    let all = context.client()?.contexts().await?;
    let end = |one: &ContextInfo| match one.state {
        ContextState::Invited => Some(one.valid_until),
        _ => one.expires_at,
    };
    context.output.print(&all, |all| {
        Table::within(context.room(), all)
            .column("name", |one| &one.name)
            .column("state", |one| lower_case(one.state))
            .column("scope", |one| one.scope.as_str())
            .optional("budget", 1, |one| or_empty(one.budget))
            .optional("last used", 2, |one| or_empty(one.used_at.map(time)))
            .optional("ends", 3, |one| or_empty(end(one).map(time)))
            .optional("invited by", 4, |one| or_empty(one.invited_by.as_ref()))
            .sparse()
            .or(format!(
                "no other computer may use this node: invite one with `{}`",
                context.command("context invite")
            ))
    })
}

pub(super) async fn revoke(context: &Context, name: &str) -> anyhow::Result<()> {
    let revoked = context.client()?.revoke_context(name).await?;
    context.output.print(&revoked, |revoked| {
        if revoked.contexts.is_empty() {
            return format!("{name} had ended already");
        }
        let contexts = revoked.contexts.iter().map(|name| format!("revoked the context {name}\n"));
        let tokens = revoked.tokens.iter().map(|name| format!("revoked the token {name}\n"));
        let ended: String = contexts.chain(tokens).collect();
        format!("{ended}machines and workloads go on: see `{}`", context.command("ps"))
    })
}
