//! Ends the lease of a machine with `restart: never` when it powers off. Its provider would boot it again, and go on billing.
//!
//! The provider tells that only while the machine boots. So an ssh session is held open, and the provider is asked often while
//! there is none. A reboot from inside ends the session too, but the provider sees a machine that keeps running.

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_buyer::{Buyer, machine_report::Word};
use sublet_core::EngineError;
use sublet_infra::Restart;
use sublet_store::{DeployedMachine, Deployment, Workload};
use tokio::{
    task::AbortHandle,
    time::{Instant, sleep},
};

use super::{Deployments, gauge::gauge, sight::Known};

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

/// A task that ends when its machine has powered off.
pub(super) struct Watch {
    deployment: String,
    task: AbortHandle,
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// By lease.
pub(super) type Watches = HashMap<B256, Watch>;

impl Deployments {
    /// Watches the machines that run once, and ends those that have powered off.
    pub(super) fn end_powered_off(
        &self,
        deployment: &Deployment,
        known: &[Known],
    ) -> Result<(), EngineError> {
        let template = &deployment.template;
        let runs_once = |one: &&Known| {
            template.groups.get(&one.machine.group).is_some_and(|group| group.restart == Restart::Never)
                && !one.machine.released
                && self.buyer.running(one.machine.lease).is_ok()
        };
        let mut watched: Vec<&Known> = known.iter().filter(runs_once).collect();
        // A workload ends with its container.
        if !watched.is_empty() && self.core.store.get::<Workload>(template.name.as_bytes())?.is_some() {
            watched.clear();
        }
        self.watches.lock().retain(|lease, watch| {
            watch.deployment != template.name || watched.iter().any(|one| one.machine.lease == *lease)
        });
        for one in watched {
            if self.has_powered_off(&one.machine) {
                self.end_run(&one.machine)?;
            }
        }
        Ok(())
    }

    /// The first call starts the watch.
    fn has_powered_off(&self, machine: &DeployedMachine) -> bool {
        let mut watches = self.watches.lock();
        let watch = watches.entry(machine.lease).or_insert_with(|| {
            let task = tokio::spawn(until_off(Arc::clone(&self.buyer), machine.lease));
            Watch { deployment: machine.deployment.clone(), task: task.abort_handle() }
        });
        watch.task.is_finished()
    }

    /// The close comes first: after a crash, it retires the place too.
    fn end_run(&self, machine: &DeployedMachine) -> Result<(), EngineError> {
        let (store, now) = (&self.core.store, self.core.now());
        self.buyer.release(machine.lease)?;
        store.update::<Deployment>(machine.deployment.as_bytes(), |deployment| {
            let host = deployment.template.host_name(&machine.group, machine.number);
            deployment.retired.entry(machine.group.clone()).or_default().insert(machine.number);
            deployment.losses.remove(&host);
            deployment.note(now, format!("{host} has powered off, and runs only once: its lease ends"));
        })?;
        store.update::<DeployedMachine>(machine.lease.as_slice(), |one| one.released = true)?;
        self.watches.lock().remove(&machine.lease);
        Ok(())
    }
}

async fn until_off(buyer: Arc<Buyer>, lease: B256) {
    let heard_at = Mutex::new(None);
    tokio::select! {
        () = Box::pin(listen(&buyer, lease, &heard_at)) => {}
        () = Box::pin(ask_until_off(&buyer, lease, &heard_at)) => {}
    }
}

/// Never ends. `heard_at` is when the open session has last said something.
async fn listen(buyer: &Buyer, lease: B256, heard_at: &Mutex<Option<Instant>>) {
    loop {
        if let Err(error) = gauge(buyer, lease, |_| *heard_at.lock() = Some(Instant::now())).await {
            tracing::debug!(%lease, %error, "no session with a machine that runs once");
        }
        *heard_at.lock() = None;
        sleep(LOG_IN_AFTER).await;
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
        let Some((purchase, node)) = buyer.running(lease).ok().filter(|(purchase, _)| !purchase.stopped)
        else {
            continue;
        };
        let word = buyer.ask_state(&purchase, node).await;
        match word {
            Word::Runs(_) => ran_at = Some(Instant::now()),
            Word::None { .. } => {}
            Word::DoesNotRun(_) => {
                let has_just_run = ran_at.take().is_some_and(|at| at.elapsed() < RAN_WITHIN);
                if has_just_run && word.has_ended() {
                    sleep(CONFIRM_AFTER).await;
                    if buyer.ask_state(&purchase, node).await.has_ended() && is_to_run(buyer, lease) {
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
    buyer.purchase_of(lease).is_ok_and(|purchase| {
        !purchase.stopped
            && !purchase.downtimes.touch(now, now.saturating_add(1))
            && !purchase.maintenance.covers(now)
    })
}
