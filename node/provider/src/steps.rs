//! The steps of a promise, each safe to repeat.

mod close;
mod recovered;
mod settle;

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_adapter::ErrorKind;
use sublet_base::{failpoint, phase::ProviderPhase};
use sublet_chain::Call;
use sublet_core::{Core, EngineError, ending::UnderWay, follower};
use sublet_runtime::{JobEnd, Jobs};
use sublet_store::{ChainLease, Promise};
use tokio_util::sync::CancellationToken;

use super::{
    ProviderSettings,
    admission::{LAPSED_FOR, reseller::Reseller},
    buyers,
    decide::{Facts, Worth, decide},
    losses,
    machines::{Machines, Observed},
    promises,
    step::Step,
    transfers::Transfers,
    unconfirmed::Unconfirmed,
};

/// Leases in one claim: far from what a block holds.
const MAX_CLAIMED: usize = 100;

/// Decides the next step of each lease, and runs it in the background.
pub struct Steps {
    core: Arc<Core>,
    config: Arc<ProviderSettings>,
    machines: Arc<Machines>,
    transfers: Arc<dyn Transfers>,
    reseller: Arc<dyn Reseller>,
    /// Steps that wait for the chain, and those that only write something down.
    jobs: Arc<Jobs>,
    /// Steps on machines: apart, so that none waits while a transaction does, and an unpaid one is stopped in time.
    machine_jobs: Arc<Jobs>,
    /// One claim at a time decides what is worth claiming.
    claims: tokio::sync::Mutex<()>,
    unconfirmed: Unconfirmed,
    /// Leases that the operator is giving up at this moment.
    closing: UnderWay,
}

