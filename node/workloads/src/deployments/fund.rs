//! More time for a machine, within its deployment's budget, and the withdrawal of what an earlier document allowed.

use alloy_primitives::B256;
use sublet_base::phase::BuyerPhase;
use sublet_buyer::fund::{MIN_TOP_UP, long_top_ups, periods_to_reach};
use sublet_core::{EngineError, errands::least_top_up};
use sublet_infra::budget::{Promised, Spending};
use sublet_store::Deployment;

use super::{
    Deployments,
    pool::over_budget,
    sight::{Known, promised},
    time_limit::seconds_to_pay,
};
use crate::deployments::error::DeploymentError;

/// Why a machine gets more time.
#[derive(Debug, Clone, Copy)]
pub(super) enum Funding {
    /// It would end otherwise. It gets one period, because an empty place may still need money.
    Due,
    /// Its group has `paid_ahead`, and nothing else is pending.
    Ahead,
}

impl Deployments {
    /// Lets the buyer's engine pay for more time, as far as the budget goes.
    pub(super) fn fund(
        &self,
        deployment: &Deployment,
        known: &[Known],
        lease: B256,
        funding: Funding,
    ) -> Result<(), EngineError> {
        let Some(one) = known.iter().find(|one| one.machine.lease == lease) else { return Ok(()) };
        let Some(view) = one.lease.as_ref().map(|lease| &lease.view) else { return Ok(()) };
        let spending = self.spending_without(deployment, known, Some(lease))?;
        let before = promised(one, &self.core.ledger);
        let more =
            u64::from(one.purchase.bid.order.duration.min(view.max_end.saturating_sub(view.funded_until)));
        // What is paid beyond a time limit comes back at the close.
        let sendable = least_top_up(&one.purchase);
        let more = more.min(seconds_to_pay(deployment, view.funded_until.into()).max(sendable).into());
        let extended = |more: u64| Promised { seconds: before.seconds.saturating_add(more), ..before };
        let parts = [1, 2, 4, 8].map(|part| (more / part).max(sendable.into()).min(more));
        let least = MIN_TOP_UP.max(sendable.into()).min(more);
        let mut fitting = parts.into_iter().filter(|more| *more >= least);
        let budget = &deployment.template.budget;
        let (long, otherwise) = match funding {
            Funding::Due => (None, "ends with its funds"),
            Funding::Ahead => (
                self.long_top_up(deployment, known, one, &spending),
                "is not paid as far ahead as its file says",
            ),
        };
        let Some(secs) =
            long.or_else(|| fitting.find(|more| budget.check(&spending, &extended(*more)).is_ok()))
        else {
            let why =
                budget.check(&spending, &extended(least)).err().map(|error| over_budget(deployment, &error));
            return Err(DeploymentError::RenewalOverBudget {
                host: one.purchase.manifest.hostname.as_deref().unwrap_or_default().to_owned(),
                otherwise: otherwise.to_owned(),
                why: why.unwrap_or_default(),
            }
            .into());
        };
        let ahead = deployment.extras.paid_ahead_of(&one.machine.group);
        self.buyer.grant(lease, u128::from(view.rate).saturating_mul(u128::from(secs)), ahead)
    }

    /// The seconds of several periods that pay a machine as far ahead as its group says. They are halved until the budget could
    /// pay the other machines equally far, so that scarce money is shared. `spending` is that of the other machines.
    fn long_top_up(
        &self,
        deployment: &Deployment,
        known: &[Known],
        one: &Known,
        spending: &Spending,
    ) -> Option<u64> {
        let view = &one.lease.as_ref()?.view;
        let now = self.core.now();
        let period = one.purchase.bid.order.duration;
        let funded_until = u64::from(view.funded_until);
        let ahead = deployment.extras.paid_ahead_of(&one.machine.group);
        let wanted = periods_to_reach(ahead, funded_until.saturating_sub(now), period)
            .min(view.max_end.saturating_sub(view.funded_until))
            .min(seconds_to_pay(deployment, funded_until));
        let own = promised(one, &self.core.ledger);
        long_top_ups(wanted, period).into_iter().map(u64::from).find(|secs| {
            let mut spending = spending.clone();
            for other in known.iter().filter(|other| other.machine.lease != one.machine.lease) {
                spending.add(&missing_until(
                    &promised(other, &self.core.ledger),
                    funded_until.saturating_add(*secs),
                ));
            }
            let extended = Promised { seconds: own.seconds.saturating_add(*secs), ..own };
            deployment.template.budget.check(&spending, &extended).is_ok()
        })
    }

    /// Revokes the top-ups that are not sent yet and that the document no longer allows. What it does allow is granted anew.
    pub(super) fn revoke_top_ups(&self, deployment: &Deployment, known: &[Known]) -> Result<(), EngineError> {
        for one in
            known.iter().filter(|one| one.purchase.policy.top_up_budget.min(one.purchase.top_up_granted) > 0)
        {
            let is_too_early = one.purchase.paid_ahead > deployment.extras.paid_ahead_of(&one.machine.group);
            if is_too_early || !self.fits_budget(deployment, known, one)? {
                self.buyer.revoke_grant(one.machine.lease)?;
            }
        }
        Ok(())
    }

    /// Cancels the standing bids that are outdated or exceed the document's budget.
    pub(super) fn cancel_bids(&self, deployment: &Deployment, known: &[Known]) -> Result<(), EngineError> {
        for one in known.iter().filter(|one| one.purchase.phase == BuyerPhase::Seeking) {
            if is_outdated_bid(deployment, one) || !self.fits_budget(deployment, known, one)? {
                self.release(deployment, known, one.machine.lease)?;
            }
        }
        Ok(())
    }

    fn fits_budget(
        &self,
        deployment: &Deployment,
        known: &[Known],
        one: &Known,
    ) -> Result<bool, EngineError> {
        let others = self.spending_without(deployment, known, Some(one.machine.lease))?;
        let own = promised(one, &self.core.ledger);
        Ok(deployment.template.budget.check(&others, &own).is_ok())
    }
}

/// The time that a lease lacks to be paid up to `until`, chain time.
fn missing_until(lease: &Promised, until: u64) -> Promised {
    let end = lease.earliest.saturating_add(lease.seconds);
    Promised { rate: lease.rate, earliest: end, latest: end, seconds: until.saturating_sub(end), extra: 0 }
}

/// Whether a bid still looks for a provider at a price or by criteria that its document no longer has.
pub(super) fn is_outdated_bid(deployment: &Deployment, Known { machine, purchase, .. }: &Known) -> bool {
    let Some(group) = deployment.template.groups.get(&machine.group) else { return false };
    let bid = &purchase.bid.order;
    let has_other_criteria = bid.min_points != group.min_points
        || purchase.policy.provider_criteria() != deployment.extras.providers_of(&machine.group);
    let chooses_provider = purchase.manifest.disk_of.is_none();
    purchase.phase == BuyerPhase::Seeking
        && (bid.max_rate > group.max_rate || (chooses_provider && has_other_criteria))
}
