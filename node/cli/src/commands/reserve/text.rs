//! Reservations in tables.

use sublet_api::{
    reservations::{IssuedInfo, ReservationInfo, ReservationOffer, SeriesInfo},
    types::Amount,
};
use sublet_market::sla::Percent;

use crate::{
    output::{Column, Room, fitted, short},
    values::{size, time},
};

/// `debian-12, tiny`
pub(super) fn images(series: &SeriesInfo) -> String {
    let names: Vec<&str> = series.traits.iter().filter_map(|one| one.strip_prefix("image=")).collect();
    if names.is_empty() { "(none named)".to_owned() } else { names.join(", ") }
}

/// To the minute, in UTC.
fn minute(seconds: u64) -> String {
    time(seconds).chars().take("2027-03-01T18:00".len()).collect()
}

fn hourly(price: Amount) -> String {
    format!("{}/h", price.about())
}

fn account(room: Room, address: &impl ToString) -> String {
    if room.is_wide() { address.to_string() } else { short(address) }
}

const HELD: [Column; 7] = [
    ("reservation", 0),
    ("size", 0),
    ("units", 0),
    ("free", 0),
    ("from (UTC)", 1),
    ("until", 0),
    ("provider", 2),
];

pub(super) fn held(room: Room, all: &[ReservationInfo]) -> String {
    if all.is_empty() {
        return "this account holds no reservation: `sublet reserve offers` shows what is on sale".to_owned();
    }
    let rows = all.iter().map(|one| {
        let (size, provider) = (size(&one.series.unit, room), account(room, &one.series.provider));
        vec![
            one.id.to_string(),
            size,
            one.units.to_string(),
            one.free.to_string(),
            minute(one.start),
            minute(one.end),
            provider,
        ]
    });
    let taken: Vec<String> = all.iter().flat_map(taken).collect();
    let table = fitted(room, &HELD, rows.collect());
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

const OFFERS: [Column; 10] = [
    ("reservation", 3),
    ("size", 0),
    ("units", 0),
    ("from (UTC)", 0),
    ("until", 0),
    ("price", 0),
    ("seller", 1),
    ("return", 2),
    ("provider", 4),
    ("images", 5),
];

pub(super) fn offers(room: Room, all: &[ReservationOffer]) -> String {
    if all.is_empty() {
        return "no reservation is on sale: a provider issues them with `sublet reserve issue`".to_owned();
    }
    let rows = all.iter().map(|one| {
        vec![
            one.id.to_string(),
            size(&one.series.unit, room),
            one.units.to_string(),
            minute(one.start),
            minute(one.end),
            hourly(one.price),
            one.seller.map_or_else(|| "provider".to_owned(), |seller| account(room, &seller)),
            format!("{} %", Percent(one.series.return_bps)),
            account(room, &one.series.provider),
            images(&one.series),
        ]
    });
    fitted(room, &OFFERS, rows.collect())
}

const ISSUED: [Column; 9] = [
    ("series", 0),
    ("size", 1),
    ("units", 0),
    ("set aside", 2),
    ("from (UTC)", 3),
    ("until", 0),
    ("price", 0),
    ("unsold unit-hours", 0),
    ("paid until", 4),
];

pub(super) fn issued(room: Room, all: &[IssuedInfo]) -> String {
    if all.is_empty() {
        return "this node has issued no reservations: see `sublet reserve issue --help`".to_owned();
    }
    let rows = all.iter().map(|one| {
        let series = &one.series;
        vec![
            series.number.to_string(),
            size(&series.unit, room),
            series.units.to_string(),
            one.units_set_aside.to_string(),
            minute(series.start),
            minute(series.end),
            hourly(series.price),
            one.unsold_unit_hours.to_string(),
            minute(one.paid_until),
        ]
    });
    fitted(room, &ISSUED, rows.collect())
}
