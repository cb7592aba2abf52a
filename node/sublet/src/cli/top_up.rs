//! `sublet lease top-up`: by the running node, or straight on the chain.

use alloy_primitives::B256;
use clap::Args;
use sublet_api::types::{LeaseInfo, TopUp as Body, Transaction};
use sublet_chain::Call;
use sublet_engine::buyer::fund::check_top_up;

use super::{
    Context,
    door::{Door, Straight},
    native::Native,
    output::{note, short},
    unlock::PassphraseArgs,
    values::{self, time},
};
use crate::http::wallet::transaction;

/// Which lease goes on for how long.
#[derive(Debug, Args)]
pub(super) struct TopUp {
    /// The lease's id or its first digits, or the machine's name.
    #[arg(value_parser = values::id)]
    lease: String,
    /// Time to add, within the provider's longest lease.
    #[arg(long = "for", value_parser = values::top_up, value_name = "DURATION")]
    duration: u32,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

impl TopUp {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let Self { lease, duration: seconds, passphrase } = self;
        let id = context.lease_id(&lease).await?;
        let door = Door::open(context, &passphrase).await?;
        note("waiting for the chain…");
        let (done, funded_until) = match door {
            Door::Node(client) => {
                let done = client.top_up(id, &Body { seconds }).await?;
                let lease: LeaseInfo = client.lease(id).await?;
                (done, lease.funded_until)
            }
            Door::Chain(straight) => straight.top_up(id, seconds).await?,
        };
        let native = Native::of(context);
        context.output.print(&done, |tx: &Transaction| {
            format!(
                "{} in {} (fee {}); the lease is funded until {}",
                tx.call,
                short(&tx.tx),
                native.format(tx.fee.0),
                time(funded_until)
            )
        })
    }
}

impl Straight {
    /// The transaction, and until when the lease is paid for after it.
    async fn top_up(&self, id: B256, secs: u32) -> anyhow::Result<(Transaction, u64)> {
        let (chain, maker) = (&self.chain, self.account.maker());
        let lease = chain.lease(id).await?;
        anyhow::ensure!(
            lease.buyer == maker,
            "{maker} is not the buyer of the lease {id}: use the home that rented it"
        );
        let free = chain.maker(maker).await?.free;
        check_top_up(id, &lease, secs, chain.now(), free, "")?;
        let report = chain.execute(Call::TopUp { id, secs }).await?;
        Ok((transaction(&report.call, &report), u64::from(lease.funded_until) + u64::from(secs)))
    }
}
