//! Bids in the place of ended leases: with another provider for the time that is left, or with the same one for the disk that
//! it has kept.

use alloy_primitives::B256;
use sublet_base::phase::{BuyerPhase, OnFailure};
use sublet_core::{
    EngineError,
    error::LeaseError,
    incidents::{DISK_NOT_RESTORED, MACHINE_DOWN, MACHINE_LOST},
};
use sublet_market::{
    EndReason, Explanation, LeaseState, MachineSpec, MarketEvent, TradeTerms,
    amount::{format_duration, format_hourly},
    limits::{MAX_HOST_NAME_BYTES, MIN_DURATION_SECONDS},
};
use sublet_store::{ChainLease, Ending, Incident, Purchase};

use super::{Bids, NewBid};
use crate::purchases::require_terms;

/// How long such a bid stands, seconds.
const VALID_FOR: u32 = 600;

impl Bids {
    /// Posts the bid that takes the place of a failed one, if its owner wants that and there is time left.
    /// What prevents it is noted; the failed one is closed either way.
    pub(crate) async fn rebid(
        &self,
        id: B256,
        has_destination: impl FnOnce() -> Result<bool, EngineError>,
    ) -> Result<(), EngineError> {
        let purchase = self.purchases.get(id)?;
        let Some(lease) = self.core.store.get::<ChainLease>(id.as_slice())? else { return Ok(()) };
        if purchase.policy.on_failure != OnFailure::Rebid
            || purchase.restore
            || !has_failed(&purchase, &lease)
        {
            return Ok(());
        }
        // A machine that moves has two leases: what becomes of one of them leaves it in the other.
        if self.has_stayed(&purchase)? || has_destination()? {
            return Ok(());
        }
        let left = time_left(&purchase, &lease);
        let (left, top_up_budget) = with_budget(&purchase, left);
        if left < MIN_DURATION_SECONDS {
            tracing::info!(bid = %id, left, "too little time is left to bid again");
            return Ok(());
        }
        // A crash may have come after the new one was stored.
        if self.purchases.is_replaced(id)? {
            return Ok(());
        }
        let mut new = match purchase.policy.reservation {
            None => again(&purchase, &lease, left),
            // Only its own provider can serve a reservation, and gets one more try.
            Some(_) if purchase.continues.is_none() => {
                NewBid { continues: Some(id), policy: purchase.policy.clone(), ..like(&purchase, left) }
            }
            Some(_) => return Ok(()),
        };
        new.policy.top_up_budget = top_up_budget;
        match self.post_bid(new).await {
            Ok((new, _)) => {
                tracing::info!(bid = %id, new = %new.id, left, "the lease failed: bidding again");
                self.report_replacement(id, &new)
            }
            // The chain, the key or the disk may be back in a moment: until then the file stays open.
            Err(error) if error.is_passing() => Err(error),
            Err(error) => {
                tracing::warn!(bid = %id, %error, "the lease failed and cannot be bid for again");
                self.purchases.update(id, |p| p.trouble = Some(format!("not bid for again: {error}")))
            }
        }
    }

    /// Whether the machine that a lease was for is still in the one that it was to come from.
    fn has_stayed(&self, purchase: &Purchase) -> Result<bool, EngineError> {
        let old = purchase.manifest.migrate_from;
        let old = old.map(|old| self.core.store.find::<Purchase>(old.as_slice())).transpose()?.flatten();
        Ok(old.is_some_and(|old| (old.is_open() && old.ending.is_none()) || old.restore))
    }

