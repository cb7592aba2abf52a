//! Maintenance windows: this host's own, and those of the hosts of rented machines.

use sublet_api::types::{Condition, Severity};
use sublet_core::{Core, EngineError, own_machine::RESTORE};
use sublet_engine::interruptions::windows::{Outlook, Reaction};
use sublet_market::amount::format_about;
use sublet_provider::{Provider, Schedule};
use sublet_store::{ChainLease, DeployedMachine, OwnMachine, Purchase, Store, StoreError};

use super::condition;
use crate::notices;

/// So many seconds before a window, what needs its owner becomes a warning.
const WARN_AHEAD: u64 = 86_400;
/// The same for a machine that should have migrated by then.
const WARN_AHEAD_OF_MIGRATION: u64 = 1_200;
/// Seconds that buyers' nodes get to answer before their silence is a warning.
const ANSWER_WITHIN: u64 = 120;

const SHOW: &str = "sublet provider maintenance show";

/// Of a window that has not begun, or that this node does not wait out.
pub(super) fn of_lease(
    store: &Store,
    purchase: &Purchase,
    lease: &ChainLease,
    now: u64,
) -> Result<Option<Condition>, StoreError> {
    // A pool has many machines, and loses nothing with one.
    let outlook = Outlook::of(store, purchase, lease, now)?.filter(|_| !purchase.pooled);
    let Some(outlook) = outlook.filter(|it| now < it.window.from || it.objection.is_some()) else {
        return Ok(None);
    };
    let (what, mut remedy) = notices::window_ahead(&outlook, purchase, lease.view.rate, now);
    let ahead = match outlook.reaction {
        Reaction::Migrate => WARN_AHEAD_OF_MIGRATION,
        _ if purchase.is_storage() => WARN_AHEAD_OF_MIGRATION,
        Reaction::Replace | Reaction::Stay => WARN_AHEAD,
    };
    if store.get::<OwnMachine>(OwnMachine::KEY)?.is_some_and(|own| own.lease == purchase.id) {
        remedy = format!("this node is down with it; to move it: {RESTORE}");
    } else if let Some(machine) = store.get::<DeployedMachine>(purchase.id.as_slice())? {
        remedy = format!("sublet deploy show {}", machine.deployment);
    }
    let (severity, kind) = if now.saturating_add(ahead) >= outlook.window.from {
        (Severity::Warning, "maintenance_soon")
    } else {
        (Severity::Note, "maintenance_planned")
    };
    Ok(Some(condition(severity, (kind, purchase.id), format!("{}: {what}", purchase.called()), remedy)))
}

/// Of a host that is drained, or has a window.
pub(super) fn of_host(core: &Core, provider: &Provider) -> Result<Vec<Condition>, EngineError> {
    let mut all = Vec::new();
    if provider.drain.is_ordered()? {
        let what = "this host is drained, and sells nothing";
        all.push(condition(Severity::Note, ("draining", ""), what, "sublet provider resume"));
    }
    let now = core.now();
    let schedule = Schedule::read(&core.store)?;
    let Some(window) = schedule.pending(now) else { return Ok(all) };
    let sells =
        if now < window.drains_at() { "only leases that end before it" } else { "nothing until its end" };
    let what = format!("this host has maintenance {}, and sells {sells}", notices::span(window));
    all.push(condition(Severity::Note, ("maintenance_scheduled", ""), what, SHOW));
    let is_due = now.saturating_add(WARN_AHEAD) >= window.from
        && now >= schedule.announced_at().saturating_add(ANSWER_WITHIN);
    let mut risky = if is_due { provider.drain.windows.affected()? } else { Vec::new() };
    risky.retain(|one| one.at_risk > 0);
    if !risky.is_empty() {
        let sum = format_about(risky.iter().map(|one| one.at_risk).fold(0, u128::saturating_add));
        let what = format!(
            "the buyers of {} lease(s) have not agreed to wait during the maintenance; their rejects would cost {sum}",
            risky.len()
        );
        all.push(condition(Severity::Warning, ("maintenance_at_risk", ""), what, SHOW));
    }
    Ok(all)
}
