//! Machines run while they are paid for, and nodes end nothing that their users want.

use alloy::primitives::B256;
use sublet_market::EndReason;

use crate::{
    clock,
    features::NOTICE,
    history::{short, violate},
    lease::Lease,
    model::deployment_of,
    world::World,
};

/// Seconds that working nodes may take to start or stop a machine. It includes waiting out a migration that fails.
const REACTION: u64 = 420;
/// Seconds for which both leases of a migration may be billed.
const HANDOVER: u64 = 120;
/// A lease that is closed so soon after its start was given up before it had a disk.
pub(super) const UNUSED: u64 = 20;

pub(super) fn check_machines(world: &World) {
    let (model, ledger, now) = (world.model(), world.ledger(), clock::now());
    let holders = model.accounts.values().filter(|it| it.holds_keys && it.well_for() > REACTION).count();
    let lacks_holders =
        |id: &B256| holders < 2 && world.machine(*id).is_some_and(|it| it.runs() && !it.answers());
    for (id, lease) in &ledger.leases {
        let wishes = &model.leases[id];
        if now > wishes.fine_at + REACTION
            && !model.is_sabotaged(wishes)
            && !lacks_holders(id)
            && model.provider_at_fault_at(lease) + REACTION < now
            && [lease.provider, lease.buyer].iter().all(|party| model.accounts[party].well_for() > REACTION)
        {
            violate(
                "paid_machines_run",
                format!("{} ({}) is billed, and has not run for {REACTION} s", short(*id), wishes.name),
            );
        }
        if let Some(source) = wishes.source
            && lease.is_active(now)
            && ledger.leases[&source].is_active(now)
            && !wishes.sabotaged
            && lease.started_at.is_some_and(|start| now > start + HANDOVER)
            && [lease.provider, lease.buyer]
                .iter()
                .map(|party| &model.accounts[party])
                .all(|party| party.well_for() > HANDOVER && !party.has_forgotten(lease))
        {
            violate(
                "paid_machines_run",
                format!("{} ({}) is billed after its machine has left", short(source), wishes.name),
            );
        }
    }
    for machine in world.machines().iter().filter(|machine| machine.state.is_up()) {
        if let Some(Lease { end: Some((at, _)), provider, .. }) = ledger.leases.get(&machine.order.lease)
            && (now - at).min(model.accounts[provider].well_for()) > REACTION
        {
            violate(
                "unpaid_machines_stop",
                format!("{} ({}) runs after its end", short(machine.order.lease), machine.name()),
            );
        }
    }
}

/// A node closes a working machine only if its user or a plan said so, if its notice has run out, or if the machine goes on elsewhere.
pub(super) fn check_end(world: &World, id: B256, lease: &Lease) {
    let model = world.model();
    let (wishes, buyer) = (&model.leases[&id], &model.accounts[&lease.buyer]);
    let (Some(start), Some((end, EndReason::Closed))) = (lease.started_at, lease.end) else { return };
    if wishes.reclaimed_at.is_some_and(|at| end >= at + NOTICE) {
        return;
    }
    let was_in_use = wishes.data.is_some() && (start + UNUSED..lease.funded_until).contains(&end);
    let goes_on = model.leases.values().any(|other| other.source == Some(id));
    // A buyer that reaches nobody cannot tell whose fault that is.
    let has_worked = !model.is_sabotaged(wishes)
        && model.provider_at_fault_at(lease).max(buyer.isolated_at) < lease.opened_at;
    // A reseller keeps a machine for as long as its own buyer pays for it.
    let is_unsold = lease
        .sold_as
        .map(|id| world.lease(id))
        .is_some_and(|sold| sold.end.is_some() || (sold.started_at.is_some() && sold.funded_until <= end));
    let is_wanted = !goes_on && !is_unsold && !model.is_released(wishes);
    if was_in_use && has_worked && is_wanted && !buyer.has_forgotten(lease) {
        let invariant =
            if deployment_of(&wishes.name).is_empty() { "no_unordered_close" } else { "apply_follows_plan" };
        violate(
            invariant,
            format!(
                "{} ({}) was closed, although it worked and nobody had given it up",
                short(id),
                wishes.name
            ),
        );
    }
}
