//! `sublet lease close` and `reject`: says first what is forfeited, and works without a running node.

use alloy_primitives::B256;
use anyhow::Context as _;
use clap::Args;
use sublet_api::{
    extras::{Extended, LeaseTotal},
    types::{Amount, EndCost, EndedLease},
    volumes::{VolumeInfo, VolumeState},
};
use sublet_market::amount::format_duration;

use super::volumes;
use crate::{
    ask::confirm,
    context::{Context, optional},
    errors::{Interrupted, Shown},
    formats::Ending,
    offline::{native::Native, stored_leases, unlock::PassphraseArgs},
    output::{note, short},
    table::Facts,
    target::Target,
    values::Id,
};

/// Which leases end, and who has agreed to what it costs.
#[derive(Debug, Args)]
pub(crate) struct End {
    /// Machine names, lease ids or id prefixes. With several, JSON output is a list.
    #[arg(required = true)]
    lease: Vec<Id>,
    /// Skip the confirmation of what is forfeited.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

/// The end of one lease, as its user is asked to confirm it.
struct Planned<'a> {
    name: &'a str,
    id: B256,
    cost: EndCost,
    /// The volumes that get a last backup.
    saved: Vec<VolumeInfo>,
    loses_data: bool,
}

/// What is printed of one lease, as JSON and as text.
type Report = (Extended<EndedLease, Option<LeaseTotal>>, String);

impl End {
    /// Ends nothing unless every lease is found and can be ended. After that, one failure does not stop the others.
    pub(crate) async fn run(self, context: &Context, ending: Ending) -> anyhow::Result<()> {
        let leases = self.find(context).await?;
        let (target, mut all) = (Target::open(context, &self.passphrase).await?, Vec::new());
        for (name, id) in leases {
            all.push(Planned::new(context, &target, name, id, ending).await?);
        }
        confirm(self.yes || all.iter().all(|one| !one.cost.forfeits() && !one.loses_data))?;
        note("waiting for the chain…");
        // Billing stops for all of them before any backup is waited for.
        let mut answers = Vec::new();
        for one in &all {
            answers.push(target.end(one.id, ending, &one.cost).await);
        }
        let (mut data, mut texts) = (Vec::new(), Vec::new());
        for (one, answer) in all.iter().zip(answers) {
            match one.report(context, &target, answer).await {
                Ok((json, text)) if self.lease.len() == 1 => return context.output.print(&json, |_| text),
                Ok((json, text)) => {
                    data.push(json);
                    texts.push(text);
                }
                Err(error) if self.lease.len() == 1 || error.is::<Interrupted>() => return Err(error),
                Err(error) => note!("error: {}: {error:#}", one.name),
            }
        }
        context.output.print(&data, |_| texts.join("\n"))?;
        match all.len() - data.len() {
            0 => Ok(()),
            failed => {
                Err(Shown(format!("{failed} of {} leases had an error: see `sublet ps`", all.len())).into())
            }
        }
    }

    /// Each lease once, with what the user has called it.
    async fn find(&self, context: &Context) -> anyhow::Result<Vec<(&str, B256)>> {
        let mut leases: Vec<(&str, B256)> = Vec::new();
        for name in &self.lease {
            let id = context.lease_id(name).await?;
            if leases.iter().all(|(_, other)| *other != id) {
                leases.push((name, id));
            }
        }
        Ok(leases)
    }
}

impl<'a> Planned<'a> {
    /// Prints what would be lost.
    async fn new(
        context: &Context,
        target: &Target,
        name: &'a str,
        id: B256,
        ending: Ending,
    ) -> anyhow::Result<Self> {
        let cost = target.cost(id, ending).await.with_context(|| format!("cannot end {name}"))?;
        if cost.forfeits() {
            let is_v1 = context.deployment().is_ok_and(|deployment| deployment.is_market_v1());
            note(if is_v1 && cost.call != "reject" {
                price_on_market_v1(name, &cost)
            } else {
                price(name, &cost)
            });
        }
        let (saved, lost) = target.volumes(context, id, ending).await?;
        lost.iter().for_each(|warning| note!("warning: {warning}"));
        Ok(Self { name, id, cost, saved, loses_data: !lost.is_empty() })
    }

    /// Waits for the last backups, and reads what the lease has cost.
    async fn report(
        &self,
        context: &Context,
        target: &Target,
        answer: anyhow::Result<EndedLease>,
    ) -> anyhow::Result<Report> {
        let (name, done) = (self.name, answer?);
        if let (Target::Node(client), EndedLease::Queued { .. }) = (target, &done) {
            volumes::wait::until_saved(client, &self.saved).await?;
        }
        let total = if matches!(done, EndedLease::Sent(_)) { target.total(self.id).await } else { None };
        let show = context.command(&format!("lease show {name}"));
        let text = match &done {
            EndedLease::Sent(tx) => {
                let amounts =
                    total.as_ref().map_or_else(|| format!("see its cost and refund: {show}"), amounts);
                let gas = Native::of(context).paid(tx.fee.0);
                format!("{name} has ended: {} in {}{gas}\n{amounts}", tx.call, short(&tx.tx))
            }
            EndedLease::Queued { .. } if !self.saved.is_empty() => {
                format!("the node closes the lease now; see its cost and refund: {show}")
            }
            EndedLease::Queued { .. } => format!(
                "the machine has not started yet, or still finishes requests: the node ends the lease as soon as it can; see {show}"
            ),
        };
        Ok((Extended { base: done, extras: total }, text))
    }
}

