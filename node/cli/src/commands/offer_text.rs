//! Formats one offer for people.

use sublet_api::pricing::FullOffer;
use sublet_market::{
    OfferTerms,
    amount::{SECONDS_PER_MONTH, format_hourly, format_monthly},
    storage,
};

use super::{dollars, offer_policy};
use crate::values::describe;

/// What is offered, at which price.
pub(super) fn summary(&OfferTerms { unit, units, price_per_second: price, .. }: &OfferTerms) -> String {
    let beside = |seconds| dollars::beside(u128::from(price) * seconds);
    if unit == storage::UNIT {
        return format!(
            "{units} GiB of storage at {}{} a GiB",
            format_monthly(price),
            beside(SECONDS_PER_MONTH)
        );
    }
    format!("{units} × ({}) at {}{}", describe(&unit), format_hourly(price), beside(3_600))
}

/// Further lines about an offer's policy, if it has one.
pub(super) fn details(FullOffer { extras, .. }: &FullOffer) -> String {
    let paused = extras.paused.iter().map(|why| format!("paused: {why}"));
    extras
        .policy
        .iter()
        .map(offer_policy::describe)
        .chain(paused)
        .flat_map(|line| ["\n  ".to_owned(), line])
        .collect()
}
