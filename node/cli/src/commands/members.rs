//! `sublet market invite|members|credit|remove`

use std::time::Duration;

use anyhow::Context as _;
use clap::Subcommand;
use sublet_api::{
    private_market::{MemberCredit, MemberInfo, MemberInvitation, Members, NewMember},
    types::Amount,
};
use sublet_market::amount::format_duration;

use crate::{
    ask::confirm,
    context::Context,
    output::note,
    table::Table,
    values::{self, time},
};

/// What a member gets unless the founder says otherwise.
pub(crate) const DEFAULT_CREDIT: &str = "100/month";

/// The members of a private market.
#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// Invite a member, on the market's host.
    ///
    /// The code admits one node, and is printed only once. A new invitation for the same name replaces an unused one.
    Invite {
        /// The member's name, from a-z, 0-9 and -.
        #[arg(long, value_name = "NAME")]
        name: String,
        /// The member's credit: an amount once, or each month as in 100/month.
        #[arg(long, default_value = DEFAULT_CREDIT, value_parser = credit, value_name = "AMOUNT[/month]")]
        credit: MemberCredit,
        /// How long the code can be used, from 1m to 90d.
        #[arg(long, default_value = "7d", value_parser = values::lifetime, value_name = "DURATION")]
        valid_for: Duration,
        /// Invite a node on this computer, for which a loopback address will do.
        #[arg(long)]
        this_host: bool,
    },
    /// List the members, with what each has used and contributed.
    #[command(alias = "ls")]
    Members,
    /// Give a member tokens, on the market's host.
    ///
    /// A monthly credit replaces the member's earlier one, and 0/month ends it.
    Credit {
        /// The member's name.
        name: String,
        /// An amount once, or each month as in 100/month.
        #[arg(value_parser = credit, value_name = "AMOUNT[/month]")]
        credit: MemberCredit,
    },
    /// Remove a member or withdraw an invitation, on the market's host.
    ///
    /// The other nodes drop a removed member's at once. Its running leases are paid until they end or are closed.
    Remove {
        /// The member's name.
        name: String,
        /// Remove it also if it has leases that have not ended.
        #[arg(long, short, help_heading = "Behaviour")]
        yes: bool,
    },
}

impl MemberCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        match self {
            Self::Invite { name, credit, valid_for, this_host } => {
                let mut new = NewMember::default();
                new.name = name;
                new.credit = credit;
                new.valid_for = Some(valid_for.as_secs());
                new.this_host = this_host;
                let made = client.invite_member(&new).await?;
                explain(&made, this_host);
                context.output.print(&made, |made| format!("sublet up --invite {}", made.code))
            }
            Self::Members => context.output.print(&client.members().await?, list),
            Self::Credit { name, credit } => {
                let all = client.credit_member(&name, &credit).await?;
                let left = all.supply.about();
                context
                    .output
                    .print(&all, |_| format!("{name} gets {}; {left} are left to hand out", describe(credit)))
            }
            Self::Remove { name, yes } => {
                let before = client.members().await?;
                let member = before
                    .members
                    .iter()
                    .find(|it| it.name == name && it.removed_at.is_none() && !it.is_host);
                if let Some(count) = member.map(|it| it.open_leases).filter(|count| *count > 0) {
                    note!(
                        "{name} has {count} open lease(s): their buyers would go on paying, and not reach the machines"
                    );
                    confirm(yes)?;
                }
                let all = client.remove_member(&name).await?;
                context
                    .output
                    .print(&all, |all| format!("{name} is not in the market {} any more", all.market))
            }
        }
    }
}

fn explain(made: &MemberInvitation, is_for_this_host: bool) {
    if made.is_local && !is_for_this_host {
        note!(
            "note: the code has no public address, so it works only in this host's own network ({}); p2p.announce in node.toml \
             adds one",
            made.addresses.first().map_or("", String::as_str)
        );
    }
    let open = &made.invitation;
    note!(
        "{} joins with this line until {}, and gets {}:",
        open.name,
        time(open.expires_at),
        describe(open.credit)
    );
}

/// The name of a market or a member.
pub(crate) fn name(text: &str) -> anyhow::Result<String> {
    crate::offline::check_name(text)?;
    Ok(text.to_owned())
}

/// `100`, or `100/month`.
pub(crate) fn credit(text: &str) -> anyhow::Result<MemberCredit> {
    let (amount, period) =
        text.split_once('/').map_or((text, None), |(amount, period)| (amount, Some(period.trim())));
    let monthly = period.map_or(Some(false), |period| ["month", "mo"].contains(&period).then_some(true));
    let monthly = monthly.context("a credit comes once or each month: say 100 or 100/month")?;
    Ok(MemberCredit::new(Amount(values::amount(amount.trim())?), monthly))
}

pub(crate) fn describe(credit: MemberCredit) -> String {
    format!("{} {}", credit.amount.about(), if credit.monthly { "each month" } else { "once" })
}

fn state(member: &MemberInfo) -> &'static str {
    match (member.removed_at, member.is_host, member.is_connected) {
        (Some(_), ..) => "removed",
        (None, true, true) => "host",
        (None, true, false) => "host, away",
        (None, false, true) => "connected",
        (None, false, false) => "away",
    }
}

fn list(all: &Members) -> String {
    let span = |seconds: u64| if seconds == 0 { "-".to_owned() } else { format_duration(seconds) };
    let table = Table::of(&all.members)
        .column("name", |member| &member.name)
        .column("state", state)
        .column("monthly", |member| member.monthly.about())
        .optional("granted", 2, |member| member.granted.about())
        .column("spent", |member| member.spent.about())
        .optional("used", 1, |member| span(member.used_seconds))
        .column("earned", |member| member.earned.about())
        .optional("provided", 1, |member| span(member.provided_seconds));
    let invited = all.invitations.iter().map(|open| {
        format!("\ninvited: {} until {}, with {}", open.name, time(open.expires_at), describe(open.credit))
    });
    format!(
        "{table}{}\n{} has {} left to hand out",
        invited.collect::<String>(),
        all.market,
        all.supply.about()
    )
}

#[cfg(test)]
mod tests {
    use sublet_market::amount::BASE_UNITS_PER_CTK as CTK;

    use super::*;

    #[test]
    fn a_credit_comes_once_or_each_month() {
        let read = |text| credit(text).map(|it| (it.amount.0, it.monthly)).ok();
        assert_eq!(read("100"), Some((100 * CTK, false)));
        assert_eq!(["2.5/month", "2.5 CTK / mo"].map(read), [Some((5 * CTK / 2, true)); 2]);
        assert_eq!(["100/week", "100/m", "/month", "-1", "100/"].map(read), [None; 5]);
    }
}