impl Steps {
    pub(super) fn new(
        core: &Arc<Core>,
        config: &Arc<ProviderSettings>,
        machines: &Arc<Machines>,
        transfers: &Arc<dyn Transfers>,
        reseller: &Arc<dyn Reseller>,
        stop: &CancellationToken,
    ) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            config: Arc::clone(config),
            machines: Arc::clone(machines),
            transfers: Arc::clone(transfers),
            reseller: Arc::clone(reseller),
            jobs: Jobs::new(stop.clone()),
            machine_jobs: Jobs::new(stop.clone()),
            claims: tokio::sync::Mutex::default(),
            unconfirmed: Unconfirmed::default(),
            closing: UnderWay::default(),
        })
    }

    pub(super) fn jobs(&self) -> &Arc<Jobs> {
        &self.jobs
    }

    pub(super) fn machine_jobs(&self) -> &Arc<Jobs> {
        &self.machine_jobs
    }

    pub(super) fn unconfirmed(&self) -> &Unconfirmed {
        &self.unconfirmed
    }

    /// Starts the next step of each of the `open` promises whose machine's state is known.
    pub(super) fn advance(
        self: &Arc<Self>,
        open: &[Promise],
        observed: &Observed,
        offline: bool,
    ) -> Result<(), EngineError> {
        for promise in open.iter().filter(|promise| !observed.unknown.contains(&promise.id)) {
            let lease = self.core.store.get::<ChainLease>(promise.id.as_slice())?;
            let instance = observed.machines.get(&promise.id).map(|machine| &machine.state);
            let step = decide(&Facts {
                promise,
                lease: lease.as_ref().map(|lease| &lease.view),
                ended: lease.as_ref().is_some_and(|lease| lease.end.is_some()),
                instance,
                unconfirmed: self.unconfirmed.wants(&promise.id),
                now: self.core.now(),
                watched_until: self.core.seen.watched_until(),
                offline,
                params: self.core.chain.params(),
                worth: self.claim_worth(),
                lapsed_for: LAPSED_FOR,
                leaving: self.transfers.while_leaving(promise, instance, self.core.now()),
            });
            if step != Step::Wait && !self.is_under_way(step, promise.id) {
                self.start(step, promise.id);
            }
        }
        Ok(())
    }

    /// Starts a step in the background, unless one of its kind is under way for this lease.
    fn start(self: &Arc<Self>, step: Step, id: B256) {
        // The claim that is under way may take this lease along: no need to wait in its place.
        if step == Step::Claim && self.claims.try_lock().is_err() {
            return;
        }
        let steps = Arc::clone(self);
        let jobs = if step.is_on_the_machine() { &self.machine_jobs } else { &self.jobs };
        jobs.start(id, async move {
            let end = match steps.perform(step, id).await {
                Ok(()) => JobEnd::Done,
                Err(error) => {
                    tracing::warn!(lease = %id, ?step, %error, "a step failed");
                    steps.note_error(id, step, &error);
                    JobEnd::Failed
                }
            };
            steps.core.counters.step("provider", step.as_str(), end);
            end
        });
    }

    async fn perform(&self, step: Step, id: B256) -> Result<(), EngineError> {
        failpoint::reach(&["provider", step.as_str(), "before"]);
        self.take(step, id).await?;
        failpoint::reach(&["provider", step.as_str(), "after"]);
        Ok(())
    }

    async fn take(&self, step: Step, id: B256) -> Result<(), EngineError> {
        if matches!(step, Step::Provision | Step::Abort | Step::GiveUp) {
            self.core.require_undisputed(id).await?;
        }
        if step == Step::Conclude && !self.core.is_surely_over(id).await? {
            return Ok(());
        }
        match step {
            Step::Wait => Ok(()),
            Step::Lapse => buyers::lapse(&self.core, id),
            Step::Settle => self.settle(id).await,
            Step::NoteLeased => {
                promises::update_existing(&self.core.store, id, |p| p.phase = ProviderPhase::Leased)
            }
            Step::Prepare => self.prepare(id).await,
            Step::Provision => self.provision(id).await,
            Step::Pause => self.machines.pause(id).await,
            Step::SwitchOff => self.machines.switch_off(id).await,
            Step::Reboot => self.machines.reboot(id).await,
            Step::Fetch => self.transfers.fetch(&self.machines, id).await,
            Step::Pack => self.transfers.pack(&self.machines, id).await,
            Step::TakeBack => self.transfers.take_back(&self.machines, id).await,
            Step::Activate => self.activate(id).await,
            Step::Abort => promises::transact(&self.core, Call::Abort { id }, id).await,
            Step::Claim => self.claim(id).await,
            Step::Finish => promises::transact(&self.core, Call::Finish { id }, id).await,
            Step::GiveUp => promises::transact(&self.core, Call::ProviderClose { id }, id).await,
            Step::Remove => self.machines.remove(id).await,
            Step::Conclude => self.conclude(id).await,
            Step::Retire => Ok(self.core.store.archive::<Promise>(id.as_slice())?),
        }
    }

    async fn prepare(&self, id: B256) -> Result<(), EngineError> {
        let Some(activate_by) = self.unconfirmed.note_tried(&id) else { return Ok(()) };
        self.machines.prepare(id, activate_by).await
    }

    async fn provision(&self, id: B256) -> Result<(), EngineError> {
        // What runs must be noted, and on a full disk the end of a lease is not known either.
        self.core.store.check_writable()?;
        let Some(promise) = self.core.store.get::<Promise>(id.as_slice())? else {
            return self.machines.resume_found(id).await;
        };
        if promise.arrival.is_some() && promise.instance.is_none() {
            self.transfers.ready_to_start(&self.machines, id).await?;
        }
        self.machines.provision(promise).await
    }

    async fn activate(&self, id: B256) -> Result<(), EngineError> {
        match self.core.store.get::<Promise>(id.as_slice())? {
            Some(promise) if promise.arrival.is_some() => self.transfers.activate(&self.machines, id).await,
            _ => promises::transact(&self.core, Call::Activate { id }, id).await,
        }
    }

    async fn conclude(&self, id: B256) -> Result<(), EngineError> {
        // A firewall or an address outlives a machine whose removal failed halfway, or which its backend took away.
        self.machines.clear(id).await?;
        tracing::info!(lease = %id, "the lease is over and its machine is gone");
        buyers::note_buyer(&self.core, id)?;
        losses::report(&self.core, id)?;
        self.core.ledger.note_archived();
        promises::update(&self.core.store, id, |p| p.phase = ProviderPhase::Done)?;
        self.core.store.archive::<Promise>(id.as_slice())?;
        failpoint::reach(&["provider.conclude.half"]);
        Ok(self.core.store.archive::<ChainLease>(id.as_slice())?)
    }

    /// What makes a claim worth its gas to this operator.
    fn claim_worth(&self) -> Worth {
        Worth { seconds: self.config.claim_every.as_secs(), amount: self.config.claim_at_least }
    }

    /// Collects the pay of a lease, and of all others for which that is worth the little that it costs beside.
    async fn claim(&self, id: B256) -> Result<(), EngineError> {
        let _turn = self.claims.lock().await;
        let now = self.core.now();
        let params = self.core.chain.params();
        follower::refresh_lease(&self.core, id).await?;
        let lease = self.core.store.get::<ChainLease>(id.as_slice())?;
        if !lease.is_some_and(|lease| self.claim_worth().is_met(&lease.view, now, params)) {
            // Another one's claim has taken it along.
            return Ok(());
        }
        let beside = self.claim_worth().beside_another();
        let others = self.core.store.all::<ChainLease>()?.into_iter().filter(|lease| {
            lease.id != id
                && lease.view.provider == self.core.account.maker()
                && beside.is_met(&lease.view, now, params)
        });
        let ids: Vec<_> = std::iter::once(id).chain(others.map(|lease| lease.id)).take(MAX_CLAIMED).collect();
        let claimed = promises::transact(&self.core, Call::Claim { ids: ids.clone() }, id).await;
        for other in &ids[1..] {
            follower::refresh_lease(&self.core, *other).await?;
        }
        claimed
    }

    fn note_error(&self, id: B256, step: Step, error: &EngineError) {
        // What the operator can mend (a missing program, a quota) is tried again until the time is up.
        let permanent = matches!(error, EngineError::Adapter(e) if e.kind() == ErrorKind::Permanent);
        let noted = promises::update_existing(&self.core.store, id, |p| {
            p.trouble = Some(error.to_string());
            p.give_up |= permanent && step == Step::Provision;
        });
        if let Err(error @ EngineError::Store(_)) = noted {
            tracing::error!(lease = %id, %error, "the store failed");
        }
    }
}
