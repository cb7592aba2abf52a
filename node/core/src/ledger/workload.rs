//! The budgets of deployments and jobs. Amounts are base units.

use std::collections::HashMap;

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_infra::budget::{Promised, Spending};
use sublet_store::{ChainLease, Job, Purchase};

use super::{Cost, Ledger, Renewal};
use crate::EngineError;

/// Cached sums of ended leases.
#[derive(Default)]
pub(super) struct Ended {
    /// By name.
    deployments: Mutex<HashMap<String, Spending>>,
    /// The validators' pay, by a job's id and what it had spent then.
    jobs: Mutex<HashMap<(u64, u128), u128>>,
}

impl Ledger {
    /// The cost of a lease that has run and ended.
    pub fn final_cost(&self, id: B256) -> Result<Option<Cost>, EngineError> {
        let lease = self.store.find::<ChainLease>(id.as_slice())?;
        let lease = lease.filter(|lease| lease.started_at().is_some() && lease.end.is_some());
        let purchase = self.store.find::<Purchase>(id.as_slice())?;
        Ok(lease.map(|lease| Cost::so_far(purchase.as_ref(), &lease, self.chain.now())))
    }

    /// What the deployment `name` has cost and may still cost, `without` one lease. `open` are its open purchases, and `ended`
    /// its leases that are over and not archived yet. `archived` reads the cost of the others, if their sum is not cached.
    pub fn deployment(
        &self,
        name: &str,
        archived: impl FnOnce() -> Result<Vec<Promised>, EngineError>,
        ended: &[B256],
        open: &HashMap<B256, Promised>,
        without: Option<B256>,
    ) -> Result<Spending, EngineError> {
        let mut spending = self.archived_of(name, archived)?;
        open.iter().filter(|(id, _)| Some(**id) != without).for_each(|(_, cost)| spending.add(cost));
        for lease in ended {
            if let Some(cost) = self.final_cost(*lease)? {
                spending.add(&cost.by_day());
            }
        }
        Ok(spending)
    }

    fn archived_of(
        &self,
        name: &str,
        read: impl FnOnce() -> Result<Vec<Promised>, EngineError>,
    ) -> Result<Spending, EngineError> {
        // Held to the end, or a sum without a lease that ends meanwhile could stay cached.
        let mut cache = self.ended.deployments.lock();
        if let Some(known) = cache.get(name) {
            return Ok(known.clone());
        }
        let mut spending = Spending::default();
        read()?.iter().for_each(|cost| spending.add(cost));
        cache.insert(name.to_owned(), spending.clone());
        Ok(spending)
    }

    /// Call it when a deployment's archived machines have changed.
    pub fn forget_deployment(&self, name: &str) {
        self.ended.deployments.lock().remove(name);
    }

    /// What no lease of a job has cost or can still cost. Its ended leases, which `ended` reads, have `spent` this much
    /// in the Market.
    pub fn left_of_job(
        &self,
        job: &Job,
        budget: u128,
        spent: u128,
        ended: impl FnOnce() -> Result<Vec<B256>, EngineError>,
        open: impl Iterator<Item = Cost>,
    ) -> Result<u128, EngineError> {
        let unspent =
            budget.saturating_sub(spent).saturating_sub(self.validators_of_ended(job, spent, ended)?);
        Ok(open.map(|cost| cost.maximum()).fold(unspent, u128::saturating_sub))
    }

    fn validators_of_ended(
        &self,
        job: &Job,
        spent: u128,
        ended: impl FnOnce() -> Result<Vec<B256>, EngineError>,
    ) -> Result<u128, EngineError> {
        if self.cost_of_bid(&job.terms, Renewal::Managed).deposit == 0 {
            return Ok(0);
        }
        let mut cache = self.ended.jobs.lock();
        if let Some(known) = cache.get(&(job.id, spent)) {
            return Ok(*known);
        }
        let mut sum = 0_u128;
        for lease in ended()? {
            sum = sum.saturating_add(self.final_cost(lease)?.map_or(0, |cost| cost.validators()));
        }
        cache.retain(|(id, _), _| *id != job.id);
        cache.insert((job.id, spent), sum);
        Ok(sum)
    }
}
