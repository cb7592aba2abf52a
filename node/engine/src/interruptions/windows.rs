//! Moves a buyer's workloads before their providers' maintenance windows, in the same ways as for a drain or an interruption.

use std::{sync::Arc, time::Duration};

use sublet_core::EngineError;
use sublet_infra::{Restart, confidential::TEE};
use sublet_market::{
    LeaseState,
    maintenance::{DRAIN_AHEAD_SECONDS, Objection, Window},
    traits::MAINTENANCE,
};
use sublet_mobility::migration::evacuate::Evacuation;
use sublet_runtime::{JobEnd, Jobs, Runner};
use sublet_store::{ChainLease, DeployedMachine, Deployment, OwnMachine, Purchase, Store, StoreError};
use tokio_util::sync::CancellationToken;

use crate::Services;

/// Well within the time for which the services remember a notice.
const PASS_EVERY: Duration = Duration::from_secs(30);
/// The time that copying a disk is given: 18 MB/s.
const SECONDS_PER_GIB: u64 = 60;
/// Nothing moves more seconds before a window, which may still be cancelled.
const MAX_LEAD: u64 = 12 * 3_600;
/// No migration begins with fewer seconds left. One that is cut off would cost its destination some bond.
const MIN_LEAD: u64 = 300;

/// What this node does with a machine before a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reaction {
    /// It goes to another provider with its disk.
    Migrate,
    /// Another one takes its place: its work and volumes move, and its own disk does not. Storage is copied.
    Replace,
    /// It is down during the window.
    Stay,
}

/// A window that a lease may last into, and what follows from it. Both the node's actions and its warnings come from this.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outlook {
    /// When the machine may be down.
    pub window: Window,
    /// Why this node does not wait for it then.
    pub objection: Option<Objection>,
    /// What happens to the machine.
    pub reaction: Reaction,
    /// From when that happens, chain time.
    pub acts_at: u64,
}

impl Outlook {
    /// `None` if no window is announced, or the lease ends before it.
    pub fn of(
        store: &Store,
        purchase: &Purchase,
        lease: &ChainLease,
        now: u64,
    ) -> Result<Option<Self>, StoreError> {
        let is_wanted = lease.view.state == LeaseState::Active && purchase.ending.is_none();
        let Some(window) = purchase.maintenance.window_ahead(now).filter(|_| is_wanted) else {
            return Ok(None);
        };
        let deployed = store.get::<DeployedMachine>(purchase.id.as_slice())?;
        let is_renewed = deployed.is_some()
            || purchase.pooled
            || purchase.is_storage()
            || purchase.policy.top_up_budget >= u128::from(lease.view.rate)
            || store.get::<OwnMachine>(OwnMachine::KEY)?.is_some_and(|own| own.lease == purchase.id);
        let ends_by = if is_renewed { lease.view.max_end } else { lease.view.funded_until };
        if u64::from(ends_by) <= window.from {
            return Ok(None);
        }
        let mut group = None;
        if let Some(machine) = deployed {
            let deployment = store.get::<Deployment>(machine.deployment.as_bytes())?;
            group = deployment
                .and_then(|it| it.template.groups.get(&machine.group).map(|it| (it.migrates, it.restart)));
        }
        let reaction = reaction(purchase, group, window);
        let acts_at = window.from.saturating_sub(lead(purchase, reaction));
        Ok(Some(Self { window, objection: purchase.maintenance.objection, reaction, acts_at }))
    }
}

/// `group` says of a deployment's machine whether it migrates, and when it is restarted.
fn reaction(purchase: &Purchase, group: Option<(bool, Restart)>, window: Window) -> Reaction {
    let stated = purchase.offer.as_ref().and_then(|offer| offer.order.traits.seconds(MAINTENANCE));
    let can_migrate = !purchase.stopped && purchase.spec.traits.value(TEE).is_none();
    match group {
        _ if purchase.pooled || purchase.is_storage() => Reaction::Replace,
        Some((true, _)) if can_migrate => Reaction::Migrate,
        None if can_migrate && purchase.policy.allow_evacuation => Reaction::Migrate,
        // Its deployment would replace it after any outage but the one that its offer stated.
        Some((false, restart))
            if restart != Restart::Never && !purchase.stopped && window.seconds() > stated.unwrap_or(0) =>
        {
            Reaction::Replace
        }
        _ => Reaction::Stay,
    }
}

