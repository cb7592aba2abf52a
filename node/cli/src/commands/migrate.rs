//! `sublet lease migrate`: a machine goes on with another provider.

use std::time::Duration;

use alloy_primitives::{Address, B256};
use clap::Args;
use sublet_api::{
    client::{ApiClient, ClientError, if_supported},
    extras::{FullBidCheck, MigrateOptions},
    types::Migrate as Body,
};
use sublet_market::{PublishedPort, Traits, amount::format_hourly, pricing::Price};

use super::{
    bid_text::{posted, running},
    follow::{self, Wait},
    machine::starting::explained,
    price_limit, quote,
};
use crate::{
    ask::{can_ask, confirm, confirm_at_terminal},
    context::{Context, optional},
    ids,
    output::{Output, Room, note},
    values::{self, Id},
};

/// How often a new bid is polled for its provider.
const POLL: Duration = Duration::from_millis(100);

/// Which machine goes where.
#[derive(Debug, Args)]
pub(crate) struct Migrate {
    /// Machine name, lease id or id prefix.
    lease: Id,
    /// The destination provider's address; by default the best other provider.
    #[arg(long, value_parser = values::provider, value_name = "ADDRESS")]
    to: Option<Address>,
    /// A trait that the new provider's offer must have, such as region=eu-north-1; in place of those that the machine was
    /// rented with. May be repeated.
    #[arg(long = "trait", value_name = "KEY=VALUE", value_parser = values::one_trait)]
    traits: Vec<String>,
    /// Minimum measured speed of one vCPU at the destination; by default that of the machine's bid.
    #[arg(long, value_name = "SPEED")]
    min_speed: Option<u32>,
    /// Maximum price at the destination, for example 9/h or 0.05USD/h; by default that of the machine's bid.
    #[arg(long, value_parser = price_limit::parse, value_name = "PRICE")]
    max_rate: Option<Price>,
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
    /// Skip the confirmation, and deposit what the new lease needs.
    #[arg(long, short)]
    yes: bool,
}

impl Migrate {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let id = context.lease_id(&self.lease).await?;
        let traits = if self.traits.is_empty() { None } else { Some(Traits::new(self.traits.clone())?) };
        let live = (self.live || self.cold).then_some(self.live);
        let max_rate = price_limit::resolve(context, self.max_rate).await?;
        let body = Body { provider: self.to, traits, max_rate, live };
        let (client, waits) = (context.client()?, Wait::WhileThereIsHope.when(self.wait));
        let mut options = MigrateOptions::default();
        options.without_ports = self.without_ports;
        options.min_speed = self.min_speed;
        let old = optional(client.bid(id)).await;
        if let Some(old) = &old {
            note(self.describe(old.rate, max_rate.unwrap_or(old.max_rate)));
            let now = old.rate.filter(|_| !old.is_reserved());
            let far = max_rate.zip(now).and_then(|(limit, now)| crate::formats::far_above_market(limit, now));
            far.iter().for_each(|doubt| note!("  warning: {doubt}"));
        }
        let check = explained(&client, id, &self.lease, client.check_migration(id, &options, &body));
        match if_supported(Box::pin(check).await)? {
            Some(check) if check.missing.0 > 0 && (self.yes || can_ask()) => {
                self.deposit(context, &client, &check).await?;
            }
            check => {
                check.iter().for_each(quote::print_extras);
                confirm_at_terminal(self.yes || old.is_none())?;
            }
        }
        // Until it has arrived, the name means the old lease.
        let request = explained(&client, id, &self.lease, client.migrate(id, &options, &body));
        let bid = Box::pin(follow::post(&client, request, None, waits)).await?;
        if !self.wait {
            if context.output == Output::Text {
                note_destination(&client, bid.id).await;
            }
            return context.output.print(&bid.base, posted);
        }
        // The name follows the machine, and the id does not.
        let name = Some(&*self.lease).filter(|text| !ids::is_prefix(text, id));
        // A provider without ingress refuses the question.
        let ports: Vec<PublishedPort> = client.ports(bid.id).await.unwrap_or_default();
        context.output.print(&bid, |bid| {
            let ports = ports.iter().map(|one| format!("port {} is now at {}", one.port, one.at));
            std::iter::once(running(context, bid, name)).chain(ports).collect::<Vec<_>>().join("\n")
        })
    }

    /// Where the machine goes and what it may cost there, beside its present rate.
    fn describe(&self, rate: Option<u64>, max_rate: u64) -> String {
        let to = self.to.map(|to| Room::of_terminal().provider(to));
        let now = rate.map(|rate| format!("; it costs {} now", format_hourly(rate)));
        format!(
            "migrating {} to {}, for at most {}{}",
            self.lease,
            to.as_deref().unwrap_or("the best other provider"),
            format_hourly(max_rate),
            now.unwrap_or_default()
        )
    }

    async fn deposit(
        &self,
        context: &Context,
        client: &ApiClient,
        check: &FullBidCheck,
    ) -> anyhow::Result<()> {
        quote::can_deposit(context, &client.wallet().await?.base, check.missing.0).await?;
        note!(
            "  moves {} from the wallet into the Market first, as the new lease is paid before the old one is refunded",
            check.missing.about()
        );
        quote::print_extras(check);
        confirm(self.yes)?;
        quote::deposit(client, check.missing.0).await
    }
}

/// Prints the provider that takes the bid, if one does within seconds.
async fn note_destination(client: &ApiClient, bid: B256) {
    let accepted = async {
        loop {
            if let Some(line) = follow::accepted(&client.bid(bid).await?) {
                return Ok::<_, ClientError>(line);
            }
            tokio::time::sleep(POLL).await;
        }
    };
    if let Some(line) = optional(accepted).await {
        note(line);
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn a_migration_states_its_destination_and_price() {
        let said = |words: &[&str]| {
            let command = Migrate::augment_args(clap::Command::new("migrate").no_binary_name(true));
            let migrate = Migrate::from_arg_matches(&command.get_matches_from(words)).unwrap();
            migrate.describe(Some(2_500_000_000_000_000), 5_000_000_000_000_000)
        };
        assert_eq!(
            said(&["web1"]),
            "migrating web1 to the best other provider, for at most 18 CTK/h; it costs 9 CTK/h now"
        );
        let chosen = said(&["web1", "--to", &Address::repeat_byte(2).to_string()]);
        assert!(chosen.contains(" 0x0202, for at most 18 CTK/h"), "{chosen}");
    }
}
