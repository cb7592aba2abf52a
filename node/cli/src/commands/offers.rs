//! The list of offers: `sublet offer list`.

use std::cmp::Reverse;

use clap::{Args, ValueEnum};
use sublet_api::{
    client::ApiClient,
    pricing::FullOffer,
    providers::ProviderProfile,
    speed::{LeaseSpeed, OfferSpeed},
    types::{OfferInfo, OffersWanted},
};
use sublet_market::{
    Resources, Traits,
    amount::{SECONDS_PER_MONTH, format_about, format_duration, format_hourly, format_monthly},
    gpu,
    interruptible::notice_of,
    pricing::Price,
    rate_card::{RateCard, Rates},
    shard::regions_of,
    sla::{Percent, Uptime},
};

use super::{dollars, offer_text::details, price_limit, provider_record::hours};
use crate::{
    context::{Context, optional},
    ids,
    output::{Output, Room, or_empty},
    table::Table,
    values,
};

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Order {
    /// The cheapest first.
    Price,
    /// The best reputation first.
    Points,
    /// The most memory first.
    Memory,
    /// The fastest vCPU first.
    Speed,
    /// The most speed for the price first.
    Value,
}

/// Which offers are listed, in which order.
#[derive(Debug, Args)]
pub(crate) struct Which {
    /// Only this node's own offers.
    #[arg(long)]
    mine: bool,
    /// Offers of storage instead of machines. Their unit is one GiB.
    #[arg(long, conflicts_with_all = ["image", "memory", "vcpus", "gpus"])]
    storage: bool,
    /// Only those with this trait, for example region=eu-north-1; may be given several times.
    #[arg(long = "trait", value_parser = values::one_trait, value_name = "KEY=VALUE")]
    traits: Vec<String>,
    /// Only those that boot this image.
    #[arg(long, value_parser = values::image, value_name = "NAME")]
    image: Option<String>,
    /// Minimum memory.
    #[arg(long, value_parser = values::memory, value_name = "SIZE")]
    memory: Option<u32>,
    /// Minimum number of virtual CPUs.
    #[arg(long, value_name = "N")]
    vcpus: Option<u32>,
    /// Minimum number of GPUs.
    #[arg(long, value_name = "N")]
    gpus: Option<u32>,
    #[command(flatten)]
    gpu: super::gpu::GpuArgs,
    /// Maximum price, for example 9/h or 0.05USD/h.
    #[arg(long, value_parser = price_limit::parse, value_name = "PRICE")]
    max_price: Option<Price>,
    /// Minimum reputation points of the provider.
    #[arg(long, default_value_t = 0, value_name = "POINTS")]
    min_points: u64,
    /// Minimum attested uptime of the provider, in percent. 99.5 needs at least 199 attested slots.
    #[arg(long, value_parser = values::percent, value_name = "PERCENT")]
    min_uptime: Option<u16>,
    /// Minimum measured speed of one vCPU.
    #[arg(long, conflicts_with = "storage", value_name = "SPEED")]
    min_speed: Option<u32>,
    /// Sort order.
    #[arg(long, value_enum, default_value_t = Order::Price, value_name = "ORDER")]
    sort: Order,
    /// Maximum number of offers to list.
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

impl Which {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let all =
            if self.storage { client.full_storage_offers().await? } else { client.full_offers().await? };
        if context.output == Output::Text {
            dollars::learn(&client).await;
        }
        let had = all.len();
        let offers = self.of(all, price_limit::resolve(context, self.max_price).await?)?;
        let shows_records = context.output == Output::Text && offers.iter().any(|offer| !offer.mine);
        let records = if shows_records { optional(client.providers()).await } else { None };
        context.output.print(&offers, |offers| match (offers.is_empty(), had) {
            (true, 0) => {
                "no offers yet: peers may not be connected (see `sublet node status`), or nobody sells".into()
            }
            (true, had) => format!("none of {had} offers matches: use fewer filters"),
            _ => list(context.room(), offers, &records.unwrap_or_default()) + &footnotes(offers),
        })
    }

    fn of(&self, mut offers: Vec<FullOffer>, max_price: Option<u64>) -> anyhow::Result<Vec<FullOffer>> {
        let image = self.image.as_ref().map(|image| format!("image={image}"));
        let wanted = Traits::new(self.traits.iter().cloned().chain(image).chain(self.gpu.model_trait()))?;
        let size = Resources {
            vcpus: self.vcpus.unwrap_or_default(),
            memory_mib: self.memory.unwrap_or_default(),
            gpus: self.gpu.count(self.gpus.unwrap_or_default()),
            ..Resources::default()
        };
        // An offer with a rate card is listed at the size that is asked for.
        offers.iter_mut().for_each(|offer| offer.base.terms = offer.terms.sized(&size));
        offers.sort_by_key(|offer| offer.terms.price_per_second);
        offers.retain(|offer| {
            let terms = &offer.terms;
            (offer.mine || !self.mine)
                && terms.traits.contains_all(&wanted)
                && terms.unit.covers(&size)
                && gpu::memory_gib(&terms.traits) >= self.gpu.gpu_memory
                && terms.price_per_second <= max_price.unwrap_or(u64::MAX)
                && offer.points >= self.min_points
                && speed(offer) >= self.min_speed.unwrap_or_default()
                && Uptime::from(offer.uptime).proves(Percent(self.min_uptime.unwrap_or_default()))
        });
        match self.sort {
            // As they come.
            Order::Price => {}
            Order::Points => offers.sort_by_key(|offer| Reverse(offer.points)),
            Order::Memory => offers.sort_by_key(|offer| Reverse(offer.terms.unit.memory_mib)),
            Order::Speed => offers.sort_by_key(|offer| Reverse(speed(offer))),
            Order::Value => {
                offers.sort_by(|a, b| value(b).unwrap_or(0.0).total_cmp(&value(a).unwrap_or(0.0)))
            }
        }
        offers.truncate(self.limit.unwrap_or(usize::MAX));
        Ok(offers)
    }
}

