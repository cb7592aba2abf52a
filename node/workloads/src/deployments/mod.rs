//! Deployments: what a document says should run, this node keeps running.
//!
//! ```text
//!  document ──▶ Template ──▶ store ──┐
//!  leases, purchases ──▶ sight ──────┼──▶ decide ──▶ steps: bid for a machine, fund a lease, let one end
//!  machines' counters ──▶ scaling ───┘                  │
//!                                                       ▼
//!                                              the buyer engine, as for every other bid
//! ```
//!
//! A third reconciler beside those of buyer and provider, and as level-triggered: whatever ended a machine, the next pass
//! finds its place empty. Which lease belongs to which place is on disk before its bid is signed, and what it may cost is
//! counted before: after a crash nothing is bought twice, and no budget is exceeded.

mod alarms;
mod back_off;
mod buy;
mod decide;
mod error;
mod fund;
mod gauge;
mod import;
pub mod manager;
mod members;
mod offers;
mod place;
mod plan;
mod pool;
mod recovery;
mod run_once;
mod scale;
mod show;
mod sight;
mod time_limit;

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::{B256, keccak256};
use parking_lot::Mutex;
use sublet_base::{failpoint, home::Home};
use sublet_buyer::Buyer;
use sublet_core::{Core, EngineError, PASS_INTERVAL, incidents::MACHINE_LOST};
use sublet_infra::{Extras, Template};
use sublet_network::nets::Nets;
use sublet_runtime::{JobEnd, Jobs, Runner};
use sublet_store::{DeployedMachine, Deployment, Net};
use sublet_volumes::volumes;
use tokio::{sync::Notify, time::Instant};
use tokio_util::sync::CancellationToken;

use self::{
    decide::{Fate, Seen, State, Step, applied, decide, fate, has_net},
    sight::Known,
};
use crate::deployments::error::DeploymentError;

pub use self::alarms::Alarms;
pub(crate) use self::buy::terms_of;
pub use self::plan::{LostDisk, Plan, Planned};
pub use self::show::{MachineState, ShownMachine, Status};

/// Deployments of one node: each has a network of its own.
const MOST_DEPLOYMENTS: usize = 16;
/// The pause after what did not work: short, as its owner may have changed the file.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The engine of deployments.
pub struct Deployments {
    core: Arc<Core>,
    buyer: Arc<Buyer>,
    nets: Arc<Nets>,
    /// Where the key is that machines are logged in to with.
    home: Home,
    jobs: Arc<Jobs>,
    wake: Notify,
    /// What keeps deployments from being as they should.
    troubles: Mutex<HashMap<String, String>>,
    /// By deployment: a place that has no provider, and since when one has had none, in chain time.
    vacancies: Mutex<HashMap<String, (String, u64)>>,
    /// Who is asked for what no machine tells.
    alarms: Option<Arc<dyn Alarms>>,
    /// How much machines do, of groups that scale.
    meters: Mutex<scale::Meters>,
    /// The machines that run once, until they power off.
    watches: Mutex<run_once::Watches>,
    /// When was looked for cheaper offers, by deployment.
    looked: Mutex<HashMap<String, Instant>>,
}

impl Deployments {
    /// An engine; nothing happens before [`Deployments::run`].
    pub fn new(
        core: Arc<Core>,
        buyer: Arc<Buyer>,
        nets: Arc<Nets>,
        home: Home,
        alarms: Option<Arc<dyn Alarms>>,
        stop: CancellationToken,
    ) -> Arc<Self> {
        Arc::new(Self {
            core,
            buyer,
            nets,
            home,
            jobs: Jobs::new(stop),
            wake: Notify::new(),
            troubles: Mutex::default(),
            vacancies: Mutex::default(),
            alarms,
            meters: Mutex::default(),
            watches: Mutex::default(),
            looked: Mutex::default(),
        })
    }

