//! `sublet rent`: the one command for a newcomer with a funded wallet.
//!
//! It reads the book, shows the highest cost, asks to confirm, deposits what is missing, posts the bid and
//! follows it to the ssh command. Everything that it does can be done in single steps with `wallet` and `bid`.

use alloy_primitives::Address;
use clap::Args;
use sublet_api::types::Amount;
use sublet_market::{Resources, TradeTerms, amount::format_duration, sla::SlaTerms};

use super::{
    fitting::{Estimate, Wish},
    follow::{self, Wait},
    quote::{self, cost},
    start::StartArgs,
};
use crate::{
    ask::confirm,
    context::Context,
    errors::Refused,
    output::note,
    values::{self, UnitArgs, describe},
};

/// Rent a machine: estimate the price, ask to confirm, deposit, bid, wait, print the ssh command.
#[derive(Debug, Args)]
pub(crate) struct Rent {
    #[command(flatten)]
    unit: UnitArgs,
    /// Length of the lease, from 5m to 366d; paid in advance into escrow, what is not used comes back.
    #[arg(long = "for", default_value = "1h", value_parser = values::lease_duration)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    duration: u32,
    /// Top rate: the most to pay, for example 9/h; by default the price of the third cheapest
    /// provider that fits, and never more than three times the median.
    #[arg(long, value_parser = values::rate, value_name = "PRICE", help_heading = "Price and funds")]
    max_rate: Option<u64>,
    /// A trait that the offer must have; may be given several times.
    #[arg(long = "trait", value_parser = values::one_trait)]
    #[arg(value_name = "KEY=VALUE", help_heading = "Machine")]
    traits: Vec<String>,
    /// Uptime that the provider must promise, in percent of each day, in the words of its offer: what is missing is paid
    /// back out of its bond.
    #[arg(long, value_name = "PERCENT", help_heading = "Machine")]
    uptime: Option<SlaTerms>,
    /// The only account that may provide it.
    #[arg(long, value_name = "ADDRESS", help_heading = "Machine")]
    provider: Option<Address>,
    #[command(flatten)]
    start: StartArgs,
    /// Skip the confirmation.
    #[arg(long, short, help_heading = "Behaviour")]
    yes: bool,
}

impl Rent {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        // Before the offers are looked at: a version 1 Market has none, and waiting would not help.
        let deployment = context.deployment()?;
        deployment.require_current()?;
        let wish = Wish {
            unit: self.unit.resources(),
            traits: values::with_uptime(self.traits.clone(), self.uptime)?,
            image: self.start.image()?,
            duration: self.duration,
        };
        let (mut offers, peers) = quote::heard(&client).await?;
        if let Some(provider) = self.provider {
            offers.retain(|offer| offer.provider == provider);
            if offers.is_empty() {
                return Err(
                    Refused(format!("{provider} has no offer in the book: see `sublet offer list`")).into()
                );
            }
        }
        quote::retain_acceptable(&mut offers, &self.start.policy()?);
        let estimate = quote::estimate(&wish, &offers, peers, self.max_rate)?;
        // Before any money is moved: a key file that cannot be read, a name that is taken and a budget are found out here.
        let terms = TradeTerms { provider: self.provider, ..quote::terms(&wish, &estimate)? };
        let bid = self.start.bid(context, terms, wish.image.clone())?;
        let check = quote::check(context, &client, &bid).await?;
        let missing = check.missing.0;
        note(self.describe(&wish.unit, &estimate, deployment.params.notice, missing));
        quote::print_extras(&check);
        confirm(self.yes)?;
        if missing > 0 {
            quote::deposit(&client, Amount(missing)).await?;
        }
        let name = bid.machine.name.as_deref();
        follow::place(context, &client, client.post_bid(&bid), name, Wait::WhileThereIsHope).await
    }

    /// All that somebody should know before saying yes.
    fn describe(&self, unit: &Resources, estimate: &Estimate, notice: u32, missing: u128) -> String {
        let Estimate { cheapest, top, .. } = *estimate;
        let deposit = if missing == 0 {
            String::new()
        } else {
            format!("\n  moves {} from the wallet into the Market first", Amount(missing))
        };
        let length = format_duration(u64::from(self.duration));
        format!(
            "{} for {length}\n{}\n  {length} cost {}, at most {}, paid in advance; what is not used comes back\n  ending it sooner \
             costs the time until then and {} of notice, {}\n  transactions cost gas besides, in the chain's native currency{deposit}",
            describe(unit),
            quote::prices(estimate),
            cost(cheapest, self.duration),
            cost(top, self.duration),
            format_duration(u64::from(notice)),
            cost(cheapest, notice),
        )
    }
}
