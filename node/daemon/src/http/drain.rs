//! A host that is to be empty.

use axum::{Json, extract::State};
use sublet_api::{
    extras::{FullDrain, Obligation},
    types::{Drain, RemainingMachine},
};
use sublet_provider::Obligations;

use super::error::Reply;
use crate::{state::ApiState, text::time};

pub(super) async fn show(State(state): State<ApiState>) -> Reply<FullDrain> {
    let provider = state.require_provider()?;
    let remaining = provider.drain.remaining()?;
    let waits =
        remaining.iter().filter(|one| one.waits_until > 0).map(|one| (one.lease, one.waits_until)).collect();
    let machines = remaining.into_iter().map(|machine| RemainingMachine {
        lease: machine.lease,
        paid_until: machine.paid_until,
        leaves: machine.leaves,
        state: machine.state,
    });
    let drain = Drain { draining: provider.is_draining()?, machines: machines.collect() };
    let obligations = describe(&state, &provider.obligations()?);
    Ok(Json(FullDrain::new(drain, |extras| (extras.waits_until, extras.obligations) = (waits, obligations))))
}

fn describe(
    state: &ApiState,
    Obligations { series, unsettled, kept_disks }: &Obligations,
) -> Vec<Obligation> {
    let mut all = Vec::new();
    for issued in series {
        let (number, terms) = (issued.series.number, &issued.series.terms);
        let what = format!(
            "{} unit(s) for the reservations of series {number}, from {} until {}",
            issued.units_owed,
            time(terms.start),
            time(terms.end())
        );
        all.push(Obligation::new("reservations", what, terms.start <= state.core.now()));
    }
    if *unsettled > 0 {
        let what = format!("capacity for {unsettled} accepted bid(s), until they are settled or lapse");
        all.push(Obligation::new("accepted_bids", what, true));
    }
    if *kept_disks > 0 {
        let what = format!("{kept_disks} disk(s) of ended leases, kept for their buyers");
        all.push(Obligation::new("kept_disks", what, false));
    }
    if let Some(section) = &state.config.orchestrator {
        let what = format!("the workers that the application {} assigns to this host", section.application);
        all.push(Obligation::new("workers", what, false));
    }
    all
}

pub(super) async fn begin(State(state): State<ApiState>) -> Reply<FullDrain> {
    state.require_provider()?.drain.announce_maintenance(true)?;
    state.require_provider()?.set_draining(true)?;
    show(State(state)).await
}

pub(super) async fn end(State(state): State<ApiState>) -> Reply<FullDrain> {
    state.require_provider()?.drain.windows.resume()?;
    state.require_provider()?.set_draining(false)?;
    state.require_provider()?.drain.announce_maintenance(false)?;
    show(State(state)).await
}
