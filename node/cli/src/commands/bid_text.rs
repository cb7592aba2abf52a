//! Formats bids for people.

use alloy_primitives::B256;
use sublet_api::{
    extras::FullBid,
    types::{BidInfo, CancelledBid, DeclineInfo},
};
use sublet_market::amount::format_duration;

use crate::{
    context::Context,
    ids,
    output::{Room, hourly, price_paid, who},
    table::{Facts, Table},
    values::{describe, time},
};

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
    let called = ids::called(bid.id, name);
    format!(
        "the machine {called} runs at {}\nlog in:  {}\nend it:  {}",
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
    format!("{} declined: {} ({})", who(no.provider), no.detail, no.code)
}

fn wanted(bid: &BidInfo) -> String {
    format!("{} × ({})", bid.units, describe(&bid.unit))
}

pub(super) fn list(room: Room, bids: &[FullBid]) -> String {
    let id = ids::listed(bids.iter().map(|bid| bid.id), room);
    Table::within(room, bids)
        .column("id", |bid| id(bid.id))
        .column("phase", |bid| bid.phase.as_str())
        .optional("machine", 2, |bid| if bid.units == 1 { describe(&bid.unit) } else { wanted(bid) })
        .optional("price", 1, |bid| hourly(bid.rate.unwrap_or(bid.max_rate), bid.is_reserved()))
        .optional("for", 3, |bid| format_duration(bid.duration.into()))
        .optional("provider", 4, |bid| bid.provider.map(|it| room.provider(it)).unwrap_or_default())
        .or("no bids: post one with `sublet bid post`, or rent in one step with `sublet rent`")
}

pub(super) fn show(bid: &FullBid) -> String {
    let price = |rate| price_paid(rate, bid.is_reserved());
    let facts = Facts::of("id", bid.id)
        .row("phase", bid.phase.as_str())
        .row("wanted", wanted(bid))
        .row("maximum price", price(bid.max_rate))
        .row("for", format_duration(bid.duration.into()))
        .row("budget", bid.budget.about())
        .row("valid until", time(bid.valid_until))
        .rows("provider", bid.provider.map(|provider| Room::wide().provider(provider)))
        .rows("price", bid.rate.map(price))
        .rows("settled in", bid.settle_tx)
        .rows("ended because", &bid.failure)
        .rows("replaces", bid.continues)
        .rows("last error", &bid.trouble);
    let is_explained = bid.explanation.is_some() || !bid.declines.is_empty();
    if is_explained { format!("{facts}\n\n{}", explain(bid, "\n")) } else { facts.to_string() }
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
