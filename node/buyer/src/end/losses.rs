//! Reports leases that ended without their owner's order.

use alloy_primitives::B256;
use sublet_core::{
    EngineError,
    incidents::{MACHINE_DOWN, MACHINE_INTERRUPTED, MACHINE_LOST, MIGRATION_FAILED},
};
use sublet_market::{EndReason, interruptible::Stage};
use sublet_store::{ChainLease, Incident, LeaseEnd, Purchase};

use super::Endings;

const RAN_OUT: &str = "its funds ran out before this node could renew them";

/// The kind of incident that the end of a lease is, and its cause; `None` for an end that its owner ordered or expected.
fn loss(purchase: &Purchase, end: &LeaseEnd, is_deployed: bool) -> Option<(&'static str, String)> {
    let reason = end.reason;
    let never_arrived = purchase.manifest.migrate_from.is_some() && !purchase.reached;
    let was_to_be_renewed =
        is_deployed || purchase.policy.top_up_budget >= u128::from(purchase.bid.order.max_rate);
    let (kind, cause) = match (&purchase.failure, reason) {
        // The provider engine answers for what is resold, and a volume for its storage.
        _ if purchase.serves.is_some() || purchase.is_storage() => return None,
        (Some(failure), _) => (MACHINE_LOST, format!("this node ended its lease: {failure}")),
        _ if purchase.ending.is_some() => return None,
        (None, EndReason::Aborted | EndReason::ProviderClosed) => {
            (MACHINE_DOWN, format!("the provider gave up its lease ({reason})"))
        }
        (None, EndReason::Closed) if purchase.was_reclaimed(end) && !purchase.pooled => {
            (MACHINE_DOWN, "the provider took it back after its notice".to_owned())
        }
        (None, EndReason::Finished) if was_to_be_renewed => (MACHINE_LOST, RAN_OUT.to_owned()),
        _ => return None,
    };
    Some(if never_arrived {
        (MIGRATION_FAILED, format!("its migration failed at the destination: {cause}"))
    } else {
        (kind, cause)
    })
}

impl Endings {
    /// Closes a lease whose funds ran out unintentionally, so that its disk can be rented again before the hold period is over.
    pub fn close_run_out(&self, purchase: &Purchase) -> Result<(), EngineError> {
        let id = purchase.id;
        let what = format!("{}: {RAN_OUT}", purchase.called());
        self.core.raise(MACHINE_LOST, id, what, format!("sublet lease show {id}"))?;
        self.release(id)
    }

    /// Stores the notice that counted when an interruptible lease was closed. The node may have been off since before it.
    pub(crate) async fn note_last_notice(&self, id: B256) -> Result<(), EngineError> {
        let purchase = self.purchases.get(id)?;
        let end = self.core.store.get::<ChainLease>(id.as_slice())?.and_then(|lease| lease.end);
        let end = end.filter(|end| end.reason == EndReason::Closed && purchase.ending.is_none());
        let Some((end, notice)) = end.zip(purchase.notice()) else { return Ok(()) };
        let given_at = match self.core.chain.payments().notices_of(vec![id]).await.map_err(EngineError::from)
        {
            Ok(times) => times.first().copied().unwrap_or_default(),
            Err(error) if error.is_passing() => return Err(error),
            Err(error) => {
                tracing::warn!(lease = %id, %error, "cannot read whether its provider had given notice");
                return Ok(());
            }
        };
        self.purchases.update(id, |p| p.notice_ends = Stage::of(given_at, notice, end.at).end())
    }

    /// Raises an incident for a lease that has ended, unless its owner ordered or expected that.
    pub(crate) fn report_loss(&self, id: B256) -> Result<(), EngineError> {
        let store = &self.core.store;
        let purchase = self.purchases.get(id)?;
        let Some(end) = store.get::<ChainLease>(id.as_slice())?.and_then(|lease| lease.end) else {
            return Ok(());
        };
        let is_deployed = self.purchases.manager().managed(id)?.is_some();
        if let Some((kind, cause)) = loss(&purchase, &end, is_deployed) {
            let what = format!("{}: {cause}", purchase.called());
            self.core.raise(kind, id, what, format!("sublet lease show {id}"))?;
        }
        // Its advice was for the time of the notice.
        Ok(store.archive::<Incident>(&Incident::key_of(MACHINE_INTERRUPTED, &id.to_string()))?)
    }
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::BuyerPhase;
    use sublet_store::Ending;

    use super::*;
    use sublet_core::samples::purchase;

    #[test]
    fn only_ends_that_the_owner_did_not_order_are_incidents() {
        let kind = |purchase: &Purchase, reason, deployed| {
            loss(purchase, &LeaseEnd { reason, at: 1_000 }, deployed).map(|(kind, _)| kind)
        };
        let rented = purchase(BuyerPhase::Leased);
        assert_eq!(kind(&rented, EndReason::Finished, false), None, "it was rented for that time");
        assert_eq!(kind(&rented, EndReason::Finished, true), Some(MACHINE_LOST));
        let mut renewed = rented.clone();
        renewed.policy.top_up_budget = u128::MAX;
        assert_eq!(kind(&renewed, EndReason::Finished, false), Some(MACHINE_LOST));
        assert_eq!(kind(&rented, EndReason::ProviderClosed, false), Some(MACHINE_DOWN));
        let noticed =
            |notice_ends| kind(&Purchase { notice_ends, ..rented.clone() }, EndReason::Closed, false);
        assert_eq!([None, Some(1_001), Some(1_000)].map(noticed), [None, None, Some(MACHINE_DOWN)]);
        let closed = Purchase { ending: Some(Ending::Close), ..rented };
        assert_eq!(kind(&closed, EndReason::Closed, true), None);
        let mut failed = Purchase { failure: Some("gone".into()), ..closed };
        assert_eq!(kind(&failed, EndReason::Closed, false), Some(MACHINE_LOST));
        failed.manifest.migrate_from = Some(B256::ZERO);
        assert_eq!(kind(&failed, EndReason::Closed, false), Some(MIGRATION_FAILED));
    }
}
