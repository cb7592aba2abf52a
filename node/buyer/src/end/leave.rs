//! Gives up the lease of a machine that is lost.

use alloy_primitives::B256;
use sublet_chain::LeaseView;
use sublet_core::{EngineError, ledger::cost::price_of_reject};
use sublet_market::lease::Params;
use sublet_store::{ChainLease, Ending};

use super::Endings;

/// Whether the refund of a reject covers its price, so that the lease costs no more than its owner has confirmed.
pub(crate) fn refund_covers_reject(lease: &LeaseView, params: &Params, now: u64) -> bool {
    let refunded = u64::from(lease.funded_until).saturating_sub(now).saturating_sub(params.notice.into());
    // The notice is burned too, and counts towards the price.
    let burned = Params { hold: params.hold.saturating_add(params.notice), ..*params };
    u128::from(lease.rate) * u128::from(refunded) >= price_of_reject(lease.rate, &burned)
}

impl Endings {
    async fn keep_until(&self, id: B256, since: u64) -> Result<Option<u64>, EngineError> {
        let mut latest = None;
        for hook in self.hooks.iter() {
            latest = latest.max(hook.keep_until(id, since).await?);
        }
        Ok(latest)
    }

    /// Notes that the lease is to end, and why. A credit for the outage needs an active lease, so that comes first.
    pub(crate) async fn leave(&self, id: B256) -> Result<(), EngineError> {
        let purchase = self.purchases.get(id)?;
        let verdict = self.machines.verdict(&purchase, self.core.chain.newest().age());
        let Some(verdict) = verdict else { return Ok(()) };
        let gone_for = self.machines.missed(id).filter(|_| purchase.reached && purchase.claim_by == 0);
        if let Some((seconds, _)) = gone_for
            && let Some(claim_by) = self.keep_until(id, self.core.now().saturating_sub(seconds)).await?
        {
            tracing::info!(lease = %id, claim_by, "keeping the lease of a lost machine until its outage is credited");
            self.purchases.update(id, |p| p.claim_by = claim_by)?;
            // A deployment replaces its machine meanwhile. Any other is kept if it comes back.
            if self.purchases.manager().managed(id)?.is_none() {
                return Ok(());
            }
        }
        tracing::warn!(lease = %id, failure = verdict.why, "giving up the lease");
        let lease = self.core.store.get::<ChainLease>(id.as_slice())?;
        let params = self.core.chain.params();
        let ends_at = self.purchases.get(id)?.claim_by.max(self.core.now());
        let may_reject = lease.is_some_and(|lease| refund_covers_reject(&lease.view, params, ends_at));
        self.purchases.update(id, |p| {
            // Its owner may have ended it meanwhile.
            if p.ending.is_none() {
                p.ending = Some(if may_reject { verdict.ending } else { Ending::Close });
                p.failure = Some(verdict.why);
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use sublet_market::LeaseState;

    use super::*;
    use sublet_core::samples::{FUNDED_UNTIL, PARAMS, view};

    #[test]
    fn no_reject_costs_more_than_it_refunds() {
        let (lease, params) =
            (view(LeaseState::Active), Params { hold: 90, notice: 10, reject_bps: 1_000, ..PARAMS });
        let with_left =
            |seconds: u64| refund_covers_reject(&lease, &params, u64::from(FUNDED_UNTIL) - seconds);
        assert!(with_left(30) && !with_left(29));
    }
}
