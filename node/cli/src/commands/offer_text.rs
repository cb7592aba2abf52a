//! Formats one offer for people.

use sublet_api::pricing::FullOffer;
use sublet_market::{
    OfferTerms,
    amount::{SECONDS_PER_MONTH, format_hourly, format_monthly},
    storage,
};

use super::{dollars, offer_policy, rate_card::describe_card};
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

/// Further lines about an offer's rate card and policy, if it has them.
pub(super) fn details(FullOffer { base, extras, .. }: &FullOffer) -> String {
    let paused = extras.paused.iter().map(|why| format!("paused: {why}"));
    describe_card(&base.terms)
        .into_iter()
        .chain(extras.policy.iter().map(offer_policy::describe))
        .chain(paused)
        .flat_map(|line| ["\n  ".to_owned(), line])
        .collect()
}
