//! `sublet offer change`

use anyhow::Context as _;
use clap::{ArgGroup, Args};
use sublet_api::pricing::OfferChange;

use super::{
    dollars, market_price,
    offer_policy::{self, Asked, PolicyArgs},
    offer_text::{details, summary},
    offers::whole,
    rate_card::{self, RateArgs},
};
use crate::{ask::despite, context::Context, values};

/// What is to be different.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("changes").required(true).multiple(true).args([
    "price", "units", "always", "floor", "ceiling", "timetable", "time_zone", "when_idle",
]).args(rate_card::FLAGS)))]
pub(crate) struct Change {
    /// The offer's series or its prefix, as shown by `sublet offer list`.
    #[arg(value_parser = values::series)]
    series: String,
    /// Price of one unit, for example 9/h, 0.05USD/h or auto. A rate card's prices change in proportion.
    #[arg(long, value_parser = offer_policy::asked, value_name = "PRICE", help_heading = "Price and funds")]
    #[arg(conflicts_with_all = rate_card::FLAGS)]
    price: Option<Asked>,
    #[command(flatten)]
    rates: RateArgs,
    /// Number of units for sale.
    #[arg(long, value_parser = values::units, value_name = "N", help_heading = "Machine")]
    units: Option<u32>,
    /// Remove the timetable and --when-idle.
    #[arg(long, help_heading = "Time")]
    always: bool,
    #[command(flatten)]
    policy: PolicyArgs,
    /// Do not ask if the price is far from the market's.
    #[arg(long, short, help_heading = "Behaviour")]
    yes: bool,
}

impl Change {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let series = whole(&client, self.series, true).await?;
        let own = client.full_offers().await?.into_iter().find(|offer| offer.mine && offer.series == series);
        let unit = own.as_ref().map(|offer| offer.terms.unit);
        let rates = own.as_ref().and_then(|it| it.terms.rates());
        let before = own.and_then(|offer| offer.extras.policy).unwrap_or_default();
        let mut policy = before.clone();
        if self.always {
            (policy.timetable, policy.time_zone, policy.when_idle) = (None, None, false);
        }
        let mut body = OfferChange::default();
        body.units = self.units;
        body.price_per_second = self.policy.apply(self.price, &mut policy)?;
        // Prices that a rule sets are not repeated as fixed ones.
        if let Some((prices, unit)) = self.rates.complete(rates.filter(|_| before.price.is_none()))?.zip(unit)
        {
            let (rates, price, rule) = rate_card::resolve(prices, &unit)?;
            body.rates = Some(rates);
            body.price_per_second = rule.is_none().then_some(price);
            policy.price = rule;
        }
        let rule = policy.price.filter(|rule| before.price != Some(*rule));
        if let Some(unit) = unit {
            despite(&market_price::of_offer(&client, &unit, body.price_per_second, rule).await?, self.yes)?;
        }
        body.policy = Some(policy).filter(|policy| *policy != before);
        let number = u64::from_str_radix(series.trim_start_matches("0x"), 16);
        let number =
            number.context("a series is up to 16 hexadecimal digits, as `sublet offer list` shows it")?;
        let offer = client.change_full_offer(number, &body).await?;
        dollars::learn(&client).await;
        context.output.print(&offer, |offer| {
            format!("series {series} is {} now{}", summary(&offer.terms), details(offer))
        })
    }
}
