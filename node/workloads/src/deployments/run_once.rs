//! Ends the lease of a machine with `restart: never` when it powers off. Its provider would boot it again, and go on billing.
//!
//! The provider tells that only while the machine boots. So an ssh session is held open, and the provider is asked often while
//! there is none. A reboot from inside ends the session too, but the provider sees a machine that keeps running.

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_buyer::{Buyer, machine_report::Report};
use sublet_core::EngineError;
use sublet_infra::Restart;
use sublet_store::Workload;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::{
    ends::mark_released,
    gauge::gauge,
    observed::{Machine, Observed},
};

/// Shorter than any boot.
const ASK_EVERY: Duration = Duration::from_millis(500);
/// A provider that pauses a machine notes its reason a moment after the stop.
const CONFIRM_AFTER: Duration = Duration::from_millis(200);
/// The pause before the next login.
const LOG_IN_AFTER: Duration = Duration::from_secs(3);
/// A session that has said nothing for so long proves nothing.
const SILENT_AFTER: Duration = Duration::from_secs(5);
/// A machine that was not seen running for longer went down with its host or its network, and not by itself.
const RAN_WITHIN: Duration = Duration::from_secs(15);

/// For each lease that runs once, a task that ends when its machine has powered off.
#[derive(Default)]
pub(super) struct Watches(HashMap<B256, AbortOnDropHandle<()>>);

impl Watches {
    /// Watches the machines that run once, and ends those that have powered off.
    pub(super) fn end_powered_off(
        &mut self,
        buyer: &Arc<Buyer>,
        observed: &Observed<'_>,
    ) -> Result<(), EngineError> {
        let template = &observed.deployment.template;
        let runs_once = |one: &&Machine| {
            template.groups.get(&one.record.group).is_some_and(|group| group.restart == Restart::Never)
                && !one.record.released
                && buyer.purchases.running(one.record.lease).is_ok()
        };
        let mut watched: Vec<_> = observed.machines.iter().filter(runs_once).map(|one| &one.record).collect();
        // A workload ends with its container.
        if !watched.is_empty() && observed.core.store.get::<Workload>(template.name.as_bytes())?.is_some() {
            watched.clear();
        }
        self.0.retain(|lease, _| watched.iter().any(|one| one.lease == *lease));
        for machine in watched {
            let start = || AbortOnDropHandle::new(tokio::spawn(until_off(Arc::clone(buyer), machine.lease)));
            if !self.0.entry(machine.lease).or_insert_with(start).is_finished() {
                continue;
            }
            // The close comes first: after a crash, it retires the place too.
            buyer.endings.release(machine.lease)?;
            observed.update(|deployment| {
                let host = deployment.template.host_name(&machine.group, machine.number);
                deployment.retired.entry(machine.group.clone()).or_default().insert(machine.number);
                deployment.losses.remove(&host);
                let text = format!("{host} has powered off, and runs only once: its lease ends");
                deployment.note(observed.core.now(), text);
            })?;
            mark_released(observed.core, machine.lease)?;
        }
        Ok(())
    }
}

async fn until_off(buyer: Arc<Buyer>, lease: B256) {
    // When the open session has last said something.
    let heard_at = Mutex::new(None);
    tokio::select! {
        () = gauge(&buyer, lease, LOG_IN_AFTER, |reading| *heard_at.lock() = reading.map(|_| Instant::now())) => {}
        () = Box::pin(ask_until_off(&buyer, lease, &heard_at)) => {}
    }
}

async fn ask_until_off(buyer: &Buyer, lease: B256, heard_at: &Mutex<Option<Instant>>) {
    let mut ran_at: Option<Instant> = None;
    loop {
        sleep(ASK_EVERY).await;
        let heard = *heard_at.lock();
        if heard.is_some_and(|at| at.elapsed() < SILENT_AFTER) {
            ran_at = heard;
            continue;
        }
        let Some((purchase, node)) =
            buyer.purchases.running(lease).ok().filter(|(purchase, _)| !purchase.stopped)
        else {
            continue;
        };
        let report = buyer.purchases.ask_state(&purchase, node).await;
        match report {
            Report::Runs(_) => ran_at = Some(Instant::now()),
            Report::None { .. } => {}
            Report::DoesNotRun(_) => {
                let has_just_run = ran_at.take().is_some_and(|at| at.elapsed() < RAN_WITHIN);
                if has_just_run && report.has_ended() {
                    sleep(CONFIRM_AFTER).await;
                    if buyer.purchases.ask_state(&purchase, node).await.has_ended() && is_to_run(buyer, lease)
                    {
                        return;
                    }
                }
            }
        }
    }
}

/// Whether neither its owner's order nor announced maintenance explains that a machine is down.
fn is_to_run(buyer: &Buyer, lease: B256) -> bool {
    let now = buyer.core().now();
    buyer.purchases.get(lease).is_ok_and(|purchase| {
        !purchase.stopped
            && !purchase.downtimes.touch(now, now.saturating_add(1))
            && !purchase.maintenance.covers(now)
    })
}