    /// Passes until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut runner = Runner::every(PASS_INTERVAL, &stop).woken_by(&self.wake).draining(&self.jobs);
        while runner.next().await {
            if let Err(error) = self.pass() {
                tracing::warn!(%error, "a pass over the deployments failed; the next one tries again");
            }
        }
    }

    fn pass(self: &Arc<Self>) -> Result<(), EngineError> {
        let deployments = self.core.store.all::<Deployment>()?;
        if deployments.is_empty() {
            return Ok(());
        }
        self.bring_back()?;
        for Deployment { template: Template { name, .. }, .. } in deployments {
            let engine = Arc::clone(self);
            // One step at a time for each: what is bought is counted before the next is.
            self.jobs.start(keccak256(&name), async move {
                match engine.tend(&name).await {
                    Ok(()) => {
                        engine.troubles.lock().remove(&name);
                        JobEnd::Later(PASS_INTERVAL)
                    }
                    Err(error) => {
                        let text = error.to_string();
                        let told = engine.troubles.lock().insert(name.clone(), text.clone());
                        if told.as_ref() != Some(&text) {
                            tracing::warn!(deployment = name, %error, "the deployment is not as it should be");
                        }
                        JobEnd::Later(RETRY_AFTER)
                    }
                }
            });
        }
        Ok(())
    }

    /// Brings one deployment nearer to what it should be. What fails does not keep the rest from being done.
    async fn tend(self: &Arc<Self>, name: &str) -> Result<(), EngineError> {
        let Some(deployment) = self.core.store.get::<Deployment>(name.as_bytes())? else { return Ok(()) };
        self.place_adopted(&deployment)?;
        let known = self.machines_of(name)?;
        self.end_powered_off(&deployment, &known)?;
        if self.is_over(&deployment, &known)? {
            return self.end(name, "its time is over").map(drop);
        }
        if deployment.ending && known.is_empty() {
            return self.finish(&deployment);
        }
        // A top-up that was under way when the document changed may have failed since.
        self.revoke_top_ups(&deployment, &known)?;
        // A bid that was under way then may have been posted since.
        let mut outdated = known
            .iter()
            .filter(|one| one.purchase.ending.is_none() && fund::is_outdated_bid(&deployment, one));
        let withdrawn = outdated.try_for_each(|one| self.release(&deployment, &known, one.machine.lease));
        let mut cheaper = self.cheaper(&deployment, &known)?;
        // No saving is worth the only current copy of a volume.
        for lease in volumes::without_last_backup(&self.core)? {
            cheaper.remove(&lease);
        }
        let mut seen: Vec<_> = known.iter().map(|one| self.seen(&deployment, one, &cheaper)).collect();
        if deployment.is_pool {
            self.await_servers(&mut seen)?;
            self.close_run_out(&known)?;
        }
        let mut failed = Ok(());
        if deployment.ending {
            self.meters.lock().forget(name);
        } else {
            failed = self.scale(&deployment, &seen).await;
        }
        // What has just gone, or been scaled, has changed it.
        let Some(deployment) = self.core.store.get::<Deployment>(name.as_bytes())? else { return Ok(()) };
        let joined = self.join_net(&deployment, &known).await;
        self.take_steps(&deployment, &seen).await.and(failed).and(joined).and(withdrawn)
    }

    async fn take_steps(&self, deployment: &Deployment, seen: &[Seen]) -> Result<(), EngineError> {
        let (name, steps) = (&deployment.template.name, decide(deployment, seen));
        self.note_vacancy(deployment, seen, &steps);
        let (mut failed, mut is_short) = (Ok(()), false);
        for step in steps {
            // Each sees what the ones before have promised.
            let known = self.machines_of(name)?;
            let done = match step {
                Step::Buy { .. } if is_short => continue,
                Step::Buy { group, number, replaces, top } => {
                    let wish = buy::Wish { group: &group, number, replaces, top };
                    self.buy(deployment, &known, &wish).await
                }
                Step::Fund(lease) => {
                    let funded = self.fund(deployment, &known, lease, fund::Funding::Due);
                    is_short |= funded.is_err();
                    funded
                }
                Step::PayAhead(lease) => self.fund(deployment, &known, lease, fund::Funding::Ahead),
                Step::Release(lease) => self.release(deployment, &known, lease),
            };
            failed = failed.and(done);
        }
        // A running machine gets the budget that standing bids hold.
        for bid in seen.iter().filter(|one| is_short && one.state == State::Looking) {
            failed = failed.and(self.release(deployment, &self.machines_of(name)?, bid.lease));
        }
        failed
    }

    fn release(&self, deployment: &Deployment, known: &[Known], lease: B256) -> Result<(), EngineError> {
        let Some(one) = known.iter().find(|one| one.machine.lease == lease) else { return Ok(()) };
        let (host, seen) = (one.purchase.called(), self.seen(deployment, one, &HashMap::new()));
        if seen.is_last
            && !deployment.is_pool
            && seen.state == State::Up
            && fate(deployment, &seen) == Fate::Stays
        {
            let what = format!("{host}: its provider's terms end, and its successor has an empty disk");
            let remedy =
                "give its group the policy sublet.policies.Migration to take the disk along".to_owned();
            self.core.raise(MACHINE_LOST, lease, what, remedy)?;
        }
        self.core.store.update::<DeployedMachine>(lease.as_slice(), |machine| machine.released = true)?;
        failpoint::reach(&["deploy.release.noted"]);
        self.buyer.release(lease)?;
        self.core.store.update::<Deployment>(deployment.template.name.as_bytes(), |deployment| {
            if seen.state == State::Up {
                deployment.losses.remove(&host);
            }
            deployment.note(self.core.now(), format!("{host} is no longer needed: its lease ends"));
        })?;
        Ok(())
    }

    fn note(&self, name: &str, text: String) -> Result<(), EngineError> {
        let now = self.core.now();
        self.core.store.update::<Deployment>(name.as_bytes(), |deployment| deployment.note(now, text))?;
        Ok(())
    }

    /// The last machine of a deployment that is to end is gone.
    fn finish(&self, deployment: &Deployment) -> Result<(), EngineError> {
        let name = &deployment.template.name;
        if deployment.owns_net && self.core.store.get::<Net>(name.as_bytes())?.is_some() {
            // Its owner may have put other machines into it: then it stays.
            if let Err(error) = self.nets.delete(name) {
                tracing::info!(deployment = name, %error, "its network stays");
            }
        }
        self.vacancies.lock().remove(name);
        tracing::info!(deployment = name, "destroyed");
        Ok(self.core.store.archive::<Deployment>(name.as_bytes())?)
    }

    /// Makes a deployment so from now on, whether it is there or not.
    ///
    /// # Errors
    /// There are too many, or no network can be made for it.
    pub fn apply(&self, template: Template, extras: Extras) -> Result<Deployment, EngineError> {
        self.apply_until(template, extras, None)
    }

    /// The same, with a new chain time at which it ends.
    pub(super) fn apply_until(
        &self,
        template: Template,
        extras: Extras,
        ends_at: Option<u64>,
    ) -> Result<Deployment, EngineError> {
        self.check_no_pool(&template.name)?;
        self.put(template, extras, ends_at, false)
    }

    /// Checks that there may be one more deployment.
    pub(crate) fn check_room(&self) -> Result<(), EngineError> {
        if self.core.store.all::<Deployment>()?.len() >= MOST_DEPLOYMENTS {
            return Err(DeploymentError::TooMany { max: MOST_DEPLOYMENTS }.into());
        }
        Ok(())
    }

    fn put(
        &self,
        template: Template,
        extras: Extras,
        ends_at: Option<u64>,
        is_pool: bool,
    ) -> Result<Deployment, EngineError> {
        self.core.chain.deployment().require_current()?;
        let (store, now, name) = (&self.core.store, self.core.now(), template.name.clone());
        let before = store.get::<Deployment>(name.as_bytes())?;
        if before.is_none() {
            self.check_room()?;
            // What is cached is of an earlier one with this name.
            self.core.ledger.forget_deployment(&name);
        }
        volumes::admit_deployment(&self.core, &name, &extras)?;
        let lacks_net = !is_pool && has_net(&template) && store.get::<Net>(name.as_bytes())?.is_none();
        if lacks_net {
            self.nets.create(&name)?;
        }
        let changes = before
            .as_ref()
            .map(|before| template.changes_with(&extras, Some((&before.template, &before.extras))));
        let changes = changes.unwrap_or_default();
        let mut deployment = Deployment { extras, is_pool, ..applied(before, template, now) };
        deployment.owns_net |= lacks_net;
        let changed = changes.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
        deployment
            .note(now, if changed.is_empty() { "applied".to_owned() } else { format!("applied: {changed}") });
        let known = self.known(&name)?;
        deployment.limit = ends_at.map(|at| time_limit::new_limit(at, &known)).or(deployment.limit);
        self.revoke_top_ups(&deployment, &known)?;
        store.put(&deployment)?;
        self.cancel_bids(&deployment, &known)?;
        self.wake.notify_one();
        Ok(deployment)
    }

    /// Lets all machines of a deployment end, and then forgets it.
    ///
    /// # Errors
    /// There is no such deployment.
    pub fn destroy(&self, name: &str) -> Result<Deployment, EngineError> {
        self.end(name, "destroyed by its owner")
    }

    fn end(&self, name: &str, why: &str) -> Result<Deployment, EngineError> {
        let now = self.core.now();
        let ended = self.core.store.update::<Deployment>(name.as_bytes(), |deployment| {
            deployment.ending = true;
            deployment.note(now, why.to_owned());
        })?;
        self.wake.notify_one();
        ended.ok_or_else(|| unknown(name))
    }
}

fn unknown(name: &str) -> EngineError {
    DeploymentError::Unknown { name: name.to_owned() }.into()
}
