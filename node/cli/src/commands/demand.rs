//! `sublet provider demand`

use clap::Args;
use sublet_api::{
    demand::{self as api, DemandWanted},
    types::Amount,
};
use sublet_market::{
    Resources,
    amount::{format_gib, format_hourly},
};

use crate::{
    context::Context,
    output::{Room, or_empty},
    table::Table,
    values,
};

/// Which bids are counted.
#[derive(Debug, Args)]
pub(crate) struct Demand {
    /// Only the bids of this last period, such as 24h; by default the last 2,000.
    #[arg(long, value_parser = values::duration, value_name = "DURATION")]
    last: Option<u32>,
}

impl Demand {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let mut wanted = DemandWanted::default();
        wanted.last = self.last;
        let demand = context.client()?.demand(&wanted).await?;
        context.output.print(&demand, |demand| text(context.room(), demand))
    }
}

/// Rows differ by their disks too, which the short form of a size leaves out.
fn size(size: &Resources, room: Room) -> String {
    let disk = (!room.is_wide()).then(|| format!(" {}", format_gib(size.disk_gib)));
    values::size(size, room) + &disk.unwrap_or_default()
}

fn text(room: Room, demand: &api::Demand) -> String {
    let Some(since) = demand.since else {
        return "no bids seen: a node sees only those that are posted while it runs, in the regions that it follows".to_owned();
    };
    let hourly = |rate: Amount| format_hourly(u64::try_from(rate.0).unwrap_or(u64::MAX));
    let table = Table::within(room, &demand.sizes)
        .column("size", |it| size(&it.size, room))
        .column("bids", |it| it.outcomes.total())
        .column("won", |it| it.outcomes.won)
        .column("lost on price", |it| it.outcomes.lost_on_price)
        .column("unfit", |it| it.outcomes.unfit)
        .optional("limit", 3, |it| hourly(it.limit))
        .optional("paid", 1, |it| or_empty(it.paid.map(hourly)))
        .column("yours", |it| or_empty(it.own.map(hourly)));
    let all = &demand.outcomes;
    let counts = [
        (all.won, "won"),
        (all.lost_on_price, "lost on price"),
        (all.unfit, "unfit"),
        (all.passed_over, "passed over at a winning price"),
        (all.open, "open"),
    ];
    let counts: Vec<String> = counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{count} {what}"))
        .collect();
    let reasons: String =
        demand.unfit.iter().map(|it| format!("\n  {} unfit: {}", it.bids, it.text)).collect();
    let advice = demand.advice.as_ref().map_or_else(
        || "No single change would have earned more.".to_owned(),
        |it| format!("To win most, {}: {} more bid(s), and {} more rent.", it.text, it.bids, it.rent.about()),
    );
    format!("{table}\n\nbids since {}: {}{reasons}\n\n{advice}", values::time(since), counts.join(", "))
}
