//! Tells a provider of hours that it has sold and is not paid for. Holders send refunds themselves, also while this node is off,
//! and the redemption is then gone from the chain's list. So the logs are searched whenever a series counts more voided tokens.

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_core::{
    Core, EngineError,
    incidents::{RESERVATION_RETURNED, RESERVATION_UNSERVED},
};
use sublet_market::reserved::ReservationId;
use sublet_provider::Issued;

/// The store's key of the last search.
const SEARCHED: &str = "reservation_losses_searched";
/// Seconds after which a search is repeated once: an endpoint may show the logs later than the count.
const REPEAT_AFTER: u64 = 120;

#[derive(Default, Serialize, Deserialize)]
struct Searched {
    /// How often tokens of all series had been voided.
    voided: u64,
    /// When it is to be repeated, chain time.
    repeat_at: Option<u64>,
}

/// Raises the incident of a refund, once.
pub(super) fn report_refund(core: &Core, bid: B256, id: ReservationId) -> Result<(), EngineError> {
    let what =
        format!("the reservation {id} was not honoured: its holder is refunded, and its bond is burned");
    let remedy = "keep the node running while a series lasts; `sublet bill` shows the loss".to_owned();
    Ok(core.raise_if_changed(RESERVATION_UNSERVED, bid, what, remedy)?)
}

/// Reports the losses of these series that are not reported yet.
pub(super) async fn find(core: &Core, issued: &[Issued]) -> Result<(), EngineError> {
    let last: Searched = core.store.meta(SEARCHED)?.unwrap_or_default();
    let voided: u64 = issued.iter().map(|one| u64::from(one.series.voided)).sum();
    let now = core.now();
    if voided == last.voided && last.repeat_at.is_none_or(|at| now < at) {
        return Ok(());
    }
    let mut losses = core.chain.reservations().reservation_losses(core.account.maker(), now).await?;
    // The account's other nodes report their own.
    losses.retain(|loss| issued.iter().any(|one| one.series.number == loss.id.series));
    for loss in losses {
        if let Some(bid) = loss.bid {
            report_refund(core, bid, loss.id)?;
        } else {
            let what = format!("the reservation {} was given back, so its hours are not paid", loss.id);
            let remedy = "its machines may not work: sublet doctor".to_owned();
            core.raise(RESERVATION_RETURNED, loss.tx, what, remedy)?;
        }
    }
    let repeat_at = (voided != last.voided).then(|| now.saturating_add(REPEAT_AFTER));
    Ok(core.store.put_meta(SEARCHED, &Searched { voided, repeat_at })?)
}
