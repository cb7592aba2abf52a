//! Spending stays within quotes and budgets, and an honest party forfeits nothing.

use alloy::primitives::B256;
use sublet_api::types::Amount;
use sublet_market::EndReason;

use crate::{
    clock,
    history::{short, violate},
    ledger::Lease,
    model::{Model, Wishes, deployment_of},
    world::World,
};

const DAY: u64 = 86_400;
/// A fault excuses what happens up to so many seconds after it: the time to activate, and to act on a missed activation.
const AFTERMATH: u64 = 600;
/// Seconds from an accept to its settlement, in which a bid can no longer be withdrawn.
const SETTLEMENT: u64 = 15;

pub(super) fn check_spending(world: &World) {
    let (model, ledger) = (world.model(), world.ledger());
    let check = |invariant, what: &dyn Fn() -> String, spent: i128, limit: i128| {
        if spent > limit {
            let [spent, limit] = [spent, limit].map(|amount| Amount(amount.unsigned_abs()));
            violate(invariant, format!("{} has cost {spent}, and its limit is {limit}", what()));
        }
    };
    // What a user ends by hand has a price of its own, which the user confirms.
    let automatic = || {
        ledger.leases.iter().filter(|(id, lease)| {
            !(model.leases[*id].ended && matches!(lease.end, Some((_, EndReason::Rejected))))
        })
    };
    for (id, lease) in automatic() {
        if let Some(quote) = model.leases[id].quote {
            check("within_quote", &|| short(*id), lease.cost, quote);
        }
    }
    let days = i128::from(ledger.now / DAY) - i128::from(clock::START / DAY) + 1;
    for (address, account) in &model.accounts {
        if let Some(budget) = account.budget_per_day {
            let spent = automatic()
                .filter(|(_, lease)| lease.buyer == *address)
                .map(|(_, lease)| lease.spent(ledger.now));
            check("within_budget", &|| world.name_of(*address), spent.sum(), budget * days);
        }
    }
    for (name, deployment) in model.deployments.iter().filter(|(_, it)| !model.accounts[&it.owner].restored) {
        if let Some(budget) = deployment.budget {
            let own = automatic().filter(|(id, lease)| {
                lease.buyer == deployment.owner && deployment_of(&model.leases[*id].name) == name
            });
            check(
                "within_budget",
                &|| name.clone(),
                own.map(|(_, lease)| lease.spent(ledger.now)).sum(),
                budget,
            );
        }
    }
}

/// Rejects, aborts, a provider's close and uptime credits all take from the bond.
pub(super) fn check_forfeit(world: &World, id: B256, lease: &Lease) {
    let model = world.model();
    let (wishes, provider) = (&model.leases[&id], &model.accounts[&lease.provider]);
    let at_fault_at = model.at_fault_at(lease.provider);
    let (what, is_excused) = match lease.end {
        // The Market has no free way out for a destination whose machine does not come.
        Some((_, EndReason::Aborted)) if cannot_arrive(world, &model, lease, wishes) => return,
        Some((_, EndReason::Aborted)) => {
            ("aborted", at_fault_at.max(provider.maintenance_until) + SETTLEMENT >= lease.opened_at)
        }
        Some((at, reason @ (EndReason::Rejected | EndReason::ProviderClosed))) => {
            (reason.as_str(), at_fault_at + AFTERMATH >= at)
        }
        _ if lease.credits > 0 => ("credited", provider.impaired_at.max(at_fault_at) >= lease.opened_at),
        _ => return,
    };
    if !is_excused && !model.is_sabotaged(wishes) {
        let provider = world.name_of(lease.provider);
        violate(
            "no_honest_forfeit",
            format!("{} ({}) was {what}, although {provider} did nothing wrong", short(id), wishes.name),
        );
    }
}

/// Whether the buyer or the source of a migration failed after the destination had accepted it.
fn cannot_arrive(world: &World, model: &Model, lease: &Lease, wishes: &Wishes) -> bool {
    let is_late = |at: u64| at + SETTLEMENT >= lease.opened_at;
    let has_failed = |source: Lease| {
        let end = source.end.map_or(source.funded_until, |(at, _)| at);
        (is_late(end) && end <= clock::now())
            || is_late(model.at_fault_at(source.provider))
            || is_late(model.accounts[&source.provider].impaired_at)
    };
    // A destination that was never told where the machine is has made none.
    let may_migrate = wishes.source.is_some() || wishes.name.is_empty();
    (may_migrate && is_late(model.at_fault_at(lease.buyer)))
        || wishes.source.map(|id| world.lease(id)).is_some_and(has_failed)
}