/// Offers of providers without a record have no paid time and no failures.
pub(crate) fn list(room: Room, offers: &[FullOffer], records: &[ProviderProfile]) -> String {
    // Below the table, where they take no column's place. They name their offers by the series.
    let remarks: String = offers
        .iter()
        .filter_map(|offer| Some(format!("\n{}: {}", series(offer, room), remark(offer)?)))
        .collect();
    let record = |offer: &FullOffer| records.iter().find(|record| record.address == offer.provider);
    // The owner of an offer changes and cancels it by its series.
    let needs_series = !remarks.is_empty() || offers.iter().any(|offer| offer.mine);
    let table = Table::within(room, offers)
        .optional("series", if needs_series { 0 } else { 3 }, |it| series(it, room))
        .optional("provider", 2, |it| if it.mine { "me".into() } else { room.provider(it.provider) })
        .column("size", |it| values::size(&it.terms.unit, room))
        .column("price", |it| match it.terms.price_per_second {
            price if it.terms.unit == sublet_market::storage::UNIT => format_monthly(price),
            price => format_hourly(price),
        })
        .optional("gpu", 1, |it| or_empty(gpu_cell(it)))
        .optional("up to", 2, |it| {
            or_empty(RateCard::of(&it.terms.traits).map(|_| values::size(&it.terms.largest_unit(), room)))
        })
        .optional("speed", 1, |it| or_empty(it.extras.speed.map(speed_cell)))
        .optional("value", 2, |it| or_empty(value(it).map(value_cell)))
        .optional("dollars", 2, |it| or_empty(in_dollars(it)))
        .optional("notice", 1, |it| or_empty(notice_of(&it.terms.traits).map(u64::from).map(format_duration)))
        .optional("a month", 10, |it| or_empty(format_monthly(it.terms.price_per_second).split('/').next()))
        .optional("images", 7, |it| values::images(&it.terms.traits).join(" "))
        .optional("units", 8, |it| it.terms.units)
        .optional("paid", 4, |it| or_empty(record(it).map(|record| hours(record.paid_seconds))))
        .optional("uptime", 6, |it| or_empty(Uptime::from(it.uptime).percent().map(|up| format!("{up}%"))))
        .optional("failed", 5, |it| or_empty(record(it).map(|of| format!("{}/{}", of.failures(), of.leases))))
        .optional("region", 9, |it| or_empty(regions_of(&it.terms.traits).next()))
        .optional("traits", 11, |it| it.terms.traits.iter().collect::<Vec<_>>().join(" "));
    let separator = if remarks.is_empty() { "" } else { "\n" };
    format!("{}{separator}{remarks}", table.sparse())
}

/// `nvidia-l4 24GiB`
fn gpu_cell(offer: &FullOffer) -> Option<String> {
    let terms = &offer.terms;
    let model = terms.traits.value(gpu::MODEL).filter(|_| terms.unit.gpus > 0)?;
    Some(gpu::memory_gib(&terms.traits).map_or_else(|| model.to_owned(), |gib| format!("{model} {gib}GiB")))
}

/// The expected speed of one vCPU; 0 for an offer that states none.
fn speed(offer: &FullOffer) -> u32 {
    offer.extras.speed.map_or(0, |speed| speed.expected.single)
}

/// The speed for the price, of the size that is listed.
fn value(offer: &FullOffer) -> Option<f64> {
    offer.extras.speed?.expected.value(&offer.terms)
}

/// `480`, or `120 of 480` if its provider has delivered less than it states.
fn speed_cell(OfferSpeed { claimed, expected, .. }: OfferSpeed) -> String {
    let stated = if expected == claimed { String::new() } else { format!(" of {}", claimed.single) };
    format!("{}{stated}", expected.single)
}

fn value_cell(value: f64) -> String {
    if value < 10.0 { format!("{value:.2}") } else { format!("{value:.0}") }
}

/// What this node has measured in a machine, for `lease show`.
pub(super) fn measured_speed(speed: LeaseSpeed) -> Option<String> {
    Some(format!("{}: {}% of that", speed.delivered?, speed.percent?))
}

fn series(offer: &OfferInfo, room: Room) -> &str {
    if room.is_wide() { &offer.series } else { offer.series.get(..8).unwrap_or_default() }
}