    /// Adds to the incident of a lost lease that another machine takes its place, so that its owner rents no second one.
    fn report_replacement(&self, id: B256, new: &Purchase) -> Result<(), EngineError> {
        let time = format_duration(new.bid.order.duration.into());
        let rate = new.bid.order.max_rate;
        let price = match new.policy.reservation {
            Some(_) => "from its reservation".to_owned(),
            None => format!("at up to {}", format_hourly(rate)),
        };
        for kind in [MACHINE_DOWN, MACHINE_LOST] {
            self.core.store.update::<Incident>(&Incident::key_of(kind, &id.to_string()), |incident| {
                incident.what +=
                    &format!("; this node has bid for a replacement with an empty disk, for {time} {price}");
            })?;
        }
        Ok(())
    }

    /// Bids for a machine as the lease `id` had it, with its disk, at its top rate or another. It takes the place of a bid for
    /// that disk which no provider has accepted.
    pub async fn revive(
        &self,
        id: B256,
        duration: u32,
        max_rate: Option<u64>,
    ) -> Result<(Purchase, Explanation), EngineError> {
        for standing in self.core.store.successors(id)? {
            let seeks = standing.phase == BuyerPhase::Seeking && standing.ending.is_none();
            if seeks && standing.manifest.disk_of == Some(id) {
                self.endings.cancel_bid(standing.id)?;
            }
        }
        let new = self.revival(id, duration, max_rate).await?;
        Box::pin(self.post_bid(NewBid { by_owner: true, ..new })).await
    }

    async fn revival(&self, id: B256, duration: u32, max_rate: Option<u64>) -> Result<NewBid, EngineError> {
        let old = self.core.store.find::<Purchase>(id.as_slice())?.ok_or(LeaseError::BidUnknown { id })?;
        require_terms(&old)?;
        let has_disk = |next: &Purchase| {
            next.manifest.disk_of == Some(id)
                && next.is_open()
                && next.accept.is_some()
                && next.ending.is_none()
        };
        if let Some(next) = self.core.store.successors(id)?.into_iter().find(has_disk) {
            return Err(LeaseError::RevivedAlready { id, by: next.called() }.into());
        }
        if old.is_open() {
            // Its funds may have run out. Nobody else can end it before the hold period is over.
            let lease = self.core.chain.lease(id).await?;
            if lease.state == LeaseState::Active && !lease.is_paid(self.core.now()) {
                Box::pin(self.endings.end(id, Ending::Close)).await?;
            }
        }
        let mut new = NewBid { disk_of: Some(id), ..like(&old, duration) };
        // A rate card sells what the bid names, and the disk may be larger than the one that was asked for.
        new.terms.unit.disk_gib = old.sold_unit().unwrap_or(new.terms.unit).disk_gib;
        if let Some(name) = &new.machine.name {
            new.machine.name = Some(self.free_name(name, id)?);
        }
        // A successor keeps the volumes that it has. The disk's own versions can then be read beside them.
        for other in
            self.core.store.all::<Purchase>()?.iter().filter(|other| other.id != id && other.ending.is_none())
        {
            new.policy.volumes.retain(|name, _| !other.policy.volumes.contains_key(name));
        }
        // It has been done on that disk.
        new.machine.user_data = None;
        match max_rate {
            Some(max_rate) => new.terms.max_rate = max_rate,
            None => new.policy.reservation = old.policy.reservation,
        }
        Ok(new)
    }

    /// The name of the ended lease `id`, or if another machine has it by now, the first free one of `NAME-old`, `NAME-old2`, …
    fn free_name(&self, name: &str, id: B256) -> Result<String, EngineError> {
        let mut free = name.to_owned();
        let mut tried = 0_u32;
        while self.core.store.purchases_called(&free)?.iter().any(|other| other.id != id) {
            tried += 1;
            let suffix = if tried == 1 { "-old".to_owned() } else { format!("-old{tried}") };
            free = format!("{name:.0$}{suffix}", MAX_HOST_NAME_BYTES - suffix.len());
        }
        Ok(free)
    }

