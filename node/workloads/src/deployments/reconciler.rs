//! One pass over one deployment.

use std::time::Duration;

use sublet_core::EngineError;
use sublet_fleet::{Fleet, State, Step};
use sublet_store::{Deployment, FunctionReplica};
use sublet_volumes::volumes;
use tokio::time::Instant;

use super::{
    Deployments,
    decide::{Seen, decide},
    ends::{observe, release},
    members, network,
    observed::{Machine, Observed},
    offers,
    policy::{is_outdated_bid, revoke_top_ups},
    run_once::Watches,
    scale::Scaler,
    time_limit,
};

/// How often the offers are searched for cheaper ones.
const COMPARE_EVERY: Duration = Duration::from_secs(30);

/// What is kept in memory between the passes.
#[derive(Default)]
pub(super) struct Reconciler {
    scaler: Scaler,
    watches: Watches,
    compared_at: Option<Instant>,
}

impl Reconciler {
    /// Brings a deployment nearer to what it should be. What fails does not keep the rest from being done.
    pub(super) async fn pass(&mut self, service: &Deployments, name: &str) -> Result<(), EngineError> {
        let buyer = &service.buyer;
        let store = &buyer.core().store;
        let Some(deployment) = store.get::<Deployment>(name.as_bytes())? else { return Ok(()) };
        members::place_adopted(buyer, &deployment)?;
        if buyer.is_passive() && !deployment.is_halted() {
            return Ok(());
        }
        let observed = observe(buyer, &deployment)?;
        self.watches.end_powered_off(buyer, &observed)?;
        if time_limit::is_over(&observed)? {
            return service.end(name, "its time is over").map(drop);
        }
        if deployment.ending && observed.machines.is_empty() {
            return finish(service, &observed);
        }
        // A top-up that was under way when the document changed may have failed since.
        revoke_top_ups(&observed)?;
        // A bid that was under way then may have been posted since.
        let is_outdated = |it: &&Machine| it.purchase.ending.is_none() && is_outdated_bid(&deployment, it);
        let withdrawn =
            observed.machines.iter().filter(is_outdated).try_for_each(|it| release(&observed, it));
        let seen = self.seen(&observed)?;
        // A lease whose funds have ended would count against a pool's budget until the hold period is over.
        let has_run_out = |it: &&Machine| deployment.is_pool && it.has_run_out && it.is_open();
        observed
            .machines
            .iter()
            .filter(has_run_out)
            .try_for_each(|it| buyer.endings.release(it.record.lease))?;
        let scaled = self.scaler.scale(buyer, service.alarms.as_deref(), &observed, &seen).await;
        // What has just gone, or been scaled, has changed it.
        let Some(deployment) = store.get::<Deployment>(name.as_bytes())? else { return Ok(()) };
        let mut observed = Observed { deployment: &deployment, ..observed };
        let joined = network::reconcile(&service.nets, &observed).await;

        let steps = decide(&deployment, &seen);
        let looking: Vec<_> = seen.iter().filter(|it| it.state == State::Looking).collect();
        let empty = steps.iter().find_map(|step| match step {
            Step::Rent(wish) => Some((&wish.group, wish.number)),
            _ => None,
        });
        let vacant = looking.first().map(|it| (&it.group, it.number)).or(empty);
        let host = vacant.map(|(group, number)| deployment.template.host_name(group, number));
        service.conditions.set_vacancy(name, host, observed.core.now());
        let bids: Vec<_> = looking.iter().map(|it| it.lease).collect();
        let applied = Fleet::new(buyer, &mut observed).apply(steps, &bids).await;
        applied.and(scaled).and(joined).and(withdrawn)
    }

    /// The machines as the decision sees them.
    fn seen(&mut self, observed: &Observed<'_>) -> Result<Vec<Seen>, EngineError> {
        let compares = self.compared_at.is_none_or(|at| at.elapsed() >= COMPARE_EVERY)
            && observed.deployment.template.groups.values().any(|group| group.saving_percent.is_some());
        if compares {
            self.compared_at = Some(Instant::now());
        }
        let mut all = Vec::new();
        for machine in &observed.machines {
            let mut seen = observed.seen(machine);
            // No saving is worth the only current copy of a volume.
            if compares && !volumes::without_last_backup(observed.core)?.contains(&seen.lease) {
                seen.cheaper = offers::cheaper(observed, machine)?;
            }
            // A function's machine takes another's place only once its server has answered.
            if observed.deployment.is_pool
                && !observed.deployment.is_sandbox_pool()
                && seen.state == State::Up
            {
                let replica = observed.core.store.get::<FunctionReplica>(seen.lease.as_slice())?;
                if replica.is_none_or(|it| it.revision.is_none()) {
                    seen.state = State::Starting;
                }
            }
            all.push(seen);
        }
        Ok(all)
    }
}

/// The last machine of a deployment that is to end is gone.
fn finish(service: &Deployments, observed: &Observed<'_>) -> Result<(), EngineError> {
    let name = observed.name();
    network::release(&service.nets, observed.deployment);
    service.conditions.clear(name);
    tracing::info!(deployment = name, "destroyed");
    Ok(observed.core.store.archive::<Deployment>(name.as_bytes())?)
}
