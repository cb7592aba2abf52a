//! `sublet lease migrate`: a machine goes on with another provider.

use alloy_primitives::Address;
use clap::Args;
use sublet_api::{extras::MigrateOptions, types::Migrate as Body};
use sublet_market::{PublishedPort, Traits};

use super::{
    bid_text::{posted, running},
    follow::{self, Wait},
};
use crate::{context::Context, values};

/// Which machine goes where.
#[derive(Debug, Args)]
pub(crate) struct Migrate {
    /// The lease's id or its first digits, or the machine's name.
    #[arg(value_parser = values::id)]
    lease: String,
    /// The provider that it goes to, by its address; by default the best other one.
    #[arg(long, value_name = "ADDRESS")]
    to: Option<Address>,
    /// A trait that the new provider's offer must have, such as region=eu-north-1; in place of those that the machine was
    /// rented with. May be repeated.
    #[arg(long = "trait", value_name = "KEY=VALUE", value_parser = values::one_trait)]
    traits: Vec<String>,
    /// Top rate there, for example 9/h; by default that of the machine's bid.
    #[arg(long, value_parser = values::rate, value_name = "PRICE")]
    max_rate: Option<u64>,
    /// Only while it runs: it stands still for a moment, and is the same one there. By default so where both hosts are of one kind.
    #[arg(long, conflicts_with = "cold")]
    live: bool,
    /// Shut the machine down, and start it there once its disk has come.
    #[arg(long)]
    cold: bool,
    /// Also to a provider that cannot publish the ports that are published now.
    #[arg(long)]
    without_ports: bool,
    /// Wait until the machine accepts logins in its new place.
    #[arg(long)]
    wait: bool,
}

impl Migrate {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let id = context.lease_id(&self.lease).await?;
        let traits = if self.traits.is_empty() { None } else { Some(Traits::new(self.traits)?) };
        let live = (self.live || self.cold).then_some(self.live);
        let body = Body { provider: self.to, traits, max_rate: self.max_rate, live };
        let (client, waits) = (context.client()?, Wait::WhileThereIsHope.when(self.wait));
        let mut options = MigrateOptions::default();
        options.without_ports = self.without_ports;
        let bid = follow::post(&client, client.migrate(id, &options, &body), waits).await?;
        if !self.wait {
            return context.output.print(&bid, posted);
        }
        // A provider without ingress refuses the question.
        let ports: Vec<PublishedPort> = client.ports(bid.id).await.unwrap_or_default();
        context.output.print(&bid, |bid| {
            let ports = ports.iter().map(|one| format!("port {} is now at {}", one.port, one.at));
            std::iter::once(running(context, bid, None)).chain(ports).collect::<Vec<_>>().join("\n")
        })
    }
}