    /// Rents the disk of an ended lease again for the time that was left, where a failed migration asks for that. A deployment
    /// does it for its own machines.
    pub(crate) async fn restore_disk(&self, id: B256) -> Result<(), EngineError> {
        let store = &self.core.store;
        let purchase = self.purchases.get(id)?;
        if !purchase.restore || self.purchases.manager().managed(id)?.is_some() {
            return Ok(());
        }
        // A crash may have come after the bid was stored.
        let is_done = store.successors(id)?.iter().any(|one| one.manifest.disk_of == Some(id));
        let Some(lease) = store.get::<ChainLease>(id.as_slice())?.filter(|_| !is_done) else { return Ok(()) };
        let duration = time_left(&purchase, &lease).max(MIN_DURATION_SECONDS);
        let revived = async { Box::pin(self.post_bid(self.revival(id, duration, None).await?)).await };
        match revived.await {
            Ok(_) => Ok(()),
            Err(error) if error.is_passing() => Err(error),
            Err(error) => {
                let what = format!("{}: its disk could not be rented again: {error}", purchase.called());
                Ok(self.core.raise(DISK_NOT_RESTORED, id, what, format!("sublet lease revive {id}"))?)
            }
        }
    }
}

/// Whether the lease ended by somebody's failure, not by its buyer's wish or its time.
fn has_failed(purchase: &Purchase, lease: &ChainLease) -> bool {
    let given_up = lease.end.as_ref().is_some_and(|end| match end.reason {
        EndReason::Aborted | EndReason::ProviderClosed => true,
        EndReason::Closed => purchase.was_reclaimed(end),
        EndReason::Cancelled | EndReason::Rejected | EndReason::Finished => false,
    });
    purchase.failure.is_some() || (given_up && purchase.ending.is_none())
}

/// Seconds that were paid for and not had. Unused top-ups count with what they buy at the bid's maximum rate, so that the next
/// lease costs no more than its owner has allowed.
fn time_left(purchase: &Purchase, lease: &ChainLease) -> u32 {
    let duration = purchase.bid.order.duration;
    let never_answered = purchase.failure.is_some() && !purchase.reached;
    let (Some(started), Some(end), false) = (lease.started_at(), &lease.end, never_answered) else {
        return duration;
    };
    let had = u32::try_from(end.at.saturating_sub(started)).unwrap_or(u32::MAX);
    // An ended lease is funded up to its last billed second.
    let used_until = u64::from(lease.view.funded_until).max(started.saturating_add(duration.into()));
    let unused = topped_up_to(lease).saturating_sub(used_until);
    let carried = seconds_for(purchase, u128::from(unused) * u128::from(lease.view.rate));
    duration.saturating_sub(had).saturating_add(carried)
}

/// The end of the funds after the last top-up, chain time; 0 without one.
fn topped_up_to(lease: &ChainLease) -> u64 {
    let ends = lease.events.iter().filter_map(|logged| match logged.event {
        MarketEvent::LeaseToppedUp { funded_until, .. } => Some(u64::from(funded_until)),
        _ => None,
    });
    ends.max().unwrap_or_default()
}

/// The next lease's seconds and top-up budget. One that renews itself may have almost nothing `left`, so its budget pays then.
fn with_budget(purchase: &Purchase, left: u32) -> (u32, u128) {
    let bid = &purchase.bid.order;
    let budget = purchase.policy.top_up_budget;
    let wanted = if left < MIN_DURATION_SECONDS { bid.duration.saturating_sub(left) } else { 0 };
    let more = wanted.min(seconds_for(purchase, budget));
    (left.saturating_add(more), budget.saturating_sub(u128::from(more) * u128::from(bid.max_rate)))
}

/// The seconds that so many base units buy at a bid's maximum rate.
fn seconds_for(purchase: &Purchase, amount: u128) -> u32 {
    u32::try_from(amount / u128::from(purchase.bid.order.max_rate.max(1))).unwrap_or(u32::MAX)
}

