//! Spending stays within quotes and budgets, and an honest party forfeits nothing.

use alloy::primitives::B256;
use sublet_api::types::Amount;
use sublet_market::EndReason;

use crate::{
    clock::{self, DAY},
    history::{short, violate},
    lease::Lease,
    model::{Model, Wishes, deployment_of},
    world::World,
};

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
    let days = clock::start() / DAY..=ledger.now / DAY;
    for (address, account) in &model.accounts {
        let Some(budget) = account.budget_per_day else { continue };
        for day in days.clone() {
            let until = ledger.now.min((day + 1) * DAY);
            let own = ledger.leases.values().filter(|lease| lease.buyer == *address);
            let rent = own.map(|lease| lease.rent_between(day * DAY, until)).sum();
            let what = || format!("day {} of {}", day - days.start() + 1, world.name_of(*address));
            check("within_daily_budget", &what, rent, budget);
        }
        // A penalty is paid at once, out of rent that may have been planned for the next day.
        let spent = automatic().filter(|(_, lease)| lease.buyer == *address).map(|(_, lease)| {
            // A close just before midnight pays for seconds of the next day, whose budget they count in.
            let tomorrow = lease.billed_until.saturating_sub((days.end() + 1) * DAY);
            lease.spent(ledger.now) - i128::from(lease.rate) * i128::from(tomorrow)
        });
        check("within_budget", &|| world.name_of(*address), spent.sum(), days.clone().map(|_| budget).sum());
    }
    for (name, deployment) in &model.deployments {
        let owner = &model.accounts[&deployment.owner];
        if let Some(budget) = deployment.budget {
            let own = automatic().filter(|(id, lease)| {
                lease.buyer == deployment.owner
                    && deployment_of(&model.leases[*id].name) == name
                    && (deployment.is_job || !owner.has_forgotten(lease))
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
    let at_fault_at = model.provider_at_fault_at(lease);
    let (what, is_excused) = match lease.end {
        // The Market has no free way out for a destination whose machine does not come.
        Some((_, EndReason::Aborted)) if cannot_arrive(world, &model, lease, wishes) => return,
        // Its provider has sold capacity that a reorganisation then gave back to another lease.
        Some((_, EndReason::Aborted))
            if provider.ends_reverted_at.iter().any(|at| at.abs_diff(lease.opened_at) <= SETTLEMENT) =>
        {
            return;
        }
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
            || is_late(model.provider_at_fault_at(&source))
            || model.accounts[&source.provider].has_forgotten(lease)
            || is_late(model.accounts[&source.provider].impaired_at)
    };
    // A destination that was never told where the machine is has made none.
    let may_migrate = wishes.source.is_some() || wishes.name.is_empty();
    (may_migrate && is_late(model.accounts[&lease.buyer].at_fault_for(lease)))
        || wishes.source.map(|id| world.lease(id)).is_some_and(has_failed)
}
