//! Recent bids as this provider has seen them, in words.

use axum::{
    Json,
    extract::{Query, State},
};
use sublet_api::{
    demand::{BidOutcomes, Demand, DemandAdvice, DemandWanted, DemandedSize, UnfitReason},
    types::Amount,
};
use sublet_provider::demand::{Advice, Cause, Change, Outcomes, SizeRow};

use super::error::Reply;
use crate::state::ApiState;

/// Rows of an answer. Anybody can bid for a thousand sizes.
const MAX_ROWS: usize = 50;

pub(super) async fn show(State(state): State<ApiState>, Query(wanted): Query<DemandWanted>) -> Reply<Demand> {
    let since = wanted.last.map_or(0, |last| state.core.now().saturating_sub(last.into()));
    let report = state.require_provider()?.demand.report(since);
    let mut demand = Demand::default();
    demand.since = report.since;
    demand.outcomes = outcomes(report.outcomes);
    demand.sizes = report.sizes.into_iter().take(MAX_ROWS).map(size).collect();
    demand.unfit = report.causes.into_iter().take(MAX_ROWS).map(reason).collect();
    demand.advice = report.advice.map(advice);
    Ok(Json(demand))
}

fn outcomes(counts: Outcomes) -> BidOutcomes {
    let mut outcomes = BidOutcomes::default();
    outcomes.won = counts.won;
    outcomes.lost_on_price = counts.lost_on_price;
    outcomes.unfit = counts.unfit;
    outcomes.passed_over = counts.passed_over;
    outcomes.open = counts.open;
    outcomes
}

fn size(row: SizeRow) -> DemandedSize {
    let amount = |rate: u64| Amount(rate.into());
    let mut size = DemandedSize::default();
    size.size = row.size;
    size.outcomes = outcomes(row.outcomes);
    size.limit = amount(row.limit);
    size.paid = row.paid.map(amount);
    size.own = row.own.map(amount);
    size
}

fn reason((cause, bids): (Cause, u32)) -> UnfitReason {
    let (code, text, _) = words(&cause);
    let mut reason = UnfitReason::default();
    reason.code = code.to_owned();
    reason.text = text;
    reason.bids = bids;
    reason
}

fn advice(Advice { change, bids, rent }: Advice) -> DemandAdvice {
    let mut advice = DemandAdvice::default();
    match change {
        Change::LowerPrices(percent) => {
            "price".clone_into(&mut advice.code);
            advice.text = format!("lower your prices by {percent}% (`sublet offer change`)");
            advice.percent = Some(percent);
        }
        Change::Remove(cause) => {
            let (code, _, remedy) = words(&cause);
            code.clone_into(&mut advice.code);
            advice.text = remedy;
        }
    }
    advice.bids = bids;
    advice.rent = Amount(rent);
    advice
}

/// A cause's code, what it means, and its remedy. A trait is a buyer's text, and never stands in a command.
fn words(cause: &Cause) -> (&'static str, String, String) {
    let (code, text, remedy) = match cause {
        Cause::Trait(wanted) => {
            let remedy = match wanted.strip_prefix("image=") {
                Some(image) => {
                    format!("offer the image {image:?} (see `sublet image --help`), and post the offer again")
                }
                None => format!("offer machines with the trait {wanted:?}, if that is true of them"),
            };
            return ("trait", format!("they want the trait {wanted:?}"), remedy);
        }
        Cause::NoOffer => ("no_offer", "you offered no machines", "start selling (`sublet provide`)"),
        Cause::Size => ("size", "no offer has the size", "sell any size by a rate card (`sublet provide`)"),
        Cause::HostTooSmall => ("host_too_small", "the host is too small", "add capacity"),
        Cause::Duration => (
            "duration",
            "the lease would be too short or too long",
            "post the offer with a wider --min-duration and --max-duration",
        ),
        Cause::Activation => {
            ("activation", "they want the machine sooner", "post the offer with a shorter --activate-within")
        }
        Cause::Bond => ("bond", "they want a larger bond", "post the offer with a longer --bond"),
        Cause::Funds => {
            ("funds", "your free balance does not cover the bond", "deposit more (`sublet wallet deposit`)")
        }
        Cause::Points => ("points", "they want more points", "earn points by serving leases"),
        Cause::Unavailable => (
            "unavailable",
            "the offer was sold out or paused",
            "sell more capacity, or for more hours; on a full host, raise your prices",
        ),
        Cause::Refused => ("refused", "you do not sell to the buyer", "unblock the buyer"),
    };
    (code, text.to_owned(), remedy.to_owned())
}
