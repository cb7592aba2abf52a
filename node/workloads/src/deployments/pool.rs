//! Deployments that another service resizes. See [`Deployment::is_pool`].

use std::collections::BTreeSet;

use alloy_primitives::{B256, keccak256};
use sublet_core::EngineError;
use sublet_infra::{Extras, Template, budget::OverBudget};
use sublet_market::LeaseState;
use sublet_store::{ChainLease, Deployment, FunctionReplica, Wanted};

use super::{
    Deployments, Status,
    decide::{Seen, State, wanted},
    error::DeploymentError,
    sight::Known,
};

/// Why a budget does not suffice, with the remedy. A pool has no document that its owner could change.
pub(super) fn over_budget(deployment: &Deployment, error: &OverBudget) -> String {
    let (which, flag) = match error {
        _ if !deployment.is_pool => return error.to_string(),
        OverBudget::Total { .. } => ("its budget", "--budget"),
        OverBudget::Day { .. } => ("today's budget (UTC)", "--daily-budget"),
    };
    format!(
        "the rest of {which} pays for no more: raise it with `sublet function set {} {flag}`",
        deployment.template.name
    )
}

impl Deployments {
    /// Creates or changes a pool.
    pub(crate) fn apply_pool(&self, template: Template, extras: Extras) -> Result<(), EngineError> {
        let name = self.put(template, extras, None, true)?.template.name;
        // They were the last document's.
        self.troubles.lock().remove(&name);
        self.vacancies.lock().remove(&name);
        self.jobs.hurry(keccak256(&name));
        Ok(())
    }

    /// The last deployment of this name, even one that has ended, if it is a pool.
    pub(crate) fn pool(&self, name: &str) -> Result<Option<Status>, EngineError> {
        self.core
            .store
            .find::<Deployment>(name.as_bytes())?
            .filter(|it| it.is_pool)
            .map(|it| self.status(it))
            .transpose()
    }

    /// Refuses a user's document in place of a pool's.
    pub(super) fn check_no_pool(&self, name: &str) -> Result<(), EngineError> {
        match self.core.store.get::<Deployment>(name.as_bytes())? {
            Some(found) if found.is_pool => Err(DeploymentError::IsPool { name: name.to_owned() }.into()),
            _ => Ok(()),
        }
    }

    /// Has a group fill exactly the places with these numbers, even fewer than its minimum.
    pub(crate) fn resize(
        &self,
        pool: &Deployment,
        group: &str,
        places: &BTreeSet<u32>,
    ) -> Result<(), EngineError> {
        let (now, min) = (self.core.now(), pool.template.groups.get(group).map_or(0, |it| it.instances.min));
        let machines = places.last().map_or(min, |last| min.max(*last));
        let retired: BTreeSet<u32> = (1..=machines).filter(|number| !places.contains(number)).collect();
        if wanted(pool, group) != machines || pool.retired.get(group).cloned().unwrap_or_default() != retired
        {
            self.core.store.update::<Deployment>(pool.template.name.as_bytes(), |deployment| {
                deployment.wanted.insert(group.to_owned(), Wanted { machines, changed_at: now });
                deployment.retired.insert(group.to_owned(), retired);
                deployment.note(now, format!("scaled to {} machine(s)", places.len()));
            })?;
            self.wake.notify_one();
        }
        Ok(())
    }

    /// A pool's machine takes another's place only once its server has answered.
    pub(super) fn await_servers(&self, seen: &mut [Seen]) -> Result<(), EngineError> {
        for one in seen.iter_mut().filter(|one| one.state == State::Up) {
            if self
                .core
                .store
                .get::<FunctionReplica>(one.lease.as_slice())?
                .is_none_or(|it| it.revision.is_none())
            {
                one.state = State::Starting;
            }
        }
        Ok(())
    }

    /// Closes leases whose funds have ended, which would otherwise count against the budget until the hold period is over.
    pub(super) fn close_run_out(&self, known: &[Known]) -> Result<(), EngineError> {
        let has_run_out = |lease: &ChainLease| {
            lease.view.state == LeaseState::Active
                && u64::from(lease.view.funded_until) < self.core.seen.watched_until()
        };
        known
            .iter()
            .filter(|one| {
                one.machine.released
                    && one.purchase.ending.is_none()
                    && one.lease.as_ref().is_some_and(has_run_out)
            })
            .try_for_each(|one| self.buyer.release(one.machine.lease))
    }

    /// Ends a machine as failed: its place backs off, and prefers other providers. The fault may be its program's, so no
    /// other bid holds it against the provider.
    pub(crate) fn give_up(&self, name: &str, lease: B256, why: &str) -> Result<(), EngineError> {
        if let Some(mut known) = self.known(name)?.into_iter().find(|one| one.machine.lease == lease) {
            known.purchase.failure = Some(why.to_owned());
            self.note_gone(&known)?;
            self.buyer.release(lease)?;
        }
        Ok(())
    }
}
