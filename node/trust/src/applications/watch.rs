//! A validator's part in applications: it tries the workers in whose committees it sits, and signs what it found.
//!
//! ```text
//!  chain ──▶ applications, epochs, seats ──▶ committee of (worker, slot) ──▶ the group's tests, through the host's node ──▶ sign ──▶ gossip
//! ```
//!
//! A worker is polled once its host has said in this epoch that it is up, and without that from the middle of the epoch on.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use alloy_primitives::{Address, B256, U256, keccak256};
use parking_lot::Mutex;
use sublet_attestation::agent;
use sublet_buyer::Buyer;
use sublet_chain::{Application, ChainError, Version, WorkerPlace};
use sublet_contracts::{Application as Contract, IApplication::HostView};
use sublet_core::{Core, EngineError, random};
use sublet_infra::specification::Probe;
use sublet_market::{TunnelTarget, sla::Attestation};
use sublet_runtime::{JobEnd, Jobs, Reconciler, Runner};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::{
    inside::{self, SLOT_SECONDS, slot_at},
    known::terms,
    probe::passes,
    visits::Applications,
};
use crate::{
    applications::error::ApplicationError,
    confidential::{SealScope, SealedWorker, WorkerReports},
    uptime::{UptimeService, committee_of, epoch_of},
};

/// How often this node checks which workers are due.
const PASS: Duration = Duration::from_secs(2);
/// Passes between two polls of the chain.
const CHAIN_PASSES: u32 = 3;
/// Applications that are read in one poll of the chain. All take turns, so that new ones push no old one out.
const READ_AT_ONCE: usize = 64;
/// For so long what was read of an epoch is trusted beyond that epoch's time.
const FRESH: Duration = Duration::from_secs(30);
/// For all tests of a worker.
const POLL_LIMIT: Duration = Duration::from_secs(60);
/// Some work is asked for by the whole committee within so many seconds: its time counts from the first who asks.
const WORK_SPREAD: u32 = 3;

/// The engine.
pub struct WorkerWatch {
    core: Arc<Core>,
    uptime: Arc<UptimeService>,
    reports: Arc<WorkerReports>,
    buyer: Arc<Buyer>,
    jobs: Arc<Jobs>,
    /// The last slot in which each worker was polled.
    polled: Mutex<HashMap<B256, u64>>,
}

/// An application in an epoch.
struct Watched {
    application: Application,
    epoch: u32,
    started_at: u64,
    epoch_seconds: u32,
    workers: Vec<Worker>,
    hosts: HashMap<Address, HostView>,
    /// Hosts whose reports were compared.
    compared: HashSet<Address>,
    read_at: Instant,
}

/// One of its workers.
#[derive(Clone)]
struct Worker {
    id: B256,
    place: WorkerPlace,
    tests: Arc<[Probe]>,
    /// What a confidential worker's report must show, and its machine's id.
    sealed: Option<(Arc<SealedWorker>, B256)>,
}

/// When and where a worker is tried.
struct Poll {
    application: Application,
    epoch: u32,
    /// Its host's node.
    node: B256,
    slot: u64,
    /// Seconds of the slot.
    length: u32,
}

impl Worker {
    fn has_work(&self) -> bool {
        self.tests.iter().any(|test| matches!(test, Probe::Work(_)))
    }
}

impl Watched {
    /// Whether a later epoch may have begun that this node has not read yet.
    fn is_stale(&self, now: u64) -> bool {
        now >= self.started_at.saturating_add(self.epoch_seconds.into()) && self.read_at.elapsed() > FRESH
    }

    /// Whether its host has had the time to start it.
    fn is_due(&self, worker: &Worker, now: u64) -> bool {
        let has_reported =
            self.hosts.get(&worker.place.host).is_some_and(|host| host.reportedIn == self.epoch);
        has_reported || now >= self.started_at.saturating_add(u64::from(self.epoch_seconds / 2))
    }
}

/// Follows the applications, and starts the probes that are due.
struct Passes<'a> {
    watch: &'a Arc<WorkerWatch>,
    /// Slots up to this one may have been signed by an earlier run.
    began: u64,
    all: BTreeMap<Address, Watched>,
    /// The place of the application that is read next.
    next: usize,
    /// Passes since the chain was last read.
    number: u32,
}

