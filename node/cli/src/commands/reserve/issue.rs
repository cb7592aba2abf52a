//! `sublet reserve issue`

use anyhow::Context as _;
use clap::Args;
use sublet_api::{client::ApiClient, reservations::IssueSeries, types::Amount};
use sublet_market::{Traits, reserved::HOUR, sla::Percent};

use super::{hourly, text, when};
use crate::{
    ask::confirm,
    commands::market_price,
    context::Context,
    output::note,
    values::{self, UnitArgs, describe, time},
};

#[derive(Debug, Args)]
pub(super) struct Issue {
    #[command(flatten)]
    unit: UnitArgs,
    /// How many machines of that size.
    #[arg(long, default_value = "1", value_parser = values::units, value_name = "N", help_heading = "Machine")]
    units: u32,
    /// A trait beside those of the host; may be given several times.
    #[arg(long = "trait", value_parser = values::one_trait, value_name = "KEY=VALUE", help_heading = "Machine")]
    traits: Vec<String>,
    /// How long, in whole hours up to 366d.
    #[arg(long = "for", value_parser = hours, value_name = "DURATION", help_heading = "Time")]
    hours: u32,
    /// From when: a time in UTC, like 2027-03-01T18:00, or a duration from now [default: now].
    #[arg(long, value_parser = when::start, value_name = "TIME", help_heading = "Time")]
    from: Option<u64>,
    /// The price of one unit for an hour, for example 2/h.
    #[arg(long, value_parser = hourly, value_name = "PRICE", help_heading = "Price and funds")]
    price: u128,
    /// The bond, in percent of the price: 10 to 100.
    #[arg(long, default_value = "25", value_parser = values::percent, value_name = "PERCENT", help_heading = "Price and funds")]
    bond: u16,
    /// The part of the price that a holder gets for hours that it gives back, in percent. By default, buyers want at least 50.
    #[arg(long = "return", default_value = "50", value_parser = values::percent, value_name = "PERCENT")]
    #[arg(help_heading = "Price and funds")]
    returned: u16,
    /// Skip the confirmation.
    #[arg(long, short, help_heading = "Behaviour")]
    yes: bool,
}

fn hours(text: &str) -> anyhow::Result<u32> {
    let seconds = u64::from(values::lease_duration(text)?);
    let hours = u32::try_from(seconds / HOUR).ok().filter(|_| seconds % HOUR == 0);
    hours.context("reservations are issued in whole hours, for example 24h")
}

impl Issue {
    pub(super) async fn run(self, context: &Context, client: &ApiClient) -> anyhow::Result<()> {
        let Self { units, hours, from: start, bond: bond_bps, returned: return_bps, .. } = self;
        let (unit, price) = (self.unit.resources(), Amount(self.price));
        let total = price.0.saturating_mul(u128::from(units) * u128::from(hours));
        note!(
            "{units} × {} for {hours} hour(s) from {}, at {}/h each: {} if all is sold\n  locks a bond of {} from the wallet, which returns a day after each hour\n  \
             keeps that capacity free, sold or not: offers whose leases could last into that time shrink now\n  \
             if this node is off for an hour when a holder asks, the holder is refunded and its part of the bond is burned\n  \
             a holder can give hours back for {} % of their price; they then earn nothing",
            describe(&unit),
            start.map_or_else(|| "now".to_owned(), time),
            price.about(),
            Amount(total).about(),
            Amount(total.saturating_mul(bond_bps.into()) / 10_000).about(),
            Percent(return_bps),
        );
        let rate = u64::try_from(price.0 / u128::from(HOUR)).ok();
        for doubt in market_price::of_offer(client, &unit, rate, None).await? {
            note!("  warning: {doubt}");
        }
        confirm(self.yes)?;
        let new = IssueSeries {
            unit,
            units,
            traits: Traits::new(self.traits)?,
            start,
            hours,
            price,
            bond_bps,
            return_bps,
        };
        context.output.print(&client.issue_series(&new).await?, |one| {
            text::issued(context.room(), std::slice::from_ref(one))
        })
    }
}
