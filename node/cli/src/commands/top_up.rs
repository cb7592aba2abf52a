//! `sublet lease top-up`: through the running node, or directly on chain.

pub(super) mod deposit;

use alloy_primitives::B256;
use clap::Args;
use sublet_api::{
    payments::notice_text,
    types::{TopUp as Body, Transaction},
};
use sublet_market::amount::{format_duration, format_hourly};

use super::{machine::starting::explained, quote};
use crate::{
    ask::{can_ask, confirm_at_terminal},
    context::{Context, optional},
    offline::{native::Native, unlock::PassphraseArgs},
    output::{note, short},
    target::Target,
    values::{self, Id, time},
};

/// Which lease goes on for how long.
#[derive(Debug, Args)]
pub(crate) struct TopUp {
    /// Machine name, lease id or id prefix.
    lease: Id,
    /// Time to add, up to the offer's maximum duration.
    #[arg(long = "for", value_parser = values::top_up, value_name = "DURATION")]
    duration: u32,
    /// Skip the confirmation, and deposit what is missing.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

impl TopUp {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let id = context.lease_id(&self.lease).await?;
        let target = Target::open(context, &self.passphrase).await?;
        if let Some(rate) = rate_of(&target, id).await {
            note!(
                "{} more cost {} at {}; what is not used comes back",
                format_duration(self.duration.into()),
                quote::cost(rate, self.duration),
                format_hourly(rate)
            );
        }
        if let Some(warning) = notice_warning(context, &target, id).await {
            note!("warning: {warning}");
        }
        confirm_at_terminal(self.yes)?;
        note("waiting for the chain…");
        let (done, funded_until) = match self.send(&target, id).await {
            // A script gets the refusal, as it did before there was a question.
            Err(refusal) if self.yes || can_ask() => {
                deposit::offer(context, &target, (id, self.duration), refusal, self.yes).await?;
                self.send(&target, id).await?
            }
            sent => sent?,
        };
        let native = Native::of(context);
        context.output.print(&done, |tx: &Transaction| {
            format!(
                "{} in {}{}; the lease is funded until {}",
                tx.call,
                short(&tx.tx),
                native.paid(tx.fee.0),
                time(funded_until)
            )
        })
    }

    /// Gives the transaction, and the new end of the funds in Unix seconds.
    async fn send(&self, target: &Target, id: B256) -> anyhow::Result<(Transaction, u64)> {
        match target {
            Target::Node(client) => {
                let body = Body { seconds: self.duration };
                let done = explained(client, id, &self.lease, client.top_up(id, &body)).await?;
                Ok((done, client.lease(id).await?.funded_until))
            }
            Target::Chain(sender) => sender.top_up(id, self.duration).await,
        }
    }
}

/// Base units a second, if that can be found out.
async fn rate_of(target: &Target, id: B256) -> Option<u64> {
    let rate = match target {
        Target::Node(client) => optional(client.lease(id)).await?.rate,
        Target::Chain(sender) => optional(sender.rate(id)).await?,
    };
    (rate > 0).then_some(rate)
}

/// More time does not stop a provider that has given notice. A failure to find that out does not keep the lease from its top-up.
async fn notice_warning(context: &Context, target: &Target, id: B256) -> Option<String> {
    let (end, now) = match target {
        Target::Node(client) => {
            (client.lease(id).await.ok()?.extras.notice_ends?, client.status().await.ok()?.chain_time)
        }
        Target::Chain(sender) => sender.running_notice(context, id).await?,
    };
    Some(format!("{}; a top-up does not prevent that", notice_text(end, now)))
}
