//! Formats bids for people.

use alloy_primitives::B256;
use sublet_api::{
    extras::FullBid,
    types::{BidInfo, CancelledBid, DeclineInfo},
};
use sublet_market::amount::format_duration;

use super::provider;
use crate::{
    context::Context,
    ids,
    output::{Column, Room, facts, fitted, price_paid, short},
    values::{describe, time},
};

/// `0x` and eight digits: enough to name one lease among those of a home.
const SHORT_ID: usize = 10;
const COLUMNS: [Column; 6] =
    [("id", 0), ("phase", 0), ("machine", 2), ("price", 1), ("for", 3), ("provider", 4)];

/// What a bid that is cancelled may still come to, by the node's answer.
pub(crate) fn cancelled(id: B256, done: &CancelledBid) -> String {
    match done.may_be_settled_until {
        None => format!("bid {id} is cancelled; nothing was paid"),
        Some(until) => format!(
            "bid {id} is cancelled; a provider was told to settle it and may do so until {}: its lease is then closed as \
             soon as it starts",
            time(until)
        ),
    }
}

/// What to do with a machine that runs. A name is easier to type than an id.
pub(crate) fn running(context: &Context, bid: &FullBid, name: Option<&str>) -> String {
    let id = bid.id.to_string();
    let called = name.unwrap_or_else(|| id.get(..SHORT_ID).unwrap_or(&id));
    format!(
        "the machine of lease {id} runs at {}\nlog in:  {}\nend it:  {}",
        bid.rate.map(|rate| price_paid(rate, bid.is_reserved())).unwrap_or_default(),
        context.command(&format!("ssh {called}")),
        context.command(&format!("close {called}")),
    )
}

pub(crate) fn posted(bid: &BidInfo) -> String {
    let mut text = format!(
        "bid {} is valid until {} and locks up to {}",
        bid.id,
        time(bid.valid_until),
        bid.budget.about()
    );
    if bid.explanation.as_ref().is_some_and(|e| e.fit == 0) {
        text = format!("{text}\n{}", explain(bid, "\n"));
    }
    format!("{text}\nfollow it:  sublet bid show {}", bid.id)
}

/// What the book says and who said no.
pub(crate) fn explain(bid: &BidInfo, separator: &str) -> String {
    let book = bid.explanation.as_ref().map_or_else(
        || "the bid is no longer looking for a provider".to_owned(),
        |explanation| explanation.text.clone(),
    );
    std::iter::once(book).chain(bid.declines.iter().map(decline)).collect::<Vec<_>>().join(separator)
}

pub(crate) fn decline(no: &DeclineInfo) -> String {
    format!("{} declined: {} ({})", short(&no.provider), no.detail, no.code)
}

fn wanted(bid: &BidInfo) -> String {
    format!("{} × ({})", bid.units, describe(&bid.unit))
}

pub(super) fn list(room: Room, bids: &[FullBid]) -> String {
    if bids.is_empty() {
        return "no bids: post one with `sublet bid post`, or rent in one step with `sublet rent`".into();
    }
    let ids = ids::listed(bids.iter().map(|bid| bid.id), room.is_wide());
    let rows = bids.iter().zip(ids).map(|(bid, id)| {
        vec![
            id,
            bid.phase.as_str().into(),
            if bid.units == 1 { describe(&bid.unit) } else { wanted(bid) },
            crate::output::hourly(bid.rate.unwrap_or(bid.max_rate), bid.is_reserved()),
            format_duration(u64::from(bid.duration)),
            bid.provider.map(|address| provider::label(address, room)).unwrap_or_default(),
        ]
    });
    fitted(room, &COLUMNS, rows.collect())
}

pub(super) fn show(bid: &FullBid) -> String {
    let price = |rate| price_paid(rate, bid.is_reserved());
    let mut rows = vec![
        ("id", bid.id.to_string()),
        ("phase", bid.phase.as_str().to_owned()),
        ("wanted", wanted(bid)),
        ("maximum price", price(bid.max_rate)),
        ("for", format_duration(u64::from(bid.duration))),
        ("budget", bid.budget.about()),
        ("valid until", time(bid.valid_until)),
    ];
    rows.extend(bid.provider.map(|provider| ("provider", provider::label(provider, Room::wide()))));
    rows.extend(bid.rate.map(|rate| ("price", price(rate))));
    rows.extend(bid.settle_tx.map(|tx| ("settled in", tx.to_string())));
    rows.extend(bid.failure.clone().map(|failure| ("ended because", failure)));
    rows.extend(bid.continues.map(|failed| ("replaces", failed.to_string())));
    rows.extend(bid.trouble.clone().map(|trouble| ("last error", trouble)));
    let mut text = facts(&rows);
    if bid.explanation.is_some() || !bid.declines.is_empty() {
        text = format!("{text}\n\n{}", explain(bid, "\n"));
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_list_shows_how_many_units_a_bid_is_for() {
        let listed = |units: u32| {
            let bid = json!({
                "id": B256::repeat_byte(1), "phase": "seeking", "unit": {"vcpus": 1, "memory_mib": 512, "disk_gib": 2},
                "units": units, "max_rate": "5000000000000000", "duration": 600, "budget": "0", "valid_until": 0,
                "provider": null, "rate": null, "declines": [], "on_failure": "end", "avoid": []
            });
            let bid: BidInfo = serde_json::from_value(bid).unwrap();
            list(Room::of(80), &[FullBid::from(bid)])
        };
        assert!(listed(3).contains("3 × (1 vCPU, 512MiB, 2GiB disk)"), "{}", listed(3));
        assert!(listed(1).contains(" 1 vCPU, 512MiB, 2GiB disk") && !listed(1).contains('×'));
    }
}