/// A bid in the place of a lease, with another provider.
pub fn again(purchase: &Purchase, lease: &ChainLease, duration: u32) -> NewBid {
    let mut avoid = purchase.avoid.clone();
    avoid.push(lease.view.provider);
    NewBid { continues: Some(purchase.id), avoid, ..like(purchase, duration) }
}

/// A bid on the terms of an earlier one, with a new disk. It uses no reservation, so after one it needs a rate of its own.
pub fn like(purchase: &Purchase, duration: u32) -> NewBid {
    let bid = &purchase.bid.order;
    let mut policy = purchase.policy.clone();
    let is_on_demand = policy.reservation.take().is_none();
    let terms = TradeTerms {
        unit: purchase.spec.unit,
        units: purchase.spec.units,
        traits: purchase.spec.traits.clone(),
        max_rate: bid.max_rate,
        min_bond: is_on_demand.then_some(bid.min_bond),
        min_points: bid.min_points,
        duration,
        max_activate_within: bid.max_activate_within,
        // Its owner wants this one or none. A kept disk is another matter: the next machine has a new one.
        provider: (is_on_demand && purchase.only.is_none() && !bid.provider.is_zero())
            .then_some(bid.provider),
        valid_for: VALID_FOR,
    };
    let mut machine = MachineSpec::from(purchase.manifest.clone());
    (machine.ports, machine.udp_ports) = purchase.open_ports().lists();
    if let Some(source) = &purchase.source {
        machine.image.clone_from(&source.image);
    }
    let net = purchase.net.as_ref().map(|place| place.net.clone());
    NewBid { net, ..NewBid::new(terms, machine, policy) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sublet_core::samples::{purchase, view};
    use sublet_market::LeaseState;
    use sublet_store::{Ending, LeaseEnd};

    fn ended(reason: EndReason) -> ChainLease {
        let end = Some(LeaseEnd { reason, at: 1_000_500 });
        let (view, id) = (view(LeaseState::Ended), B256::ZERO);
        ChainLease { id, view, changed_at: None, events: Vec::new(), end }
    }

    #[test]
    fn only_a_failure_is_bid_for_again() {
        let mut bought = purchase(BuyerPhase::Leased);
        assert!(
            has_failed(&bought, &ended(EndReason::Aborted))
                && has_failed(&bought, &ended(EndReason::ProviderClosed))
        );
        assert!(
            !has_failed(&bought, &ended(EndReason::Finished))
                && !has_failed(&bought, &ended(EndReason::Closed))
        );
        bought.ending = Some(Ending::Close);
        assert!(!has_failed(&bought, &ended(EndReason::Closed)), "its owner wanted it");
        bought.failure = Some("the machine is gone".into());
        assert!(has_failed(&bought, &ended(EndReason::Closed)));
    }

    #[test]
    fn a_budget_pays_for_the_next_lease_only_if_too_little_is_left() {
        let mut bought = purchase(BuyerPhase::Leased);
        (bought.bid.order.duration, bought.bid.order.max_rate) = (1_000, 10);
        let mut next = |left, budget| {
            bought.policy.top_up_budget = budget;
            with_budget(&bought, left)
        };
        assert_eq!(next(300, 50_000), (300, 50_000));
        assert_eq!(next(100, 50_000), (1_000, 41_000));
        assert_eq!(next(100, 2_505), (350, 5));
        assert_eq!(next(100, 0), (100, 0));
    }

    #[test]
    fn the_provider_that_failed_is_avoided_and_the_terms_stay() {
        let bought = purchase(BuyerPhase::Leased);
        let lease = ended(EndReason::Aborted);
        assert_eq!(time_left(&bought, &lease), bought.bid.order.duration, "it never ran");
        let new = again(&bought, &lease, 300);
        let terms = (new.terms.duration, new.terms.max_rate, new.continues);
        assert_eq!(terms, (300, bought.bid.order.max_rate, Some(bought.id)));
        assert_eq!(new.avoid, [lease.view.provider]);
    }
}
