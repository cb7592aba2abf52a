//! What a node knows of an application's workers between its passes: which of them run here, so that validators can try them,
//! and what validators have said of all.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_adapter::Connection;
use sublet_attestation::agent;
use sublet_chain::{Version, WorkerPlace};
use sublet_core::{Core, streams::tell};
use sublet_infra::specification::Probe;
use sublet_market::{
    TunnelRefusal, TunnelRequest, TunnelTarget,
    sla::{Attestation, SlaTerms},
};
use sublet_p2p::Said;
use sublet_store::Attested;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{OwnedSemaphorePermit, Semaphore},
};

use super::{
    inside::{Inside, Own, slot_at},
    probe,
};
use crate::{confidential::WorkerReports, uptime::Judged};

/// Peers that may be connected to workers at a time without showing that they are drawn.
const MAX_CLIENTS: usize = 64;
/// Places that each drawn validator has for a worker: its last test may not be closed yet when its next begins.
const RESERVED: usize = 4;
/// Slots of workers of which attestations are remembered.
const MAX_SLOTS: usize = 16_384;

/// How committees for workers are drawn, and how many of one must agree: the treasuries have the same numbers.
pub(super) fn terms(version: Version) -> Judged {
    let (quorum, committee) = match version {
        Version::First => (16, 24),
        Version::Second => (48, 71),
    };
    let terms = SlaTerms {
        uptime_bps: 10_000,
        window: 0,
        slot: 0,
        quorum,
        committee,
        latency_ms: u32::MAX,
        pay_bps: 0,
        lot: 1,
    };
    Judged { version, terms }
}

/// All that is known.
pub struct Workers {
    known: Mutex<Known>,
    clients: Arc<Semaphore>,
}

#[derive(Default)]
struct Known {
    inside: Option<Arc<Inside>>,
    own: HashMap<B256, Own>,
    all: HashMap<B256, WorkerPlace>,
    /// Slots and workers of which something was heard that is of use.
    heard: BTreeSet<(u64, B256)>,
    /// Something was heard since it was last asked for.
    has_news: bool,
    /// The places of drawn validators, by worker.
    reserved: HashMap<(B256, Address), Arc<Semaphore>>,
}

impl Known {
    /// Of others' workers only what they lack.
    fn is_of_use(&self, attestation: &Attestation) -> bool {
        !attestation.up || self.own.contains_key(&attestation.lease)
    }
}

/// A validator that may come in.
pub(crate) struct Visit {
    inside: Arc<Inside>,
    own: Own,
    to: Target,
    _permit: OwnedSemaphorePermit,
}

enum Target {
    /// A port, with all that may be asked there.
    Port(u16, Vec<Vec<u8>>),
    /// What this node asks the worker, which has this id.
    Inside(B256),
    /// A confidential worker's report.
    Report,
}

impl Default for Workers {
    fn default() -> Self {
        Self { known: Mutex::default(), clients: Arc::new(Semaphore::new(MAX_CLIENTS)) }
    }
}

impl Workers {
    /// From now on these are the workers of the application, and those of them that run here.
    pub(super) fn set(&self, inside: &Arc<Inside>, own: HashMap<B256, Own>, all: HashMap<B256, WorkerPlace>) {
        let mut known = self.known.lock();
        known.heard.retain(|(_, worker)| all.contains_key(worker));
        known.inside = Some(Arc::clone(inside));
        known.own = own;
        known.all = all;
    }

    /// How a worker's committees are drawn, with the length of its slots, if it runs here.
    pub(crate) fn committee_terms(&self, worker: B256) -> Option<Judged> {
        let known = self.known.lock();
        let own = known.own.get(&worker)?;
        let mut judged = terms(own.version);
        judged.terms.slot = slot_at(own.epoch_seconds, 0).1;
        Some(judged)
    }

    /// The way to what is tested of a worker, if it is one that runs here. `drawn` is a validator of its committee.
    pub(crate) fn visit(&self, request: &TunnelRequest, drawn: Option<Address>) -> Option<Visit> {
        let mut known = self.known.lock();
        let own = known.own.get(&request.lease)?.clone();
        let (to, is_tested) = match request.target {
            TunnelTarget::Port(agent::PORT) if own.is_confidential => (Target::Report, true),
            TunnelTarget::Port(port) => {
                let here = own.tests.iter().filter(|test| test.port() == Some(port));
                let questions: Vec<_> = here.map(Probe::question).collect();
                let is_tested = !questions.is_empty();
                (Target::Port(port, questions), is_tested)
            }
            TunnelTarget::Trial => {
                (Target::Inside(request.lease), own.tests.iter().any(|test| test.port().is_none()))
            }
            _ => return None,
        };
        let inside = Arc::clone(known.inside.as_ref().filter(|_| is_tested)?);
        known.reserved.retain(|_, places| places.available_permits() < RESERVED);
        let places = match drawn {
            None => &self.clients,
            Some(validator) => &*known
                .reserved
                .entry((request.lease, validator))
                .or_insert_with(|| Arc::new(Semaphore::new(RESERVED))),
        };
        let _permit = Arc::clone(places).try_acquire_owned().ok()?;
        Some(Visit { inside, own, to, _permit })
    }

    /// Notes that a validator has said something new.
    pub fn hear(&self, attestation: &Attestation) {
        let mut known = self.known.lock();
        if !known.all.contains_key(&attestation.lease) || !known.is_of_use(attestation) {
            return;
        }
        known.heard.insert((attestation.slot, attestation.lease));
        known.has_news = true;
        while known.heard.len() > MAX_SLOTS {
            known.heard.pop_first();
        }
    }

