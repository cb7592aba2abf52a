//! More time for a machine, within its deployment's budget.

use alloy_primitives::B256;
use sublet_infra::budget::Promised;
use sublet_store::Deployment;

use super::{
    Deployments,
    sight::{Known, promised},
};
use crate::EngineError;

/// The shortest top-up that is worth a transaction, seconds.
const LEAST_TOP_UP: u64 = 60;

impl Deployments {
    /// Lets the buyer's engine pay for more time, as far as the budget goes. The error says that the machine `otherwise`.
    pub(super) fn fund(
        &self,
        deployment: &Deployment,
        known: &[Known],
        lease: B256,
        otherwise: &str,
    ) -> Result<(), EngineError> {
        let Some(one) = known.iter().find(|one| one.machine.lease == lease) else { return Ok(()) };
        let Some(view) = one.lease.as_ref().map(|lease| &lease.view) else { return Ok(()) };
        let (now, params) = (self.core.now(), self.core.chain.params());
        let spending = self.spending_without(deployment, known, Some(lease))?;
        let before = promised(one, params, now);
        let more =
            u64::from(one.purchase.bid.order.duration.min(view.max_end.saturating_sub(view.funded_until)));
        let extended = |more: u64| Promised { seconds: before.seconds.saturating_add(more), ..before };
        let parts = [1, 2, 4, 8].map(|part| more / part);
        let least = LEAST_TOP_UP.min(more);
        let mut fitting = parts.into_iter().filter(|more| *more >= least);
        let budget = &deployment.template.budget;
        let Some(secs) = fitting.find(|more| budget.check(&spending, &extended(*more)).is_ok()) else {
            let why = budget.check(&spending, &extended(least)).err().map(|error| error.to_string());
            return Err(EngineError::Funds(format!(
                "{} {otherwise}: {}",
                one.purchase.manifest.hostname.as_deref().unwrap_or_default(),
                why.unwrap_or_default()
            )));
        };
        let ahead = deployment.extras.paid_ahead_of(&one.machine.group);
        self.buyer.grant(lease, u128::from(view.rate).saturating_mul(u128::from(secs)), ahead)
    }
}
