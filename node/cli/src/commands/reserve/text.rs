//! Reservations in tables.

use sublet_api::{
    reservations::{IssuedInfo, ReservationInfo, ReservationOffer, SeriesInfo},
    types::Amount,
};
use sublet_market::sla::Percent;

use crate::{
    output::{Room, short},
    table::Table,
    values::{self, size, time},
};

/// `debian-12, tiny`
pub(super) fn images(series: &SeriesInfo) -> String {
    let names = values::images(&series.traits);
    if names.is_empty() { "(none named)".to_owned() } else { names.join(", ") }
}

/// To the minute, in UTC.
fn minute(seconds: u64) -> String {
    time(seconds).chars().take("2027-03-01T18:00".len()).collect()
}

fn hourly(price: Amount) -> String {
    format!("{}/h", price.about())
}

pub(super) fn held(room: Room, all: &[ReservationInfo]) -> String {
    let table = Table::within(room, all)
        .column("reservation", |one| one.id)
        .column("size", |one| size(&one.series.unit, room))
        .column("units", |one| one.units)
        .column("free", |one| one.free)
        .optional("from (UTC)", 1, |one| minute(one.start))
        .column("until", |one| minute(one.end))
        .optional("provider", 2, |one| room.provider(one.series.provider))
        .or("this account holds no reservation: `sublet reserve offers` shows what is on sale");
    let taken: Vec<String> = all.iter().flat_map(taken).collect();
    if taken.is_empty() { table } else { format!("{table}\n\n{}", taken.join("\n")) }
}

/// A line for each use and sale.
fn taken(held: &ReservationInfo) -> impl Iterator<Item = String> {
    let uses = held.uses.iter().map(|one| match one.refund_at {
        Some(at) => format!(
            "{} unit(s) wait for their provider, and are refunded at {} unless it answers",
            one.units,
            time(at)
        ),
        None => format!("{} unit(s) are in use by {}", one.units, short(&one.lease)),
    });
    let sales =
        held.sales.iter().map(|sale| format!("{} unit(s) are on sale at {}", sale.units, hourly(sale.price)));
    uses.chain(sales).map(|line| format!("{}: {line}", held.id))
}

pub(super) fn offers(room: Room, all: &[ReservationOffer]) -> String {
    Table::within(room, all)
        .optional("reservation", 3, |one| one.id)
        .column("size", |one| size(&one.series.unit, room))
        .column("units", |one| one.units)
        .column("from (UTC)", |one| minute(one.start))
        .column("until", |one| minute(one.end))
        .column("price", |one| hourly(one.price))
        .optional("seller", 1, |one| one.seller.map_or_else(|| "provider".to_owned(), |it| room.hex(it)))
        .optional("return", 2, |one| format!("{} %", Percent(one.series.return_bps)))
        .optional("provider", 4, |one| room.provider(one.series.provider))
        .optional("images", 5, |one| images(&one.series))
        .or("no reservation is on sale: a provider issues them with `sublet reserve issue`")
}

pub(super) fn issued(room: Room, all: &[IssuedInfo]) -> String {
    Table::within(room, all)
        .column("series", |one| one.series.number)
        .optional("size", 1, |one| size(&one.series.unit, room))
        .column("units", |one| one.series.units)
        .optional("set aside", 2, |one| one.units_set_aside)
        .optional("from (UTC)", 3, |one| minute(one.series.start))
        .column("until", |one| minute(one.series.end))
        .column("price", |one| hourly(one.series.price))
        .column("unsold unit-hours", |one| one.unsold_unit_hours)
        .optional("paid until", 4, |one| minute(one.paid_until))
        .or("this node has issued no reservations: see `sublet reserve issue --help`")
}