    /// What validators have `said` of each worker, if there is something new.
    pub(super) fn news(&self, said: &Said) -> Vec<(WorkerPlace, Attested)> {
        let mut known = self.known.lock();
        if !std::mem::take(&mut known.has_news) {
            return Vec::new();
        }
        let said_of = |&(slot, lease): &(u64, B256)| {
            let place = *known.all.get(&lease)?;
            let mut votes = said.of_slot(lease, slot);
            votes.retain(|(_, vote)| known.is_of_use(&vote.attestation));
            Some((place, Attested { lease, slot, votes }))
        };
        known.heard.iter().filter_map(said_of).collect()
    }
}

impl Visit {
    /// Says whether the worker's port is open, and carries the client there; or asks the worker on its behalf.
    pub(crate) async fn answer(
        self,
        core: &Core,
        reports: &WorkerReports,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
    ) {
        match self.to {
            Target::Port(port, questions) => {
                let connected = self.inside.adapter.connect(self.own.machine, port).await;
                let connected: Result<Connection, _> = connected.map_err(|_| TunnelRefusal::NoAnswer);
                if let Some(machine) = tell(&mut stream, connected).await {
                    probe::visit(stream, machine, &questions).await;
                }
            }
            Target::Report => {
                if tell(&mut stream, Ok(())).await.is_some() {
                    reports.show(&*self.inside.adapter, self.own.machine, stream).await;
                }
            }
            Target::Inside(worker) => {
                if tell(&mut stream, Ok(())).await.is_some() {
                    self.inside.answer(core, &self.own, worker, stream).await;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use sublet_adapter::FakeAdapter;
    use sublet_base::home::Home;
    use sublet_market::{Resources, samples::key, sla::SignedAttestation};

    use super::*;
    use sublet_core::guest::Russh;

    fn inside() -> Arc<Inside> {
        let (adapter, home) = (Arc::new(FakeAdapter::new(Resources::default())), Home::new("/nowhere"));
        Arc::new(Inside::new(adapter, Arc::new(Russh::new(home.clone())), home))
    }

    #[test]
    fn untrusted_peers_reach_tested_ports_of_workers_and_nothing_else() {
        let (worker, machine) = (B256::repeat_byte(1), B256::repeat_byte(2));
        let place = WorkerPlace { host: Address::ZERO, seat: 0, round: 1 };
        let inside = inside();
        let workers = Workers::default();
        let own = |tests: &[&str]| Own {
            machine,
            tests: tests.iter().map(|test| test.parse().unwrap()).collect(),
            epoch_seconds: 3_600,
            version: Version::Second,
            is_confidential: false,
        };
        let reaches = |lease, target| workers.visit(&TunnelRequest { lease, target }, None).is_some();
        workers.set(&inside, [(worker, own(&["command true"]))].into(), [(worker, place)].into());
        assert!(reaches(worker, TunnelTarget::Trial) && !reaches(worker, TunnelTarget::Port(22)));
        workers.set(&inside, [(worker, own(&["http 80 /"]))].into(), [(worker, place)].into());
        assert!(reaches(worker, TunnelTarget::Port(80)) && !reaches(worker, TunnelTarget::Trial));
        assert!(!reaches(worker, TunnelTarget::Port(22)), "not tested");
        assert!(!reaches(worker, TunnelTarget::Console));
        assert!(!reaches(machine, TunnelTarget::Port(80)), "machines have other names");
        let visits: Vec<_> = (0..MAX_CLIENTS)
            .map_while(|_| {
                workers.visit(&TunnelRequest { lease: worker, target: TunnelTarget::Port(80) }, None)
            })
            .collect();
        assert!(visits.len() == MAX_CLIENTS && !reaches(worker, TunnelTarget::Port(80)), "no more at a time");
        let as_drawn = |n| {
            let request = TunnelRequest { lease: worker, target: TunnelTarget::Port(80) };
            workers.visit(&request, Some(Address::repeat_byte(n)))
        };
        let of_one: Vec<_> = (0..100).map_while(|_| as_drawn(1)).collect();
        assert!(of_one.len() == RESERVED && as_drawn(2).is_some(), "nobody takes a drawn validator's place");
    }

    #[test]
    fn a_validator_has_one_report_on_a_slot_and_a_second_one_against_itself() {
        let (worker, other) = (B256::repeat_byte(1), B256::repeat_byte(3));
        let place = WorkerPlace { host: Address::ZERO, seat: 0, round: 1 };
        let inside = inside();
        let (workers, said) = (Workers::default(), Said::default());
        workers.set(&inside, HashMap::new(), [(worker, place)].into());
        let say = |lease, up, latency_ms| {
            let attestation = Attestation { lease, slot: 20, up, latency_ms };
            let signature = key(1).sign_digest(B256::ZERO);
            if said.add(key(1).address(), SignedAttestation { attestation, signature }) {
                workers.hear(&attestation);
            }
        };
        say(other, false, 0);
        say(worker, true, 5);
        assert!(workers.news(&said).is_empty(), "another application's, and what its host shows itself");
        say(worker, false, 0);
        say(worker, false, 0);
        let news = workers.news(&said);
        assert_eq!((news.len(), news[0].0, news[0].1.votes.len()), (1, place, 1));
        assert!(workers.news(&said).is_empty(), "nothing new");
    }
}
