//! Tells a holder of its refunds. Anybody may send one, and a provider that is back too late does: the redemption is then just gone
//! from the chain's list. So those that could be refunded are kept in the store. The caller has the wallet's turn.

use std::collections::BTreeMap;

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_core::{
    Core, EngineError,
    incidents::{PAYMENT_BLOCKED, RESERVATION_REFUNDED},
};
use sublet_market::reserved::{ANSWER_WITHIN, Redemption, ReservationId};

use super::holdings::Use;

/// The store's key of the redemptions that were unanswered when last seen, by bid.
const UNANSWERED: &str = "unanswered_redemptions";
/// Seconds for which a refund is looked for in the logs, which an endpoint may show later than the list.
const SEARCH_FOR: u64 = 600;

/// Times are chain time.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Unanswered {
    id: ReservationId,
    /// When it was made, or about to be sent.
    since: u64,
    /// When it was first missed after its deadline.
    missed_at: Option<u64>,
}

fn stored(core: &Core) -> Result<BTreeMap<B256, Unanswered>, EngineError> {
    Ok(core.store.meta(UNANSWERED)?.unwrap_or_default())
}

fn change(core: &Core, work: impl FnOnce(&mut BTreeMap<B256, Unanswered>)) -> Result<(), EngineError> {
    let before = stored(core)?;
    let mut after = before.clone();
    work(&mut after);
    if after != before {
        core.store.put_meta(UNANSWERED, &after)?;
    }
    Ok(())
}

/// Notes a redemption before it is sent.
pub(super) fn expect(core: &Core, bid: B256, id: ReservationId) -> Result<(), EngineError> {
    change(core, |all| _ = all.entry(bid).or_insert(Unanswered { id, since: core.now(), missed_at: None }))
}

/// Notes what the chain says of this account's redemptions.
pub(super) fn observe(core: &Core, uses: &[Use]) -> Result<(), EngineError> {
    change(core, |all| {
        for one in uses {
            let Redemption { bid, id, made_at, .. } = one.redemption;
            if one.is_unanswered {
                all.insert(bid, Unanswered { id, since: made_at, missed_at: None });
            } else {
                all.remove(&bid);
            }
        }
    })
}

/// Raises the incident of a refund, once.
pub(super) fn report(core: &Core, bid: B256, id: ReservationId) -> Result<(), EngineError> {
    let what = format!("the reservation {id} was not honoured, and its price is back in the wallet");
    core.raise(RESERVATION_REFUNDED, bid, what, "rent another machine".to_owned())?;
    change(core, |all| _ = all.remove(&bid))
}

/// Raises the incident of a refund that the token holds up, once.
pub(super) fn report_blocked(
    core: &Core,
    bid: B256,
    id: ReservationId,
    reason: &str,
) -> Result<(), EngineError> {
    let what =
        format!("the reservation {id} was not honoured, and the token refuses to pay its refund ({reason})");
    let remedy = "keep this node running: it collects the refund once the token pays".to_owned();
    Ok(core.raise(PAYMENT_BLOCKED, bid, what, remedy)?)
}

/// Reports the refunds of redemptions that are not among `uses` any more. Returns whether any may still be refunded.
pub(super) async fn find_missed(core: &Core, uses: &[Use]) -> Result<bool, EngineError> {
    let now = core.now();
    for (bid, one) in stored(core)? {
        if now <= one.since + ANSWER_WITHIN || uses.iter().any(|it| it.redemption.bid == bid) {
            continue;
        }
        // It may also never have been mined, or have been released by another node of this account.
        let found = core.chain.reservations().was_refunded(core.account.maker(), bid, one.since).await;
        let missed_at = one.missed_at.unwrap_or(now);
        if found
            .inspect_err(|error| tracing::warn!(%bid, %error, "cannot look for a refund"))
            .unwrap_or(false)
        {
            report(core, bid, one.id)?;
        } else if now > missed_at + SEARCH_FOR {
            change(core, |all| _ = all.remove(&bid))?;
        } else {
            change(core, |all| _ = all.insert(bid, Unanswered { missed_at: Some(missed_at), ..one }))?;
        }
    }
    Ok(!stored(core)?.is_empty())
}
