//! The provider's part: it attests a trial machine of each confidential image, and relays for the machines that it hosts.

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use async_trait::async_trait;
use parking_lot::Mutex;
use sublet_adapter::{LeaseOrder, backend::Backend};
use sublet_attestation::{Attested, Digest, DiskState, Launch, Trust, peer};
use sublet_core::{Core, EngineError};
use sublet_market::{Manifest, manifest::split_image};
use sublet_provider::hooks::ProviderHook;
use sublet_runtime::{JobEnd, Jobs, Runner};
use sublet_store::{ChainLease, Promise, StoreError};
use tokio_util::sync::CancellationToken;

use super::{
    ConfidentialError, ConfidentialSettings,
    endorser::Endorser,
    holding::Holding,
    launch_of, set_launch,
    unlock::Courier,
    wire::{Guest as _, Hosted},
};

/// How often a machine is asked whether it is locked: its tenant may reboot it from inside.
const POLL_EVERY: Duration = Duration::from_secs(2);
/// The pause while a disk lacks shares.
const UNLOCK_EVERY: Duration = Duration::from_secs(10);

/// Hosts confidential machines.
pub struct Host {
    core: Arc<Core>,
    backend: Arc<dyn Backend>,
    holding: Arc<Holding>,
    settings: ConfidentialSettings,
    endorser: Arc<Endorser>,
    /// By image name. They are not stored: after a restart of the host its firmware may be another.
    trials: Mutex<HashMap<String, (Launch, Attested)>>,
}

impl Host {
    pub(super) fn new(
        core: &Arc<Core>,
        backend: Arc<dyn Backend>,
        holding: Arc<Holding>,
        endorser: Arc<Endorser>,
        settings: ConfidentialSettings,
    ) -> Self {
        Self { core: Arc::clone(core), backend, holding, settings, endorser, trials: Mutex::default() }
    }

    /// Answers the peer `node`.
    pub(super) async fn answer(
        &self,
        node: B256,
        request: peer::Request,
    ) -> Result<peer::Answer, ConfidentialError> {
        match request {
            peer::Request::Trial { image } => {
                let trial = self.trials.lock().get(&image).cloned();
                let (launch, mut attested) = trial.ok_or(ConfidentialError::NoTrial)?;
                let evidence = &mut attested.evidence;
                evidence.endorsements = self.endorser.endorse(evidence.tee, &evidence.report).await?;
                Ok(peer::Answer::Trial { launch: Box::new(launch), attested: Box::new(attested) })
            }
            peer::Request::Launch { lease } => {
                self.machine_of(node, lease)?;
                let launch = self
                    .promise(lease)
                    .and_then(|promise| launch_of(&promise.manifest))
                    .ok_or(ConfidentialError::NotYours)?;
                Ok(peer::Answer::Launch(Box::new(launch)))
            }
            peer::Request::Agent { lease, request } => {
                self.machine_of(node, lease)?.exchange(request).await.map(peer::Answer::Agent)
            }
            peer::Request::Endorse { lease, tee, report } => {
                self.machine_of(node, lease)?.endorse(tee, &report).await.map(peer::Answer::Endorsements)
            }
            _ => Err(ConfidentialError::Unexpected),
        }
    }

    fn hosted(&self, machine: B256) -> Hosted<'_> {
        Hosted { backend: &*self.backend, endorser: &self.endorser, machine }
    }

    /// The machine of a lease that the peer `node` has bought.
    fn machine_of(&self, node: B256, lease: Digest) -> Result<Hosted<'_>, ConfidentialError> {
        let store = &self.core.store;
        let maker = self.core.account.maker();
        let is_theirs = match self.promise(lease) {
            Some(promise) => promise.bid.order.node == node && is_running(&promise),
            // After this node has lost its store, only the buyer has the launch document and can unlock the disk.
            None => store
                .get::<ChainLease>(&lease.0)
                .ok()
                .flatten()
                .is_some_and(|it| (it.view.provider, it.buyer_node()) == (maker, Some(node))),
        };
        is_theirs.then(|| self.hosted(lease.0.into())).ok_or(ConfidentialError::NotYours)
    }

    fn promise(&self, lease: Digest) -> Option<Promise> {
        self.core.store.get(&lease.0).ok().flatten()
    }

    /// Unlocks machines that have rebooted, until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let jobs = Jobs::new(stop.clone());
        let pass = || async {
            for promise in self.core.store.all_where(is_running)? {
                let host = Arc::clone(&self);
                let stop = stop.clone();
                jobs.start(promise.id, async move {
                    stop.run_until_cancelled(Box::pin(host.reconcile(&promise))).await.unwrap_or(JobEnd::Done)
                });
            }
            Ok::<_, StoreError>(())
        };
        Runner::every(POLL_EVERY, &stop).draining(&jobs).run("confidential machines", pass).await;
    }

    async fn reconcile(&self, promise: &Promise) -> JobEnd {
        let guest = self.hosted(promise.id);
        let Ok((DiskState::Locked, Some(record))) = guest.status().await else { return JobEnd::Done };
        let Some(launch) = launch_of(&promise.manifest) else { return JobEnd::Done };
        let courier = Courier { guest: &guest, holding: &self.holding, launch: &launch, seat: None };
        match courier.unlock(&record).await {
            Ok(()) => tracing::info!(lease = %promise.id, "its key holders have unlocked the machine's disk"),
            Err(error) => tracing::debug!(lease = %promise.id, %error, "the machine's disk stays locked"),
        }
        JobEnd::Later(UNLOCK_EVERY)
    }

    fn has_fact(&self, fact: &str) -> bool {
        self.backend.facts(None).iter().any(|one| one == fact)
    }

    fn is_confidential(&self, image: &str) -> bool {
        self.has_fact(&format!("confidential={}", split_image(image).0))
    }

    /// Verifies a trial machine as a buyer would.
    async fn attest_trial(&self, order: &LeaseOrder, launch: Launch) -> Result<(), ConfidentialError> {
        let nonce = Digest::default();
        let attested = self.hosted(order.lease).attest(nonce).await?;
        let trust = Trust { emulated: self.has_fact("attester=emulated"), ..self.settings.trust.clone() };
        attested.verify(&launch, nonce, &trust, self.core.now())?;
        self.trials.lock().insert(split_image(&order.manifest.image).0.to_owned(), (launch, attested));
        Ok(())
    }
}

fn is_running(promise: &Promise) -> bool {
    promise.access.is_some() && promise.manifest.files.contains_key(Launch::PATH)
}

#[async_trait]
impl ProviderHook for Host {
    fn trial_stands(&self, image: &str) -> bool {
        !self.is_confidential(image) || self.trials.lock().contains_key(image)
    }

    async fn prepare_trial(&self, manifest: &mut Manifest) -> Result<(), EngineError> {
        let image = &manifest.image;
        if !self.is_confidential(image) {
            return Ok(());
        }
        let images = self.settings.outside.measure(image).await;
        let launch = Launch {
            // So that no other provider can show this report as its own.
            salt: self.core.node.0.into(),
            images: images.map_err(|why| ConfidentialError::Measure { image: image.clone(), why })?,
            min_tcb: self.settings.trust.min_tcb,
            login_keys: Launch::digest_of_keys(manifest.ssh_authorized_keys.iter().map(String::as_str)),
            quorum: None,
            workload: None,
        };
        set_launch(manifest, &launch);
        Ok(())
    }

    async fn examine_trial(&self, order: &LeaseOrder) -> Option<Result<(), EngineError>> {
        let launch = launch_of(&order.manifest)?;
        Some(self.attest_trial(order, launch).await.map_err(Into::into))
    }
}