impl Reconciler for Passes<'_> {
    type Error = ChainError;

    async fn pass(&mut self) -> Result<(), ChainError> {
        let listed =
            if self.number == 0 { Some(self.watch.core.chain.infra().applications().await) } else { None };
        self.number = (self.number + 1) % CHAIN_PASSES;
        if let Some(Ok(listed)) = &listed {
            for address in in_turn(listed, &mut self.next) {
                // Whoever made it may have made it wrong: that keeps nobody from checking the others.
                match self.watch.read_application(address, self.all.remove(&address)).await {
                    Ok(watched) => self.all.extend(watched.map(|watched| (address, watched))),
                    Err(error) => {
                        tracing::debug!(application = %address, %error, "cannot watch an application")
                    }
                }
            }
        }
        for watched in self.all.values() {
            if let Err(error) = self.watch.pass(watched, self.began).await {
                tracing::debug!(%error, "cannot tell whose turn it is to look at workers");
            }
        }
        listed.transpose().map(drop)
    }
}

impl WorkerWatch {
    /// An engine; nothing happens before [`WorkerWatch::run`].
    #[must_use]
    pub fn new(service: &Applications, buyer: Arc<Buyer>, stop: CancellationToken) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(&service.uptime.core),
            uptime: Arc::clone(&service.uptime),
            reports: Arc::clone(&service.reports),
            buyer,
            jobs: Jobs::new(stop),
            polled: Mutex::default(),
        })
    }

    /// Polls workers until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        if !self.core.chain.deployment().companions.contains_key("treasury") {
            // This network has no such applications.
            return stop.cancelled().await;
        }
        let Some(began) = self.uptime.attestations.attests_after() else { return stop.cancelled().await };
        let passes = Passes { watch: &self, began, all: BTreeMap::new(), next: 0, number: 0 };
        Runner::every(PASS, &stop).run("the workers that this validator checks", passes).await;
    }

    async fn read_application(
        &self,
        address: Address,
        known: Option<Watched>,
    ) -> Result<Option<Watched>, EngineError> {
        let application = match &known {
            Some(known) => known.application.clone(),
            None => self.core.chain.infra().application(address).await?,
        };
        let epoch = application.ask(Contract::epochCall {}).await?;
        if epoch.number == 0 {
            return Ok(None);
        }
        let mut watched = match known.filter(|known| known.epoch == epoch.number) {
            Some(known) => known,
            None => {
                let settings = application.ask(Contract::settingsCall {}).await?;
                Watched {
                    workers: workers(&application, SealScope(self.core.chain.domain(), address), &epoch)
                        .await?,
                    application,
                    epoch: epoch.number,
                    started_at: epoch.startedAt,
                    epoch_seconds: settings.epochSeconds,
                    hosts: HashMap::new(),
                    compared: HashSet::new(),
                    read_at: Instant::now(),
                }
            }
        };
        let hosts = watched.application.ask(Contract::hostsCall {}).await?;
        watched.hosts = hosts.into_iter().map(|host| (host.host, host)).collect();
        watched.read_at = Instant::now();
        if watched.application.version == Version::First {
            self.compare(&mut watched).await?;
        }
        Ok(Some(watched))
    }

    /// Puts out who has reported one machine as two workers.
    async fn compare(&self, watched: &mut Watched) -> Result<(), EngineError> {
        let reported =
            |host: &&HostView| host.reportedIn == watched.epoch && !watched.compared.contains(&host.host);
        let hosts: Vec<Address> = watched.hosts.values().filter(reported).map(|host| host.host).collect();
        for host in hosts {
            let mut seen: HashMap<B256, u16> = HashMap::new();
            for Worker { place, .. } in watched.workers.iter().filter(|worker| worker.place.host == host) {
                let seat = place.seat;
                let said = watched.application.ask(Contract::workerCall { account: host, seat }).await?;
                if said.epoch == watched.epoch
                    && let Some(other) = seen.insert(said.addressHash, seat)
                {
                    let done = watched.application.contradict(host, other, seat).await;
                    tracing::warn!(%host, seat, other, is_shown = done.is_ok(), "a host has reported one machine as two workers");
                    break;
                }
            }
            watched.compared.insert(host);
        }
        Ok(())
    }

    async fn pass(self: &Arc<Self>, watched: &Watched, began: u64) -> Result<(), EngineError> {
        let now = self.core.now();
        let (slot, length) = slot_at(watched.epoch_seconds, now);
        if slot <= began || slot < watched.started_at || watched.is_stale(now) {
            return Ok(());
        }
        let terms = terms(watched.application.version);
        let committees = self.uptime.registry.committees(terms.version, epoch_of(slot)).await?;
        self.polled.lock().retain(|_, last| last.saturating_add(SLOT_SECONDS.1.into()) >= slot);
        for worker in watched.workers.iter().filter(|worker| watched.is_due(worker, now)) {
            let is_ours = worker.place.host == self.core.chain.address();
            if is_ours || now < slot.saturating_add(self.moment(worker, slot, length)) {
                continue;
            }
            let is_drawn = committee_of(&committees, worker.id, slot, &terms)
                .any(|(_, drawn)| drawn == self.core.account.key());
            // Nobody says two things of one slot.
            if !is_drawn || self.polled.lock().get(&worker.id).is_some_and(|last| *last >= slot) {
                continue;
            }
            let node = watched.hosts.get(&worker.place.host).map(|host| host.node).unwrap_or_default();
            let watch = Arc::clone(self);
            let id = worker.id;
            let worker = worker.clone();
            let poll =
                Poll { application: watched.application.clone(), epoch: watched.epoch, node, slot, length };
            if self.jobs.try_start(id, async move { watch.poll(&poll, &worker).await }) {
                self.polled.lock().insert(id, slot);
            }
        }
        Ok(())
    }

    /// When this node polls, in seconds of the slot: each validator at a moment of its own.
    fn moment(&self, worker: &Worker, slot: u64, length: u32) -> u64 {
        let hash = keccak256([worker.id.as_slice(), self.core.node.as_slice(), &slot.to_be_bytes()].concat());
        let spread = if worker.has_work() { WORK_SPREAD } else { (length / 4).max(1) };
        (U256::from_be_bytes(hash.0) % U256::from(spread)).saturating_to()
    }

    async fn poll(&self, poll: &Poll, worker: &Worker) -> JobEnd {
        let begun = Instant::now();
        let Poll { node, slot, .. } = *poll;
        let failed = match self.judge(node, worker, slot).await {
            Ok(failed) => failed,
            Err(error) => {
                tracing::warn!(worker = %worker.id, slot, %error, "this node cannot judge a worker: it says nothing");
                return JobEnd::Done;
            }
        };
        // Who reaches nobody says nothing.
        let is_alone = !self.core.p2p.status().await.is_ok_and(|status| !status.peers.is_empty());
        let up = failed.is_none();
        if !up && (is_alone || self.came_too_late(poll, worker, begun.elapsed()).await) {
            return JobEnd::Done;
        }
        let latency_ms = if up { u32::try_from(begun.elapsed().as_millis()).unwrap_or(u32::MAX) } else { 0 };
        let WorkerPlace { host, seat, .. } = worker.place;
        tracing::info!(%host, seat, slot, up, latency_ms, why = failed, "looked at a worker");
        let said =
            self.uptime.attestations.attest(Attestation { lease: worker.id, slot, up, latency_ms }).await;
        if let Err(error) = said {
            tracing::warn!(%host, seat, slot, %error, "cannot say what was found");
        }
        JobEnd::Done
    }

    /// Whether a host may rightly have refused: it removes workers in the next epoch, and does no work for a slot that is over.
    async fn came_too_late(&self, poll: &Poll, worker: &Worker, took: Duration) -> bool {
        let is_slot_over = self.core.now() >= poll.slot.saturating_add(poll.length.into());
        if worker.has_work() && is_slot_over && took.as_secs() < u64::from(poll.length / 2) {
            return true;
        }
        !poll.application.ask(Contract::epochCall {}).await.is_ok_and(|epoch| epoch.number == poll.epoch)
    }

    /// What is wrong with a worker, if anything is.
    ///
    /// # Errors
    /// This node cannot tell, which is no fault of the worker's.
    async fn judge(&self, node: B256, worker: &Worker, slot: u64) -> Result<Option<String>, EngineError> {
        let has_work = worker.has_work();
        let secret = if has_work { inside::secret(&self.core, worker.id, slot).await? } else { B256::ZERO };
        let tried = timeout(POLL_LIMIT, self.try_all(node, worker, slot, secret)).await;
        let failed = tried.unwrap_or_else(|_| Ok(Some("no answer in time".to_owned())))?;
        if failed.is_some() && has_work && inside::secret(&self.core, worker.id, slot).await? != secret {
            return Err(ApplicationError::BlockReplaced.into());
        }
        Ok(failed)
    }

    async fn try_all(
        &self,
        node: B256,
        worker: &Worker,
        slot: u64,
        secret: B256,
    ) -> Result<Option<String>, EngineError> {
        if let Some((sealed, machine)) = &worker.sealed {
            let target = TunnelTarget::Port(agent::PORT);
            let stream = match self.buyer.tunnels.open_worker(node, worker.id, target).await {
                Ok(stream) => stream,
                Err(error) => return Ok(Some(format!("its report: {error}"))),
            };
            let nonce = random::<32>()?.into();
            if let Err(error) = self.reports.check(stream, (sealed, *machine), nonce, self.core.now()).await {
                return Ok(Some(format!("its report: {error}")));
            }
        }
        for (number, test) in worker.tests.iter().enumerate() {
            let target = test.port().map_or(TunnelTarget::Trial, TunnelTarget::Port);
            let mut stream = match self.buyer.tunnels.open_worker(node, worker.id, target).await {
                Ok(stream) => stream,
                Err(error) => return Ok(Some(format!("{test}: {error}"))),
            };
            let failed = match target {
                TunnelTarget::Port(_) => {
                    let passes = passes(test, &mut stream).await;
                    (!passes).then(|| format!("{test} does not answer as it should"))
                }
                _ => inside::ask(&mut stream, (number, test), slot, secret).await?,
            };
            if failed.is_some() {
                return Ok(failed);
            }
        }
        Ok(None)
    }
}

