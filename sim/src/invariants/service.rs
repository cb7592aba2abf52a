//! Machines run while they are paid for, and nodes end nothing that their users want.

use alloy::primitives::B256;
use sublet_market::EndReason;

use crate::{
    clock,
    history::{short, violate},
    ledger::Lease,
    model::deployment_of,
    world::World,
};

/// Seconds that working nodes may take to start or stop a machine. It includes waiting out a migration that fails.
const REACTION: u64 = 420;

pub(super) fn check_machines(world: &World) {
    let (model, ledger, now) = (world.model(), world.ledger(), clock::now());
    for (id, lease) in &ledger.leases {
        let wishes = &model.leases[id];
        if now > wishes.fine_at + REACTION
            && !wishes.sabotaged
            && [lease.provider, lease.buyer].iter().all(|party| model.accounts[party].well_for() > REACTION)
        {
            violate(
                "paid_machines_run",
                format!("{} ({}) is billed, and has not run for {REACTION} s", short(*id), wishes.name),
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

/// A node closes a working machine only if its user or a plan said so, or if the machine goes on elsewhere.
pub(super) fn check_end(world: &World, id: B256, lease: &Lease) {
    let model = world.model();
    let (wishes, provider) = (&model.leases[&id], &model.accounts[&lease.provider]);
    let goes_on = model.leases.values().any(|other| other.source == Some(id));
    let has_worked = !wishes.sabotaged && provider.at_fault_at < lease.opened_at && !provider.restored;
    if matches!(lease.end, Some((at, EndReason::Closed)) if at < lease.funded_until)
        && wishes.data.is_some()
        && has_worked
        && !goes_on
        && !model.is_released(wishes)
        && !model.accounts[&lease.buyer].restored
    {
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
