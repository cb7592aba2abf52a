//! A job's bids and leases, and which of them its record has counted.

use alloy_primitives::B256;
use sublet_base::phase::BuyerPhase;
use sublet_core::{Core, EngineError, follower::reverted_leases};
use sublet_fleet::Member;
use sublet_store::{Job, JobMachine, MachineCost};

use super::order::LABEL;

pub(super) type Lease = Member<JobMachine>;

/// Whether a provider holds capacity for a bid that is not settled. It would refuse this buyer for a while if that were withdrawn.
pub(super) fn is_accepted(lease: &Lease) -> bool {
    lease.is_open() && lease.purchase.phase == BuyerPhase::Accepted
}

/// Whether its provider has said that its machine will stop.
pub(super) fn has_notice(lease: &Lease) -> bool {
    lease.record.has_notice || lease.purchase.notice_ends.is_some()
}

/// The leases whose cost is not in the job's record yet, and the records of bids that were never stored.
pub(super) fn of_job(core: &Core, job: u64) -> Result<(Vec<Lease>, Vec<JobMachine>), EngineError> {
    let mut leases = Vec::new();
    let mut unposted = Vec::new();
    for machine in core.store.all_where(|it: &JobMachine| it.job == job)? {
        match Member::read(core, machine.lease, machine.clone())? {
            Some(lease) => leases.push(lease),
            None => unposted.push(machine),
        }
    }
    Ok((leases, unposted))
}

/// The machines that were counted as over, and that a reorganisation has reopened or given another cost; each with its job's name.
pub(super) fn miscounted(core: &Core) -> Result<Vec<(String, JobMachine)>, EngineError> {
    let mut all = Vec::new();
    for id in reverted_leases(core)?.into_keys() {
        let Some(machine) = core.store.find::<JobMachine>(id.as_slice())? else { continue };
        let Some(Lease { record, purchase, cost, .. }) = Member::read(core, id, machine)? else { continue };
        // The job may have been removed, and its name given to another.
        if record.cost.is_some_and(|counted| purchase.is_open() || counted != MachineCost(cost.spent))
            && let Some(name) = purchase.policy.labels.get(LABEL)
            && core.store.find::<Job>(name.as_bytes())?.is_some_and(|job| job.id == record.job)
        {
            all.push((name.clone(), record));
        }
    }
    Ok(all)
}

/// The job's leases whose cost is in its record.
pub(super) fn counted(core: &Core, job: &Job) -> Result<Vec<B256>, EngineError> {
    let mut ids = Vec::new();
    for lease in core.store.leases_since(job.created_at)? {
        let machine = core.store.find::<JobMachine>(lease.id.as_slice())?;
        if machine.is_some_and(|machine| machine.job == job.id && machine.cost.is_some()) {
            ids.push(lease.id);
        }
    }
    Ok(ids)
}