/// Up to [`READ_AT_ONCE`] applications from the place `next` on, which moves behind them and wraps around.
fn in_turn(applications: &[Address], next: &mut usize) -> Vec<Address> {
    let count = applications.len().min(READ_AT_ONCE);
    let turn = applications.iter().cycle().skip(*next).take(count).copied().collect();
    *next = next.saturating_add(count).checked_rem(applications.len()).unwrap_or_default();
    turn
}

/// The workers of an epoch, with what is tried of each. Those that no host can run are left out: they earn nothing, and cost no
/// stake.
async fn workers(
    application: &Application,
    scope: SealScope,
    epoch: &sublet_contracts::IApplication::Epoch,
) -> Result<Vec<Worker>, EngineError> {
    let Some(specification) = application.specification(epoch.version).await? else { return Ok(Vec::new()) };
    let tests: Vec<Arc<[Probe]>> = specification.groups.iter().map(|group| group.probes().into()).collect();
    let sealings = scope.read(&specification);
    let dealt = application.allotment(epoch).await?;
    let worker = |one: &sublet_infra::allot::Worker| {
        let place = WorkerPlace { host: one.host, seat: one.seat, round: epoch.round };
        let group = usize::from(one.group);
        let tests = Arc::clone(tests.get(group)?);
        let name = specification.groups.get(group)?.host_name(one.instance, one.worker);
        let sealed =
            sealings.get(group)?.as_ref().ok()?.as_ref().map(|it| (Arc::clone(it), it.machine_id(&name)));
        Some(Worker { id: application.worker_id(&place), place, tests, sealed })
    };
    Ok(dealt.iter().filter_map(worker).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_number_of_new_applications_pushes_an_old_one_out() {
        let (all, mut next): (Vec<Address>, _) = ((0..150).map(Address::repeat_byte).collect(), 0);
        let read: HashSet<Address> = (0..3).flat_map(|_| in_turn(&all, &mut next)).collect();
        assert_eq!(read.len(), all.len());
        assert!(in_turn(&[], &mut next).is_empty());
        assert_eq!(in_turn(&all[..2], &mut next), all[..2]);
    }
}
