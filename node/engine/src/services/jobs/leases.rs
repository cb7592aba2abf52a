//! A job's bids and leases, and what they cost. Amounts are base units.

use sublet_base::phase::BuyerPhase;
use sublet_market::{LeaseState, MarketEvent};
use sublet_store::{ChainLease, JobMachine, Purchase, StoreError};

use crate::Core;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Stage {
    Bidding,
    Booting,
    Up,
    /// Its funds have ended, and nobody has closed it.
    RunOut,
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
    pub(super) rate: u64,
    /// So far.
    pub(super) spent: u128,
    /// The most that it can cost without another grant.
    pub(super) committed: u128,
    /// Until when it is paid with the top-ups that are granted, and the latest end that its offer allows; chain time.
    pub(super) paid: Option<(u64, u64)>,
}

impl Lease {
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
        let (bid, stage) = (&purchase.bid.order, stage(&purchase, lease.as_ref(), core.seen.watched_until()));
        let rate = lease.as_ref().map_or(bid.max_rate, |it| it.view.rate).max(1);
        let price = |seconds: u64| u128::from(rate) * u128::from(seconds);
        let mut committed = price(bid.duration.into()).saturating_add(purchase.top_up_granted);
        let (mut spent, mut paid) = (0, None);
        if let Some((lease, start)) = lease.as_ref().and_then(|it| Some((it, it.started_at()?))) {
            let funded_until = u64::from(lease.view.funded_until);
            let end = lease.end.as_ref().map_or(core.now().min(funded_until), |end| end.at);
            spent = price(end.saturating_sub(start)).saturating_add(penalty(lease));
            // Its owner may have topped it up by hand.
            committed = committed
                .max(price(funded_until.saturating_sub(start)).saturating_add(purchase.policy.top_up_budget));
            let seconds = u64::try_from(committed / u128::from(rate)).unwrap_or(u64::MAX);
            paid = Some((start.saturating_add(seconds), lease.view.max_end.into()));
        }
        let is_wanted = lease.is_some() && (purchase.ending.is_none() || purchase.failure.is_some());
        let decline = purchase.declines.last().filter(|_| lease.is_none()).map(|it| it.detail.clone());
        Ok(Self {
            machine,
            stage,
            failure: purchase.failure.or(decline),
            is_wanted,
            rate,
            spent,
            committed,
            paid,
        })
    }
}

fn penalty(lease: &ChainLease) -> u128 {
    let of_end = lease.events.iter().find_map(|logged| match logged.event {
        MarketEvent::LeaseEnded { penalty, .. } => Some(penalty),
        _ => None,
    });
    of_end.unwrap_or(0)
}

/// `watched_until` is the time of the last block that was read: a top-up may be in a later one.
fn stage(purchase: &Purchase, lease: Option<&ChainLease>, watched_until: u64) -> Stage {
    match lease.map(|it| (it.view.state, u64::from(it.view.funded_until))) {
        _ if !purchase.is_open() => Stage::Over,
        _ if purchase.ending.is_some() => Stage::Closing,
        Some((LeaseState::Ended, _)) => Stage::Closing,
        Some((LeaseState::Active, funded_until)) if watched_until > funded_until => Stage::RunOut,
        _ if purchase.phase == BuyerPhase::Seeking => Stage::Bidding,
        _ if purchase.reached => Stage::Up,
        _ => Stage::Booting,
    }
}
