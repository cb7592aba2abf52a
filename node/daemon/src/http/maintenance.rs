//! Scheduled maintenance of this host, and of the hosts of rented machines.

use axum::{Json, extract::State};
use sublet_api::{
    endpoints as api,
    maintenance::{
        AffectedLease, HostMaintenance, LeaseMaintenance, NewWindow, ScheduledWindow, WindowPhase,
        WindowReaction,
    },
    types::Amount,
};
use sublet_core::EngineError;
use sublet_engine::interruptions::windows::{Outlook, Reaction};
use sublet_market::maintenance::Window;
use sublet_provider::{Affected, Schedule, WindowAnswer};
use sublet_store::{ChainLease, Purchase};

use super::{error::Reply, routes::Routes};
use crate::state::ApiState;

#[derive(Debug, thiserror::Error)]
#[error("a window has one start: give either from or starts_in")]
struct NoStart;

pub(super) fn routes() -> Routes<ApiState> {
    Routes::new()
        .serve(api::host_maintenance(), show)
        .serve(api::schedule_maintenance(), schedule)
        .serve(api::cancel_maintenance(), cancel)
        .serve(api::lease_maintenance(), of_leases)
}

async fn show(State(state): State<ApiState>) -> Reply<HostMaintenance> {
    let provider = state.require_provider()?;
    let now = state.core.now();
    let schedule = Schedule::read(&state.core.store)?;
    let mut shown = HostMaintenance::default();
    shown.next_from = schedule.next_from(now);
    let Some(window) = schedule.pending(now) else { return Ok(Json(shown)) };
    shown.window = Some(scheduled(&schedule, window, now));
    shown.leases = provider.drain.windows.affected()?.into_iter().map(affected).collect();
    shown.at_risk = Amount(shown.leases.iter().map(|one| one.at_risk.0).fold(0, u128::saturating_add));
    shown.reservations = provider.reserved_in(window).await?;
    Ok(Json(shown))
}

fn scheduled(schedule: &Schedule, window: Window, now: u64) -> ScheduledWindow {
    let mut shown = ScheduledWindow::default();
    shown.from = window.from;
    shown.until = window.until;
    shown.announced_at = schedule.announced_at();
    shown.drains_at = window.drains_at().max(shown.announced_at);
    shown.objection = schedule.objection().map(|why| why.to_string());
    if now >= window.from {
        shown.phase = WindowPhase::UnderWay;
    } else if now >= window.drains_at() {
        shown.phase = WindowPhase::Draining;
    }
    shown
}

fn affected(Affected { lease, answer, at_risk }: Affected) -> AffectedLease {
    let mut shown = AffectedLease::default();
    shown.lease = lease.id;
    shown.buyer = lease.view.buyer;
    shown.funded_until = lease.view.funded_until.into();
    shown.acknowledged = answer.is_some();
    shown.at_risk = Amount(at_risk);
    if let Some(WindowAnswer::Refuses(why)) = answer {
        shown.objection = Some(why);
    }
    shown
}

async fn schedule(State(state): State<ApiState>, Json(body): Json<NewWindow>) -> Reply<HostMaintenance> {
    let provider = state.require_provider()?;
    // One reading of the clock, so that `starts_in` of exactly the notice that is needed suffices.
    let now = state.core.now();
    let from = match (body.from, body.starts_in) {
        (Some(from), None) => from,
        (None, Some(seconds)) => now.saturating_add(seconds.into()),
        _ => return Err(EngineError::input(NoStart).into()),
    };
    let window = Window::new(from, from.saturating_add(body.duration.into()));
    provider.schedule_maintenance(window, body.force, now).await?;
    show(State(state)).await
}

async fn cancel(State(state): State<ApiState>) -> Reply<HostMaintenance> {
    state.require_provider()?.drain.windows.cancel()?;
    show(State(state)).await
}

async fn of_leases(State(state): State<ApiState>) -> Reply<Vec<LeaseMaintenance>> {
    let store = &state.core.store;
    let now = state.core.now();
    let mut all = Vec::new();
    for purchase in store.all_where(|one: &Purchase| one.maintenance.window_ahead(now).is_some())? {
        let Some(lease) = store.get::<ChainLease>(purchase.id.as_slice())? else { continue };
        let Some(outlook) = Outlook::of(store, &purchase, &lease, now)? else { continue };
        let mut shown = LeaseMaintenance::default();
        shown.lease = purchase.id;
        shown.name = purchase.called();
        shown.from = outlook.window.from;
        shown.until = outlook.window.until;
        shown.objection = outlook.objection.map(|why| why.to_string());
        shown.acts_at = outlook.acts_at;
        shown.reaction = match outlook.reaction {
            Reaction::Migrate => WindowReaction::Migrate,
            Reaction::Replace => WindowReaction::Replace,
            Reaction::Stay => WindowReaction::Stay,
        };
        all.push(shown);
    }
    all.sort_by_key(|one| one.from);
    Ok(Json(all))
}
