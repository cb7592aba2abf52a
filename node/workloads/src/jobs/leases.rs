//! A job's bids and leases, and what they cost. Amounts are base units.

use alloy_primitives::B256;
use sublet_base::phase::BuyerPhase;
use sublet_core::{Core, EngineError, follower::reverted_leases, ledger::Cost};
use sublet_market::LeaseState;
use sublet_store::{ChainLease, Job, JobMachine, MachineCost, Purchase, StoreError};

use super::order::LABEL;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Stage {
    Bidding,
    /// A provider holds capacity for it, and would refuse this buyer for a while if it were withdrawn.
    Accepted,
    Booting,
    Up,
    Closing,
    #[default]
    Over,
}

#[derive(Default)]
pub(super) struct Lease {
    pub(super) machine: JobMachine,
    pub(super) stage: Stage,
    /// The last reason for which its provider declined it, or this node gave it up.
    pub(super) failure: Option<String>,
    /// Whether it became a lease that its buyer has not closed of their own will.
    pub(super) is_wanted: bool,
    /// Whether it has lasted to the end of its funds.
    pub(super) has_run_out: bool,
    /// When its provider's notice of an interruption ends, chain time.
    pub(super) notice_ends: Option<u64>,
    pub(super) cost: Cost,
    /// Until when it is paid with the top-ups that are granted, and the latest end that its offer allows; chain time.
    pub(super) paid: Option<(u64, u64)>,
    /// The fewest seconds that can be added to it, unless they reach its latest end.
    pub(super) least_top_up: u32,
}

impl Lease {
    pub(super) fn is_open(&self) -> bool {
        !matches!(self.stage, Stage::Closing | Stage::Over)
    }

    /// The fewest seconds that can be added to what it is paid for.
    pub(super) fn shortest_top_up(&self) -> u64 {
        let rest = self.paid.map_or(u64::MAX, |(until, latest)| latest.saturating_sub(until));
        rest.min(self.least_top_up.into())
    }

    pub(super) fn all_of(core: &Core, job: u64) -> Result<Vec<Self>, StoreError> {
        let machines = core.store.all::<JobMachine>()?.into_iter().filter(|it| it.job == job);
        machines.map(|machine| Self::read(core, machine)).collect()
    }

    fn read(core: &Core, machine: JobMachine) -> Result<Self, StoreError> {
        let Some(purchase) = core.store.find::<Purchase>(machine.lease.as_slice())? else {
            return Ok(Self { machine, ..Self::default() });
        };
        let lease = core.store.find::<ChainLease>(machine.lease.as_slice())?;
        let lease = lease.filter(|it| it.view.state != LeaseState::None);
        let stage = stage(&purchase, lease.as_ref());
        // By the last block that was read: a top-up may be in a later one.
        let has_run_out = lease
            .as_ref()
            .is_some_and(|it| (1..core.seen.watched_until()).contains(&it.view.funded_until.into()));
        let cost = core.ledger.cost(&purchase, lease.as_ref());
        let paid = lease.as_ref().and_then(|lease| {
            let seconds = u64::try_from(cost.rent / u128::from(cost.rate.max(1))).unwrap_or(u64::MAX);
            Some((lease.started_at()?.saturating_add(seconds), lease.view.max_end.into()))
        });
        let is_wanted = lease.is_some() && (purchase.ending.is_none() || purchase.failure.is_some());
        let decline = purchase.declines.last().filter(|_| lease.is_none()).map(|it| it.detail.clone());
        Ok(Self {
            machine,
            stage,
            least_top_up: sublet_core::errands::least_top_up(&purchase),
            failure: purchase.failure.or(decline),
            is_wanted,
            has_run_out,
            notice_ends: purchase.notice_ends,
            cost,
            paid,
        })
    }
}

/// The machines that were counted as over, and that a reorganisation has reopened or given another cost; each with its job's name.
pub(super) fn miscounted(core: &Core) -> Result<Vec<(String, JobMachine)>, EngineError> {
    let (store, mut all) = (&core.store, Vec::new());
    for id in reverted_leases(core)?.into_keys() {
        let Some(machine) = store.find::<JobMachine>(id.as_slice())? else { continue };
        let Some(counted) = machine.cost else { continue };
        let lease = Lease::read(core, machine)?;
        if lease.stage == Stage::Over && counted == MachineCost(lease.cost.spent) {
            continue;
        }
        let name = store.find::<Purchase>(id.as_slice())?.and_then(|it| it.policy.labels.get(LABEL).cloned());
        // The job may have been removed, and its name given to another.
        if let Some(name) = name
            && store.find::<Job>(name.as_bytes())?.is_some_and(|job| job.id == lease.machine.job)
        {
            all.push((name, lease.machine));
        }
    }
    Ok(all)
}

fn stage(purchase: &Purchase, lease: Option<&ChainLease>) -> Stage {
    match lease.map(|it| it.view.state) {
        _ if !purchase.is_open() => Stage::Over,
        _ if purchase.ending.is_some() => Stage::Closing,
        Some(LeaseState::Ended) => Stage::Closing,
        _ if purchase.phase == BuyerPhase::Seeking => Stage::Bidding,
        _ if purchase.phase == BuyerPhase::Accepted => Stage::Accepted,
        _ if purchase.reached => Stage::Up,
        _ => Stage::Booting,
    }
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
