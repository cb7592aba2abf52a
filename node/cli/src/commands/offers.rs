//! The list of offers: `sublet offer list`.

use std::cmp::Reverse;

use clap::{Args, ValueEnum};
use sublet_api::types::{OfferInfo, OffersWanted};
use sublet_market::{
    Traits,
    amount::{format_about, format_hourly, format_monthly},
    sla::{Percent, Uptime},
};

use crate::{
    context::Context,
    output::{Column, Room, fitted, short},
    values::{self, describe},
};

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Order {
    /// The cheapest first.
    Price,
    /// The best reputation first.
    Points,
    /// The most memory first.
    Memory,
}

/// Which offers are listed, in which order.
#[derive(Debug, Args)]
pub(crate) struct Which {
    /// Only this node's own offers.
    #[arg(long)]
    mine: bool,
    /// Offers of storage instead of machines. Their unit is one GiB.
    #[arg(long, conflicts_with_all = ["image", "memory", "vcpus"])]
    storage: bool,
    /// Only those with this trait, for example region=eu-north-1; may be given several times.
    #[arg(long = "trait", value_parser = values::one_trait, value_name = "KEY=VALUE")]
    traits: Vec<String>,
    /// Only those that boot this image.
    #[arg(long, value_parser = values::image, value_name = "NAME")]
    image: Option<String>,
    /// Only those with so much memory at least.
    #[arg(long, value_parser = values::memory, value_name = "SIZE")]
    memory: Option<u32>,
    /// Only those with so many virtual CPUs at least.
    #[arg(long, value_name = "N")]
    vcpus: Option<u32>,
    /// Only those that cost no more, for example 9/h.
    #[arg(long, value_parser = values::rate, value_name = "PRICE")]
    max_price: Option<u64>,
    /// Only those of providers with so many reputation points.
    #[arg(long, default_value_t = 0, value_name = "POINTS")]
    min_points: u64,
    /// Only those of providers whose machines validators have found up so much, in percent: 99.5 takes 199 slots without a
    /// fault at least.
    #[arg(long, value_parser = values::percent, value_name = "PERCENT")]
    min_uptime: Option<u16>,
    /// What comes first.
    #[arg(long, value_enum, default_value_t = Order::Price, value_name = "ORDER")]
    sort: Order,
    /// At most so many.
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

impl Which {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let all = if self.storage {
            client.storage_offers().await?
        } else {
            client.offers(&OffersWanted::default()).await?
        };
        let had = all.len();
        let offers = self.of(all)?;
        context.output.print(&offers, |offers| match (offers.is_empty(), had) {
            (true, 0) => {
                "no offers yet: peers may not be connected (see `sublet node status`), or nobody sells".into()
            }
            (true, had) => format!("none of {had} offers is like that: ask for less"),
            _ => list(context.room(), offers),
        })
    }

    fn of(&self, mut offers: Vec<OfferInfo>) -> anyhow::Result<Vec<OfferInfo>> {
        let image = self.image.as_ref().map(|image| format!("image={image}"));
        let wanted = Traits::new(self.traits.iter().cloned().chain(image))?;
        offers.retain(|offer| {
            let terms = &offer.terms;
            (offer.mine || !self.mine)
                && terms.traits.contains_all(&wanted)
                && terms.unit.memory_mib >= self.memory.unwrap_or_default()
                && terms.unit.vcpus >= self.vcpus.unwrap_or_default()
                && terms.price_per_second <= self.max_price.unwrap_or(u64::MAX)
                && offer.points >= self.min_points
                && Uptime::from(offer.uptime).proves(Percent(self.min_uptime.unwrap_or_default()))
        });
        match self.sort {
            // As they come.
            Order::Price => {}
            Order::Points => offers.sort_by_key(|offer| Reverse(offer.points)),
            Order::Memory => offers.sort_by_key(|offer| Reverse(offer.terms.unit.memory_mib)),
        }
        offers.truncate(self.limit.unwrap_or(usize::MAX));
        Ok(offers)
    }
}

const COLUMNS: [Column; 10] = [
    ("series", 4),
    ("provider", 3),
    ("units", 2),
    ("unit", 0),
    ("price", 0),
    ("a month", 5),
    ("points", 6),
    ("uptime", 7),
    ("traits", 8),
    ("", 1),
];

pub(crate) fn list(room: Room, offers: &[OfferInfo]) -> String {
    let rows = offers.iter().map(|offer| {
        let state = match &offer.refused {
            Some(reason) => format!("{reason}: buyers do not see it"),
            None if offer.digest.is_none() => "all units leased, or announced in a moment".into(),
            None => String::new(),
        };
        let price = offer.terms.price_per_second;
        let monthly = format_monthly(price);
        vec![
            if room.is_wide() {
                offer.series.clone()
            } else {
                offer.series.get(..8).unwrap_or_default().to_owned()
            },
            match offer.mine {
                true => "me".into(),
                false if room.is_wide() => offer.provider.to_string(),
                false => short(&offer.provider),
            },
            offer.terms.units.to_string(),
            describe(&offer.terms.unit),
            if offer.terms.unit == sublet_market::storage::UNIT {
                monthly.clone()
            } else {
                format_hourly(price)
            },
            monthly.split_once('/').map_or(monthly.clone(), |(amount, _)| amount.to_owned()),
            offer.points.to_string(),
            Uptime::from(offer.uptime).to_string(),
            offer.terms.traits.iter().collect::<Vec<_>>().join(" "),
            state,
        ]
    });
    // Beside a remark the unit gives way, and not the series that `offer cancel` needs.
    let has_remarks = offers.iter().any(|offer| offer.digest.is_none());
    let columns = COLUMNS.map(|column| match column {
        ("series", _) if has_remarks => ("series", 0),
        ("unit", _) if has_remarks => ("unit", 2),
        other => other,
    });
    fitted(room, &columns, rows.collect())
}

/// What a provider earns at most by an offer, all units leased.
pub(crate) fn earns(offer: &OfferInfo) -> String {
    let a_month = u128::from(offer.terms.price_per_second) * sublet_market::amount::SECONDS_PER_MONTH;
    format_about(a_month.saturating_mul(u128::from(offer.terms.units)))
}