/// How many seconds before a window a machine begins to move.
fn lead(purchase: &Purchase, reaction: Reaction) -> u64 {
    let gib = match reaction {
        _ if purchase.is_storage() => purchase.spec.units,
        Reaction::Migrate => purchase.spec.unit.disk_gib.saturating_mul(purchase.spec.units),
        Reaction::Replace | Reaction::Stay => 0,
    };
    (DRAIN_AHEAD_SECONDS + u64::from(gib) * SECONDS_PER_GIB).min(MAX_LEAD)
}

pub(super) async fn run(services: &Arc<Services>, stop: &CancellationToken) {
    let jobs = Jobs::new(stop.clone());
    let each = || async { pass(services, &jobs) };
    Runner::every(PASS_EVERY, stop).draining(&jobs).run("maintenance windows", each).await;
}

fn pass(services: &Arc<Services>, jobs: &Arc<Jobs>) -> Result<(), EngineError> {
    let buyer = &services.buyer;
    let core = buyer.core();
    let open = core.store.all::<Purchase>()?;
    if open.is_empty() || buyer.is_passive() {
        return Ok(());
    }
    let now = core.now();
    for purchase in open.iter().filter(|purchase| purchase.maintenance.window_ahead(now).is_some()) {
        let id = purchase.id;
        let Some(lease) = core.store.get::<ChainLease>(id.as_slice())? else { continue };
        let outlook = Outlook::of(&core.store, purchase, &lease, now)?.filter(|it| now >= it.acts_at);
        let Some(Outlook { window, reaction, .. }) = outlook else { continue };
        if now < window.from || reaction == Reaction::Replace {
            // Volumes are backed up, storage is copied, and a job gives the machine no more tasks.
            buyer.notices.pass_on_notice(id);
        }
        match (reaction, lease.provider_node()) {
            (Reaction::Replace, _) => {
                buyer.purchases.manager().replace(id)?;
            }
            (Reaction::Migrate, Some(node)) if now.saturating_add(MIN_LEAD) < window.from => {
                let services = Arc::clone(services);
                jobs.start(id, async move {
                    services.migrations.evacuate(node, id, Evacuation::Move).await;
                    JobEnd::Done
                });
            }
            _ => {}
        }
    }
    buyer.notices.note_running()
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::BuyerPhase;
    use sublet_core::samples::{purchase, quote};
    use sublet_market::Traits;

    use super::*;

    #[test]
    fn a_machine_leaves_only_as_its_owner_has_allowed() {
        let mut offer = quote().offer;
        offer.order.traits = Traits::new(["maintenance=600s"]).unwrap();
        let rented = Purchase { offer: Some(offer), ..purchase(BuyerPhase::Leased) };
        let mut movable = rented.clone();
        movable.policy.allow_evacuation = true;
        let mut confidential = movable.clone();
        confidential.spec.traits = Traits::new([format!("{TEE}=snp")]).unwrap();
        let stopped = Purchase { stopped: true, ..movable.clone() };
        let pooled = Purchase { pooled: true, ..rented.clone() };
        for (row, (purchase, group, seconds, expected)) in [
            (&rented, None, 7_200, Reaction::Stay),
            (&movable, None, 600, Reaction::Migrate),
            (&stopped, None, 7_200, Reaction::Stay),
            (&confidential, Some((true, Restart::Always)), 7_200, Reaction::Stay),
            (&pooled, None, 60, Reaction::Replace),
            (&rented, Some((true, Restart::Never)), 7_200, Reaction::Migrate),
            (&rented, Some((false, Restart::Always)), 601, Reaction::Replace),
            (&rented, Some((false, Restart::Always)), 600, Reaction::Stay),
            (&rented, Some((false, Restart::Never)), 7_200, Reaction::Stay),
        ]
        .into_iter()
        .enumerate()
        {
            assert_eq!(reaction(purchase, group, Window::new(0, seconds)), expected, "row {row}");
        }
    }

    #[test]
    fn a_large_disk_leaves_earlier_but_not_days_ahead() {
        let lead_of = |disk_gib, reaction| {
            let mut rented = purchase(BuyerPhase::Leased);
            (rented.spec.unit.disk_gib, rented.spec.units) = (disk_gib, 1);
            lead(&rented, reaction)
        };
        assert_eq!(lead_of(60, Reaction::Migrate), 2 * 3_600);
        assert_eq!(lead_of(60, Reaction::Replace), 3_600);
        assert_eq!(lead_of(u32::MAX, Reaction::Migrate), MAX_LEAD);
    }
}