fn amounts(total: &LeaseTotal) -> String {
    Facts::of("cost", format!("{} for {}", total.cost.about(), format_duration(total.billed_seconds)))
        .row("refund", format!("{}, to the buyer's balance in the Market", total.refund.about()))
        .to_string()
}

/// What somebody loses by it.
fn price(name: &str, cost: &EndCost) -> String {
    let [bond_lost, unpaid, burned, penalty, to_buyer] =
        [cost.bond_lost, cost.unpaid, cost.burned, cost.penalty, cost.to_buyer].map(Amount::about);
    if cost.call == "reject" {
        return format!(
            "rejecting lease {name} burns {burned} of your money and {bond_lost} of the provider's bond, and costs you \
             {penalty} besides; {to_buyer} comes back. If the machine works, `sublet lease close {name}` pays the provider \
             instead"
        );
    }
    let pay = if cost.unpaid.0 > 0 { format!(" and {unpaid} of pay") } else { String::new() };
    format!(
        "giving up lease {name} costs you {bond_lost} of the bond{pay}, which are burned; the buyer gets {to_buyer} back"
    )
}

/// What a provider loses on a version 1 Market.
fn price_on_market_v1(name: &str, cost: &EndCost) -> String {
    let (bond_lost, unpaid) = (cost.bond_lost.about(), cost.unpaid.about());
    format!(
        "giving up lease {name} costs you the whole bond, {bond_lost}, and {unpaid} of pay: the buyer gets both"
    )
}

impl Target {
    /// The volumes in a lease's machine that get a last backup, and a warning for each other one.
    async fn volumes(
        &self,
        context: &Context,
        id: B256,
        ending: Ending,
    ) -> anyhow::Result<(Vec<VolumeInfo>, Vec<String>)> {
        let Self::Node(client) = self else {
            return Ok((Vec::new(), stored_leases::volume_losses(context, id)));
        };
        let all = volumes::wait::of_lease(client, Some(id))
            .await?
            .into_iter()
            .filter(|volume| volume.state != VolumeState::Restoring);
        let (saved, lost): (Vec<_>, Vec<_>) =
            all.partition(|volume| ending == Ending::Close && volume.state != VolumeState::Stopped);
        let warning =
            |volume| format!("{}; only closing a running machine makes another", volumes::text::loss(volume));
        Ok((saved, lost.iter().map(warning).collect()))
    }

    async fn cost(&self, id: B256, ending: Ending) -> anyhow::Result<EndCost> {
        match self {
            Self::Node(client) => Ok(match ending {
                Ending::Close => client.close_cost(id).await?,
                Ending::Reject => client.reject_cost(id).await?,
            }),
            Self::Chain(sender) => sender.cost(id, ending).await,
        }
    }

    /// The lease has ended whether or not this can be read.
    async fn total(&self, id: B256) -> Option<LeaseTotal> {
        match self {
            Self::Node(client) => optional(client.lease_total(id)).await,
            Self::Chain(sender) => optional(sender.total(id)).await.flatten(),
        }
    }

    async fn end(&self, id: B256, ending: Ending, cost: &EndCost) -> anyhow::Result<EndedLease> {
        match self {
            Self::Node(client) => Ok(match ending {
                Ending::Close => client.close(id).await?,
                Ending::Reject => client.reject(id).await?,
            }),
            Self::Chain(sender) => sender.end(id, cost).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_price_is_in_tokens() {
        let ctk = |tenths: u128| Amount(tenths * 10_u128.pow(17));
        let given_up =
            EndCost { bond_lost: ctk(15), unpaid: ctk(3), to_buyer: ctk(20), ..EndCost::default() };
        let said = price("web1", &given_up);
        assert!(said.contains("costs you 1.5 CTK of the bond and 0.3 CTK of pay"), "{said}");
        let rejected =
            EndCost { call: "reject".into(), burned: ctk(7), to_buyer: ctk(1), ..EndCost::default() };
        let said = price("web1", &rejected);
        assert!(
            said.contains("burns 0.7 CTK of your money") && said.contains("0.1 CTK comes back"),
            "{said}"
        );
    }

    #[tokio::test]
    async fn several_leases_are_named_and_each_ends_once() {
        use clap::FromArgMatches as _;
        let ids = [1, 2, 1].map(|number| B256::repeat_byte(number).to_string());
        let command = End::augment_args(clap::Command::new("close").no_binary_name(true));
        let end = End::from_arg_matches(&command.get_matches_from(ids)).unwrap();
        let home = sublet_base::home::Home::new("unused");
        let context = Context::new(home, crate::output::Output::Text, false, &sublet_aws_settings::NoSdk);
        let found = end.find(&context).await.unwrap();
        assert_eq!(found.iter().map(|(_, id)| id[0]).collect::<Vec<_>>(), [1, 2]);
    }
}
