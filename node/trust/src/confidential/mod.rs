//! Confidential machines: attested before their first login, with a disk whose key k of n holders release.
//!
//! | role | module | does |
//! | --- | --- | --- |
//! | buyer | `bids` | turns a bid that requires `tee=` into a launch document, and checks an offer's trial report |
//! | buyer | `tenant` | verifies the machine, pins its host key, delivers its secrets, replaces holders |
//! | buyer | `recovery` | gets back the launch document of a lease that the store has lost |
//! | provider | `host` | relays between guest, buyer and holders, and keeps the trial reports |
//! | any node | `holding` | releases its share to machines that it has verified itself |
//! | any node | `sealed` | works out an application's confidential workers from its document |
//! | application's host | `worker_host` | records their boots, and brings them keys and artifacts |
//! | its validators | `worker_reports` | verify them at each probe |
//!
//! Buyer and provider both `unlock` a disk, so neither depends on the other for a reboot.

mod bids;
mod endorser;
mod error;
mod holder_watch;
mod holding;
mod host;
mod peer_ids;
mod recovery;
mod sealed;
mod set_up;
mod snapshots;
mod tenant;
mod unlock;
mod wire;
mod worker_host;
mod worker_reports;

use std::{io, sync::Arc};

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::backend::Backend;
use sublet_attestation::{Images, Launch, Trust, peer};
use sublet_base::home::Home;
use sublet_core::Core;
use sublet_market::{Manifest, manifest::MachineFile};
use sublet_p2p::TunnelStream;

use self::{endorser::Endorser, holding::Holding};
pub use self::{
    error::{ConfidentialError, FetchError, SealError},
    host::Host,
    sealed::{SealScope, SealedWorker, Sealing, key_holders_of, workload_of},
    tenant::{Attestation, Tenant},
};
pub(crate) use self::{
    worker_host::{Assigned, WorkerHost},
    worker_reports::WorkerReports,
};

/// What the service needs of the node's host.
#[async_trait]
pub trait Outside: Send + Sync {
    /// Measures this host's own copy of an image. The error ends with its remedy.
    async fn measure(&self, image: &str) -> io::Result<Images>;

    /// Fetches a path from the processor vendor's key distribution service.
    async fn fetch(&self, path: &str) -> io::Result<Vec<u8>>;

    /// Downloads a worker's artifact from a URL that an untrusted party has chosen.
    async fn download(&self, url: &str, max_bytes: u64) -> io::Result<tokio::fs::File>;
}

/// `[confidential]`
#[derive(Clone)]
pub struct ConfidentialSettings {
    /// What this node demands of every report.
    pub trust: Trust,
    /// Whether it holds shares for other buyers.
    pub hold_keys: bool,
    /// Images and certificates.
    pub outside: Arc<dyn Outside>,
}

/// All of a node's roles.
pub struct Confidential {
    /// The buyer's.
    pub tenant: Arc<Tenant>,
    /// The provider's, on a node that sells.
    pub host: Option<Arc<Host>>,
    pub(super) workers: Arc<WorkerHost>,
    pub(super) reports: Arc<WorkerReports>,
    holding: Arc<Holding>,
}

impl Confidential {
    /// With a `backend`, the node also hosts confidential machines.
    pub fn new(
        core: &Arc<Core>,
        home: &Home,
        settings: ConfidentialSettings,
        backend: Option<Arc<dyn Backend>>,
    ) -> Self {
        let holding = Arc::new(Holding::new(Arc::clone(core), home.clone(), &settings));
        let endorser = Arc::new(Endorser::new(Arc::clone(&settings.outside)));
        let reports = Arc::new(WorkerReports::new(Arc::clone(&endorser), settings.trust.emulated));
        let workers = Arc::new(WorkerHost {
            core: Arc::clone(core),
            holding: Arc::clone(&holding),
            endorser: Arc::clone(&endorser),
            outside: Arc::clone(&settings.outside),
            boots: Default::default(),
        });
        let host =
            backend.map(|backend| Host::new(core, backend, Arc::clone(&holding), endorser, settings.clone()));
        let tenant = Tenant {
            core: Arc::clone(core),
            home: home.clone(),
            holding: Arc::clone(&holding),
            watch: Default::default(),
            settings,
        };
        Self { tenant: Arc::new(tenant), host: host.map(Arc::new), workers, reports, holding }
    }

    /// Answers the one request that the peer `node` sends on a stream.
    pub async fn serve(&self, node: B256, mut stream: TunnelStream) {
        let Some(request) = wire::accept(&mut stream).await else { return };
        let answer = match (request, &self.host) {
            (
                request @ (peer::Request::Challenge
                | peer::Request::Release(_)
                | peer::Request::WorkerRelease(..)),
                _,
            ) => self.holding.answer(node, &request).await,
            (request, Some(host)) => host.answer(node, request).await,
            (_, None) => Err(ConfidentialError::SellsNone),
        };
        let answer = answer.unwrap_or_else(|error| peer::Answer::Refused(error.to_string()));
        sublet_core::moves::answer_with(&mut stream, &answer).await;
    }
}

/// The launch document of a confidential machine.
#[must_use]
pub fn launch_of(manifest: &Manifest) -> Option<Launch> {
    Launch::read(&manifest.files.get(Launch::PATH)?.content).ok()
}

/// Makes a machine a confidential one.
pub(crate) fn set_launch(manifest: &mut Manifest, launch: &Launch) {
    let file = MachineFile { content: launch.to_bytes().into(), mode: 0o644 };
    manifest.files.insert(Launch::PATH.to_owned(), file);
}
