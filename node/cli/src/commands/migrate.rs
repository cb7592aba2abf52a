//! `sublet lease migrate`: a machine goes on with another provider.

use alloy_primitives::Address;
use clap::Args;
use sublet_api::{client::ClientError, extras::MigrateOptions, types::Migrate as Body};
use sublet_market::{PublishedPort, Traits};

use super::{
    bid_text::{posted, running},
    follow::{self, Wait},
    quote,
};
use crate::{ask::confirm, context::Context, ids, output::note, values};

/// Which machine goes where.
#[derive(Debug, Args)]
pub(crate) struct Migrate {
    /// Machine name, lease id or id prefix.
    #[arg(value_parser = values::id)]
    lease: String,
    /// The destination provider's address; by default the best other provider.
    #[arg(long, value_parser = values::provider, value_name = "ADDRESS")]
    to: Option<Address>,
    /// A trait that the new provider's offer must have, such as region=eu-north-1; in place of those that the machine was
    /// rented with. May be repeated.
    #[arg(long = "trait", value_name = "KEY=VALUE", value_parser = values::one_trait)]
    traits: Vec<String>,
    /// Maximum price at the destination, for example 9/h; by default that of the machine's bid.
    #[arg(long, value_parser = values::rate, value_name = "PRICE")]
    max_rate: Option<u64>,
    /// Require a live migration, which only pauses the machine. By default one is used if both hosts are compatible.
    #[arg(long, conflicts_with = "cold")]
    live: bool,
    /// Shut the machine down, copy its disk, and start it at the destination.
    #[arg(long)]
    cold: bool,
    /// Allow a destination that cannot publish the machine's public ports.
    #[arg(long)]
    without_ports: bool,
    /// Wait until the machine accepts logins at the destination.
    #[arg(long)]
    wait: bool,
    /// Deposit what the new lease needs without asking.
    #[arg(long, short)]
    yes: bool,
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
        let check = match client.check_migration(id, &options, &body).await {
            // A node of an earlier release lacks the route. An unknown lease is reported below.
            Err(ClientError::Refused(body)) if body.code == "not_found" => None,
            checked => Some(checked?),
        };
        if let Some(check) = check.filter(|check| check.missing.0 > 0) {
            quote::can_deposit(context, &client.wallet().await?.base, check.missing.0).await?;
            note(format_args!(
                "the new lease is paid before the old one is refunded\n  moves {} from the wallet into the Market first",
                check.missing.about()
            ));
            quote::print_extras(&check);
            confirm(self.yes)?;
            quote::deposit(&client, check.missing).await?;
        }
        let bid = follow::post(&client, client.migrate(id, &options, &body), waits).await?;
        if !self.wait {
            return context.output.print(&bid, posted);
        }
        // The name follows the machine, and the id does not.
        let name = Some(self.lease.as_str()).filter(|text| !ids::is_prefix(text, id));
        // A provider without ingress refuses the question.
        let ports: Vec<PublishedPort> = client.ports(bid.id).await.unwrap_or_default();
        context.output.print(&bid, |bid| {
            let ports = ports.iter().map(|one| format!("port {} is now at {}", one.port, one.at));
            std::iter::once(running(context, bid, name)).chain(ports).collect::<Vec<_>>().join("\n")
        })
    }
}
