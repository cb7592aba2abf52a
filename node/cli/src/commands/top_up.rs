//! `sublet lease top-up`: by the running node, or sender on the chain.

use clap::Args;
use sublet_api::types::{TopUp as Body, Transaction};

use crate::{
    context::Context,
    offline::{native::Native, unlock::PassphraseArgs},
    output::{note, short},
    target::Target,
    values::{self, time},
};

/// Which lease goes on for how long.
#[derive(Debug, Args)]
pub(crate) struct TopUp {
    /// Machine name, lease id or id prefix.
    #[arg(value_parser = values::id)]
    lease: String,
    /// Time to add, up to the offer's maximum duration.
    #[arg(long = "for", value_parser = values::top_up, value_name = "DURATION")]
    duration: u32,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

impl TopUp {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let Self { lease, duration: seconds, passphrase } = self;
        let id = context.lease_id(&lease).await?;
        let target = Target::open(context, &passphrase).await?;
        note("waiting for the chain…");
        let (done, funded_until) = match target {
            Target::Node(client) => {
                let done = client.top_up(id, &Body { seconds }).await?;
                (done, client.lease(id).await?.funded_until)
            }
            Target::Chain(sender) => sender.top_up(id, seconds).await?,
        };
        let native = Native::of(context);
        context.output.print(&done, |tx: &Transaction| {
            format!(
                "{} in {} (gas {}); the lease is funded until {}",
                tx.call,
                short(&tx.tx),
                native.format(tx.fee.0),
                time(funded_until)
            )
        })
    }
}
