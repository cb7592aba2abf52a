//! `sublet provider who`, `block`, `unblock` and `blocks`

use std::collections::BTreeSet;

use alloy_primitives::Address;
use clap::Args;
use sublet_api::abuse::{BlockInfo, BlockRequest, WhoAnswer, WhoMatch, WhoQuery};

use crate::{
    context::Context,
    errors::refuse,
    output::or_empty,
    table::{Facts, Table},
    values::{self, time},
};

#[derive(Debug, Args)]
pub(crate) struct Who {
    /// What the complaint names: an address or a host name, with or without a port, or a URL.
    #[arg(value_name = "ADDRESS[:PORT]")]
    endpoint: String,
    /// When it happened, with its zone: 2027-01-08T10:15:00Z, a date of a mail header or an access log, or Unix seconds. The
    /// default is now.
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    /// How long before and after that time to search; at most 48h.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = values::duration)]
    within: u32,
}

impl Who {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let mut query = WhoQuery::default();
        query.endpoint = self.endpoint;
        query.at = self.at;
        query.within = Some(self.within);
        let answer = context.client()?.who(&query).await?;
        context.output.print(&answer, |answer| report(answer, |arguments| context.command(arguments)))
    }
}

/// The answer in paragraphs: the verdict, each tenant, and the notes. `command` completes a command line.
fn report(answer: &WhoAnswer, command: impl Fn(&str) -> String) -> String {
    let verdict = match answer.verdict.as_str() {
        "one" => "one tenant matches",
        "several" => "several tenants match",
        "possible" => "no tenant matches for certain",
        _ => "no tenant matches",
    };
    let mut parts = vec![format!("{verdict} between {} and {}", time(answer.from), time(answer.until))];
    let mut seen = BTreeSet::new();
    for tenant in answer.matches.iter().filter(|it| seen.insert((it.lease, it.buyer))) {
        let records = answer.matches.iter().filter(|it| (it.lease, it.buyer) == (tenant.lease, tenant.buyer));
        let isolate = tenant.lease.filter(|_| tenant.running).map(|lease| format!("lease isolate {lease}"));
        let block = tenant.buyer.filter(|_| !tenant.blocked).map(|buyer| format!("provider block {buyer}"));
        // No command is suggested against a tenant that is only not ruled out.
        let next = isolate.into_iter().chain(block).filter(|_| tenant.exact).map(|line| command(&line));
        let facts = Facts::of(
            "lease",
            tenant.lease.map_or_else(|| "none: a function or service".to_owned(), |it| it.to_string()),
        )
        .row("buyer", buyer(tenant))
        .rows(
            if tenant.exact { "match" } else { "possible" },
            records.map(|it| format!("{}, {}", it.what, period(it))),
        )
        .rows("next", next);
        parts.push(facts.to_string());
    }
    if !answer.machines.is_empty() {
        let table =
            Table::of(&answer.machines).column("lease", |it| or_empty(it.lease)).column("buyer", buyer);
        parts.push(format!("machines of that time:\n{table}"));
    }
    parts.extend(answer.notes.iter().map(|note| format!("note: {note}")));
    parts.join("\n\n")
}

fn buyer(found: &WhoMatch) -> String {
    match found.buyer {
        Some(buyer) if found.blocked => format!("{buyer} (blocked)"),
        Some(buyer) => buyer.to_string(),
        None => "not known; a trial machine has none".to_owned(),
    }
}

fn period(found: &WhoMatch) -> String {
    let first = time(found.first);
    match found.last {
        None => format!("since {first}"),
        Some(last) if last == found.first => format!("at {first}"),
        Some(last) => format!("from {first} to {}", time(last)),
    }
}

#[derive(Debug, Args)]
pub(crate) struct Block {
    /// The account's whole address, or a lease of it by its id or id prefix.
    #[arg(value_name = "ACCOUNT|LEASE")]
    who: String,
    /// A note for yourself, such as the complaint's number. The buyer does not see it.
    #[arg(long)]
    reason: Option<String>,
}

impl Block {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let mut request = BlockRequest::default();
        request.reason = self.reason;
        match self.who.parse::<Address>() {
            Ok(account) => request.account = Some(account),
            Err(_) => request.lease = Some(context.lease_id(&self.who).await?),
        }
        let blocked = context.client()?.block_account(&request).await?;
        context
            .output
            .print(&blocked, |blocked| consequences(blocked, |arguments| context.command(arguments)))
    }
}

fn consequences(blocked: &BlockInfo, command: impl Fn(&str) -> String) -> String {
    let mut lines = vec![format!("{} is blocked, and gets no new lease here", blocked.account)];
    if !blocked.running.is_empty() {
        lines.push("its leases run on, and can be topped up. To cut them off:".to_owned());
        lines.extend(
            blocked.running.iter().map(|lease| format!("  {}", command(&format!("lease isolate {lease}")))),
        );
    }
    if let Some(sponsor) = blocked.sponsor {
        lines.push("it is a voucher. To block its sponsor, and all vouchers of that:".to_owned());
        lines.push(format!("  {}", command(&format!("provider block {sponsor}"))));
    }
    lines.join("\n")
}

pub(super) async fn unblock(context: &Context, who: &str) -> anyhow::Result<()> {
    let client = context.client()?;
    let account = match who.parse::<Address>() {
        Ok(account) => account,
        Err(_) => {
            let lease = context.lease_id(who).await?;
            let all = client.blocks().await?;
            let Some(blocked) = all.iter().find(|it| it.lease == Some(lease) || it.running.contains(&lease))
            else {
                refuse!(
                    "no block names the lease {who:?}: give the account, as `sublet provider blocks` lists it"
                );
            };
            blocked.account
        }
    };
    let lifted = client.unblock_account(account).await?;
    context.output.print(&lifted, |lifted| format!("{} can rent here again", lifted.account))
}

pub(super) async fn list(context: &Context) -> anyhow::Result<()> {
    let all = context.client()?.blocks().await?;
    context.output.print(&all, |all| {
        Table::within(context.room(), all)
            .column("account", |it| it.account)
            .optional("since", 1, |it| time(it.since))
            .optional("running", 2, |it| it.running.len())
            .column("reason", |it| it.reason.as_deref().unwrap_or_default().replace('\n', " "))
            .or("no account is blocked")
    })
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    #[test]
    fn commands_are_suggested_only_against_exact_matches_and_only_where_they_do_something() {
        let next = |exact: bool, running: bool, blocked: bool| {
            let mut found = WhoMatch::default();
            found.lease = Some(B256::ZERO);
            found.buyer = Some(Address::ZERO);
            (found.exact, found.running, found.blocked) = (exact, running, blocked);
            let mut answer = WhoAnswer::default();
            answer.matches = vec![found.clone(), found];
            let said = report(&answer, str::to_owned);
            ["lease isolate", "provider block"].map(|command| said.matches(command).count())
        };
        assert_eq!(next(true, true, false), [1, 1]);
        assert_eq!(next(true, false, false), [0, 1]);
        assert_eq!(next(true, true, true), [1, 0]);
        assert_eq!(next(false, true, false), [0, 0]);
    }
}
