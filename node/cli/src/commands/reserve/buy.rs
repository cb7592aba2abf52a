//! `sublet reserve` without a subcommand: quote, confirm, buy.

use alloy_primitives::Address;
use clap::Args;
use sublet_api::{
    client::ApiClient,
    reservations::{BuyReservation, ReservationQuote, ReservationWish},
    types::Amount,
};
use sublet_market::{Traits, manifest::image_trait, pricing::Price, reserved::HOUR, sla::Percent};

use super::{hourly, text, when};
use crate::{
    ask::confirm,
    commands::{dollars, price_limit},
    context::Context,
    errors::Refused,
    output::note,
    values::{self, UnitArgs, describe, time},
};

#[derive(Debug, Args)]
pub(super) struct Buy {
    #[command(flatten)]
    unit: UnitArgs,
    /// How many machines of that size.
    #[arg(long, default_value = "1", value_parser = values::units, value_name = "N", help_heading = "Machine")]
    units: u32,
    /// An image that the provider must have.
    #[arg(long, value_parser = values::image, value_name = "NAME", help_heading = "Machine")]
    image: Option<String>,
    /// A trait that the machines must have; may be given several times.
    #[arg(long = "trait", value_parser = values::one_trait, value_name = "KEY=VALUE", help_heading = "Machine")]
    traits: Vec<String>,
    /// The only account that may provide it.
    #[arg(long, value_parser = values::provider, value_name = "ADDRESS", help_heading = "Machine")]
    provider: Option<Address>,
    /// How long. Every hour of the provider's series that this touches is bought.
    #[arg(long = "for", required = true, value_parser = values::lease_duration, value_name = "DURATION", help_heading = "Time")]
    duration: Option<u32>,
    /// From when: a time in UTC, like 2027-03-01T18:00, or a duration from now [default: now].
    #[arg(long, value_parser = when::start, value_name = "TIME", help_heading = "Time")]
    from: Option<u64>,
    /// Maximum price of one unit, for example 9/h or 0.05USD/h [default: what its provider has issued it for].
    #[arg(long, value_parser = limit, value_name = "PRICE", help_heading = "Price and funds")]
    max_rate: Option<Limit>,
    /// The least part of the price that `sublet reserve return` must give back, in percent.
    #[arg(long, default_value = "50", value_parser = values::percent, value_name = "PERCENT", help_heading = "Price and funds")]
    min_return: u16,
    /// Skip the confirmation.
    #[arg(long, short, help_heading = "Behaviour")]
    yes: bool,
}

/// The most for a unit-hour.
#[derive(Debug, Clone, Copy)]
enum Limit {
    /// Base units.
    Tokens(u128),
    Dollars(Price),
}

fn limit(text: &str) -> anyhow::Result<Limit> {
    match price_limit::parse(text) {
        Ok(dollars @ Price::UsdPerHour(_)) => Ok(Limit::Dollars(dollars)),
        _ => hourly(text).map(Limit::Tokens),
    }
}

impl Buy {
    pub(super) async fn run(self, context: &Context, client: &ApiClient) -> anyhow::Result<()> {
        let max_price = match self.max_rate {
            None => None,
            Some(Limit::Tokens(amount)) => Some(amount),
            Some(Limit::Dollars(price)) => {
                Some(u128::from(price_limit::in_tokens(context, price).await?) * u128::from(HOUR))
            }
        };
        let wish = ReservationWish {
            unit: self.unit.resources(),
            units: self.units,
            traits: Traits::new(self.traits.into_iter().chain(self.image.as_deref().map(image_trait)))?,
            start: self.from,
            duration: self.duration.ok_or_else(|| Refused("say for how long, like --for 24h".into()))?,
            provider: self.provider,
            max_price: max_price.map(Amount),
            min_return_bps: self.min_return,
        };
        let quote = client.quote_reservation(&wish).await?;
        dollars::learn(client).await;
        note(describe_quote(&quote));
        confirm(self.yes)?;
        let ReservationQuote { offer, cost } = quote;
        let order = BuyReservation { id: offer.id, units: offer.units, seller: offer.seller, max_cost: cost };
        let held = client.buy_reservation(&order).await?;
        note("reserved: `sublet rent` uses it for a machine that fits");
        context.output.print(&held, |all| text::held(context.room(), all))
    }
}

/// All that somebody should know before saying yes.
fn describe_quote(ReservationQuote { offer, cost }: &ReservationQuote) -> String {
    let series = &offer.series;
    let resold =
        offer.seller.map(|seller| format!("\n  resold by {seller}, who sells only all of these hours"));
    format!(
        "{} × {}, with the images {}\n  from {} until {}, at the provider {}{}\n  {} hour(s) at {}/h cost {}{} from the wallet, used or not\n  \
         if the provider does not answer a `sublet rent` within an hour, {}/h of the hours that are left is refunded\n  \
         if it answers and does not deliver, `sublet reserve return` gives {} % of that back{}",
        offer.units,
        describe(&series.unit),
        text::images(series),
        time(offer.start),
        time(offer.end),
        series.provider,
        resold.unwrap_or_default(),
        offer.id.hours(),
        offer.price.about(),
        cost.about(),
        dollars::beside(cost.0),
        series.price.about(),
        Percent(series.return_bps),
        dollars::footnote("\n  "),
    )
}
