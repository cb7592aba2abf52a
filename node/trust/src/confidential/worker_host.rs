//! The host's part for the confidential workers of an application: it brings them their keys and artifacts, and can read neither.

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_adapter::backend::Backend;
use sublet_attestation::{
    Digest, DiskState, MinimumTcb, Refusal, Trust,
    agent::{Answer, Request, WorkerRequest},
    peer::Seat,
};
use sublet_chain::Application;
use sublet_core::{Core, EngineError};
use sublet_infra::specification::over_http;

use super::{
    ConfidentialError, FetchError, Outside,
    endorser::Endorser,
    holding::Holding,
    sealed::SealedWorker,
    unlock::Courier,
    wire::{Guest as _, Hosted},
};

/// Boots of one worker that are recorded in an epoch. A script that reboots its machine must not use up the host's gas.
const MAX_BOOTS: u32 = 8;
/// Together ten minutes for a disk to be formatted or mounted.
const OPENING_POLLS: u32 = 600;
const OPENING_PAUSE: Duration = Duration::from_secs(1);

/// Starts confidential workers.
pub(crate) struct WorkerHost {
    pub(super) core: Arc<Core>,
    pub(super) holding: Arc<Holding>,
    pub(super) endorser: Arc<Endorser>,
    pub(super) outside: Arc<dyn Outside>,
    /// Records by epoch and machine.
    pub(super) boots: Mutex<HashMap<(u32, B256), u32>>,
}

/// A worker whose machine runs on this host.
pub(crate) struct Assigned<'a> {
    pub(crate) application: &'a Application,
    pub(crate) epoch: u32,
    pub(crate) seat: u16,
    pub(crate) machine: B256,
    pub(crate) sealed: &'a SealedWorker,
    pub(crate) ipfs_gateway: Option<&'a str>,
}

impl WorkerHost {
    /// Whether a machine has started its workload in this boot.
    pub(crate) async fn is_started(&self, backend: &dyn Backend, machine: B256) -> bool {
        let guest = Hosted { backend, endorser: &self.endorser, machine };
        matches!(guest.ask(Request::Worker(WorkerRequest::IsStarted)).await, Ok(Answer::Started(true)))
    }

    /// Opens a worker's disk, installs the artifacts that it lacks, and starts it. Each step can be repeated.
    pub(crate) async fn start(
        &self,
        backend: &dyn Backend,
        worker: &Assigned<'_>,
    ) -> Result<(), EngineError> {
        let Assigned { machine, sealed, .. } = *worker;
        if self.is_started(backend, machine).await {
            return Ok(());
        }
        let guest = Hosted { backend, endorser: &self.endorser, machine };
        self.record_boot(&guest, worker).await?;
        let seat = Some(Seat {
            application: worker.application.address.into_array().into(),
            host: self.core.chain.address().into_array().into(),
            number: worker.seat,
        });
        let courier = Courier { guest: &guest, holding: &self.holding, launch: &sealed.seal.launch, seat };
        open_disk(&courier).await?;
        let start = || guest.ask(Request::Worker(WorkerRequest::Start(sealed.workload.clone())));
        if let Answer::Missing(missing) = start().await? {
            courier.unlock_artifacts(&sealed.seal.key_record().ok_or(ConfidentialError::Unexpected)?).await?;
            for (name, artifact) in sealed.artifacts.iter().filter(|(name, _)| missing.contains(name)) {
                let installed = self.install(&guest, worker, name, &artifact.file).await;
                installed.map_err(|why| ConfidentialError::Artifact { name: name.clone(), why })?;
            }
            start().await?;
        }
        Ok(())
    }

    /// Verifies the machine as its holders will, and records this boot's key on chain.
    async fn record_boot(&self, guest: &Hosted<'_>, worker: &Assigned<'_>) -> Result<(), EngineError> {
        let Assigned { application, epoch, seat, machine, sealed, .. } = *worker;
        let nonce = Digest::default();
        let trust = Trust { emulated: true, min_tcb: MinimumTcb::NONE };
        let attested = guest.attest(nonce).await?;
        attested.verify(&sealed.seal.launch, nonce, &trust, self.core.now()).map_err(
            |refusal| match refusal {
                Refusal::Validity { .. } => ConfidentialError::Certificates(refusal.into()),
                _ => ConfidentialError::UnfitHost(refusal),
            },
        )?;
        let launch = sealed.seal.launch.digest().0.into();
        let key = attested.claims.share_key.0.0.into();
        if application.is_release_recorded(self.core.chain.address(), seat, launch, key).await? {
            return Ok(());
        }
        let count = self.boots.lock().get(&(epoch, machine)).copied().unwrap_or_default();
        if count >= MAX_BOOTS {
            return Err(ConfidentialError::TooManyBoots(count).into());
        }
        application.record_release(seat, launch, key).await?;
        let mut boots = self.boots.lock();
        boots.retain(|(of, _), _| *of >= epoch);
        boots.insert((epoch, machine), count.saturating_add(1));
        Ok(())
    }

    async fn install(
        &self,
        guest: &Hosted<'_>,
        worker: &Assigned<'_>,
        name: &str,
        uri: &str,
    ) -> Result<(), FetchError> {
        let url = over_http(uri, worker.ipfs_gateway).ok_or(FetchError::NoIpfsGateway)?;
        let file = self.outside.download(&url, u64::from(worker.sealed.unit.disk_gib) << 30).await?;
        guest.upload(name, file).await.map_err(|error| FetchError::Upload(Box::new(error)))
    }
}

async fn open_disk(courier: &Courier<'_>) -> Result<(), ConfidentialError> {
    for _ in 0..OPENING_POLLS {
        match courier.guest.status().await? {
            (DiskState::Open, _) => return Ok(()),
            (DiskState::Locked, Some(record)) => courier.unlock(&record).await?,
            (DiskState::Damaged, _) => return Err(ConfidentialError::Damaged),
            _ => {}
        }
        tokio::time::sleep(OPENING_PAUSE).await;
    }
    Err(ConfidentialError::Opening)
}