/// Why an offer of this node is not on the market.
fn remark(offer: &OfferInfo) -> Option<String> {
    match &offer.refused {
        Some(reason) => Some(format!("{reason}: buyers do not see it")),
        None => offer.digest.is_none().then(|| "all units leased, or announced in a moment".to_owned()),
    }
}

fn in_dollars(offer: &OfferInfo) -> Option<String> {
    let is_storage = offer.terms.unit == sublet_market::storage::UNIT;
    let (seconds, per) = if is_storage { (SECONDS_PER_MONTH, "month") } else { (3_600, "h") };
    Some(format!("{}/{per}", dollars::over(offer.terms.price_per_second, seconds)?))
}

/// What no column has room for: the rate, and the policies and rate cards of this node's offers.
fn footnotes(offers: &[FullOffer]) -> String {
    let with_policy = offers.iter().filter(|offer| {
        offer.extras.policy.is_some() || offer.mine && Rates::of(&offer.terms.traits).is_some()
    });
    with_policy.fold(dollars::footnote("\n\n"), |text, offer| {
        format!("{text}\n\n{}:{}", offer.series, details(offer))
    })
}

/// What a provider earns at most by an offer, all units leased, after the Market's fee.
pub(crate) fn earns(offer: &FullOffer, params: &sublet_market::lease::Params) -> String {
    let timetable = offer.extras.policy.as_ref().and_then(|policy| policy.timetable.as_ref());
    let seconds = timetable.map_or(SECONDS_PER_MONTH, |table| table.open_part_of(SECONDS_PER_MONTH));
    let price = if offer.terms.burn { 0 } else { offer.terms.price_per_second };
    let a_month = u128::from(price - params.fee_per_second(price)) * seconds;
    format_about(a_month.saturating_mul(u128::from(offer.terms.units)))
}

/// The series of an offer that begins so, one of ours where only those are meant.
pub(super) async fn whole(client: &ApiClient, series: String, only_mine: bool) -> anyhow::Result<String> {
    let mut offers: Vec<OfferInfo> = client.offers(&OffersWanted::default()).await?;
    offers.retain(|offer| offer.mine || !only_mine);
    let choices: Vec<_> = offers.iter().map(|offer| (offer.series.clone(), None)).collect();
    let found = ids::pick(&series, &choices)?.and_then(|found| offers.get(found));
    // What this list does not show, the node may know all the same.
    Ok(found.map_or(series, |offer| offer.series.clone()))
}

#[cfg(test)]
mod tests {
    use super::{super::quote::tests::offer, *};

    #[test]
    fn offers_are_chosen_and_sorted_by_the_speed_that_this_node_expects() {
        use sublet_market::speed::Speed;
        let offered = |provider, hourly: u64, speeds: Option<(u32, u32)>| {
            let mut full = FullOffer::from(offer(provider, hourly * 10_u64.pow(18) / 3_600, 1, &[]));
            let of = |single| Speed::new(single, single, 1);
            let speeds = speeds.map(|(claimed, expected)| (of(claimed), of(expected)));
            full.extras.speed =
                speeds.map(|(claimed, expected)| OfferSpeed::new(claimed, expected, &full.base.terms));
            full
        };
        let all = vec![
            offered(1, 1, None),
            offered(2, 2, Some((900, 100))),
            offered(3, 3, Some((300, 300))),
            offered(4, 8, Some((600, 600))),
        ];
        let listed = |line: &str| {
            let command = Which::augment_args(clap::Command::new("list").no_binary_name(true));
            let matches = command.get_matches_from(line.split(' '));
            let which = <Which as clap::FromArgMatches>::from_arg_matches(&matches).unwrap();
            which.of(all.clone(), None).unwrap().iter().map(speed).collect::<Vec<_>>()
        };
        assert_eq!(listed("--sort speed"), [600, 300, 100, 0]);
        assert_eq!(listed("--sort value"), [300, 600, 100, 0]);
        assert_eq!(listed("--min-speed 300"), [300, 600]);
        let table = list(Room::of(80), &all, &[]);
        assert!(table.contains("VALUE") && table.contains("100 of 900"), "{table}");
    }

    #[test]
    fn a_remark_stands_below_the_table_and_displaces_no_column() {
        let listed = |offer: OfferInfo| list(Room::of(80), &[FullOffer::from(offer)], &[]);
        let series = "0123456789abcdef".to_owned();
        let live = OfferInfo { mine: true, series, ..offer(1, 10_u64.pow(15), 1, &["image=tiny"]) };
        let table = listed(live.clone());
        assert!(table.contains("SIZE") && table.contains("IMAGES"), "{table}");
        let leased = OfferInfo { digest: None, ..live };
        assert_eq!(
            listed(leased.clone()),
            format!("{table}\n\n01234567: all units leased, or announced in a moment")
        );
        assert_eq!(
            listed(OfferInfo { refused: Some("trial_boot_failed".into()), ..leased }),
            format!("{table}\n\n01234567: trial_boot_failed: buyers do not see it")
        );
    }
}
