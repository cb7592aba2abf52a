//! This node's requests in flight: sent over an open connection or by dialling what is known of the peer; if
//! that fails, the peer is looked up in the routing table once and dialled again. Each has a deadline.
//!
//! A peer enters the routing table when it has said what it speaks, a moment after it is connected. Until the first has, a lookup
//! would ask nobody, so it waits.

use std::time::{Duration, Instant};

use libp2p::{
    Multiaddr, PeerId, Swarm,
    kad::{self, QueryId},
    request_response::{OutboundFailure, OutboundRequestId},
};
use sublet_market::{TradeResponse, sla::SignedAttestation};

use super::{
    MAX_ADDRESSES, RequestError,
    behaviour::Behaviour,
    commands::Request,
    frame::is_other_version,
    peer_records,
    question::{Question, Sent},
};

/// Requests under way at a time; the engines ask a few providers for each bid.
const MAX_REQUESTS: usize = 256;

/// How often a request is sent again whose connection was closed: a peer has three others at most.
const MAX_REPEATS: u8 = 3;

/// How long a peer may take from our start, or from its connection, to the routing table.
const INTRODUCTION: Duration = Duration::from_secs(3);

#[derive(Debug)]
struct Pending {
    request: Request,
    deadline: Instant,
    stage: Stage,
    looked_up: bool,
    /// Addresses have come that were not dialled yet.
    told: bool,
    /// How often it was sent again after it was lost with its connection.
    repeats: u8,
}

#[derive(Debug, PartialEq)]
enum Stage {
    Sent(Sent),
    /// To be looked up as soon as there is somebody to ask.
    Waiting,
    LookingUp(QueryId),
}

/// All requests under way. Few enough to search in a row.
#[derive(Debug)]
pub(super) struct Requests {
    limit: Duration,
    pending: Vec<Pending>,
    /// Until then an empty routing table may be about to fill.
    introduced_by: Instant,
    /// Requests so far, and those that got no proper answer.
    pub(super) sent: u64,
    pub(super) failed: u64,
}

impl Requests {
    pub(super) fn new(limit: Duration) -> Self {
        Self { limit, pending: Vec::new(), introduced_by: Instant::now() + INTRODUCTION, sent: 0, failed: 0 }
    }

    /// Sends a request.
    pub(super) fn start(&mut self, swarm: &mut Swarm<Behaviour>, request: Request, now: Instant) {
        self.sent += 1;
        if self.pending.len() >= MAX_REQUESTS {
            self.failed += 1;
            request.question.fail(RequestError::Busy(MAX_REQUESTS));
            return;
        }
        let stage = send(swarm, &request, request.addresses.clone());
        self.pending.push(Pending {
            request,
            deadline: now + self.limit,
            stage,
            looked_up: false,
            told: false,
            repeats: 0,
        });
    }

    /// The peer answered.
    pub(super) fn answered(&mut self, id: OutboundRequestId, response: TradeResponse) {
        if let Some(Question::Trade { reply, .. }) = self.take(Sent::Trade(id)) {
            let _ = reply.send(Ok(response));
        }
    }

    /// The peer gave a credential, or nothing.
    pub(super) fn shown(&mut self, id: OutboundRequestId, bytes: Vec<u8>) {
        if let Some(Question::Credential { reply, .. }) = self.take(Sent::Credential(id)) {
            let _ = reply.send(Ok(bytes));
        }
    }

    /// The peer gave what it knows of a machine.
    pub(super) fn attested(&mut self, id: OutboundRequestId, all: Vec<SignedAttestation>) {
        if let Some(Question::Attestations { reply, .. }) = self.take(Sent::Attestations(id)) {
            let _ = reply.send(Ok(all));
        }
    }

    /// A request failed on its way. One that never left is tried again after a lookup, and one that was lost with its
    /// connection over another one, if the peer `is_connected` still: either side may close what it finds superfluous, and
    /// the library chooses a connection without asking which will stay.
    pub(super) fn failed(
        &mut self,
        swarm: &mut Swarm<Behaviour>,
        id: Sent,
        failure: OutboundFailure,
        is_connected: bool,
    ) {
        let Some(index) = self.find(&Stage::Sent(id)) else { return };
        let pending = &mut self.pending[index];
        if matches!(failure, OutboundFailure::DialFailure) && !pending.looked_up {
            pending.looked_up = true;
            pending.stage = Stage::Waiting;
            return self.look_up(swarm, Instant::now());
        }
        if matches!(failure, OutboundFailure::DialFailure) && std::mem::take(&mut pending.told) {
            pending.stage = send(swarm, &pending.request, pending.request.addresses.clone());
            return;
        }
        let is_lost = matches!(failure, OutboundFailure::ConnectionClosed | OutboundFailure::Io(_));
        let may_repeat = pending.repeats < MAX_REPEATS && pending.request.question.is_repeatable();
        if is_lost && is_connected && may_repeat {
            pending.repeats += 1;
            pending.stage = send(swarm, &pending.request, Vec::new());
            return;
        }
        let pending = self.pending.swap_remove(index);
        let error = explain(&pending.request, failure, self.limit);
        self.fail(pending, error);
    }

    /// Begins the lookups that wait, unless the first peer to ask is still expected.
    pub(super) fn look_up(&mut self, swarm: &mut Swarm<Behaviour>, now: Instant) {
        let kad = &mut swarm.behaviour_mut().kad;
        if now < self.introduced_by && kad.kbuckets().next().is_none() {
            return;
        }
        for pending in self.pending.iter_mut().filter(|pending| pending.stage == Stage::Waiting) {
            // The answer to this one comes beside the other's.
            kad.get_record(peer_records::key(&pending.request.peer));
            pending.stage = Stage::LookingUp(kad.get_closest_peers(pending.request.peer));
        }
    }

    /// Continues the lookups with what the routing table reports.
    pub(super) fn on_kad(&mut self, swarm: &mut Swarm<Behaviour>, event: kad::Event) {
        use kad::{Event::OutboundQueryProgressed, QueryResult};
        match event {
            OutboundQueryProgressed {
                result: QueryResult::GetRecord(Ok(kad::GetRecordOk::FoundRecord(found))),
                ..
            } => {
                // A record that its peer has not signed is ignored.
                if let Some((peer, addresses)) = peer_records::addresses(&found.record) {
                    self.told(&peer, addresses);
                }
            }
            OutboundQueryProgressed { id, result: QueryResult::GetClosestPeers(result), step, .. }
                if step.last =>
            {
                let (Ok(kad::GetClosestPeersOk { peers, .. })
                | Err(kad::GetClosestPeersError::Timeout { peers, .. })) = result;
                self.looked_up(swarm, id, peers);
            }
            kad::Event::RoutingUpdated { .. } => self.look_up(swarm, Instant::now()),
            _ => {}
        }
    }

    /// A lookup has ended with the peers that are closest to the one that was sought.
    fn looked_up(&mut self, swarm: &mut Swarm<Behaviour>, query: QueryId, closest: Vec<kad::PeerInfo>) {
        let Some(index) = self.find(&Stage::LookingUp(query)) else { return };
        let pending = &mut self.pending[index];
        pending.told = false;
        let found = closest.into_iter().filter(|peer| peer.peer_id == pending.request.peer);
        let mut addresses: Vec<Multiaddr> = found.flat_map(|peer| peer.addrs).collect();
        addresses.extend(pending.request.addresses.iter().cloned());
        pending.stage = send(swarm, &pending.request, addresses);
    }

    /// A peer that may be looked for says that it is reached at these addresses.
    fn told(&mut self, peer: &PeerId, addresses: Vec<Multiaddr>) {
        for pending in self.pending.iter_mut().filter(|pending| pending.request.peer == *peer) {
            let known = &mut pending.request.addresses;
            let new: Vec<Multiaddr> = addresses.iter().filter(|at| !known.contains(at)).cloned().collect();
            pending.told |= !new.is_empty();
            known.extend(new);
            // The newest say most.
            known.drain(..known.len().saturating_sub(2 * MAX_ADDRESSES));
        }
    }

    /// A peer has connected: whoever looked for it need not look on.
    pub(super) fn connected(&mut self, swarm: &mut Swarm<Behaviour>, peer: PeerId) {
        self.introduced_by = Instant::now() + INTRODUCTION;
        for pending in self.pending.iter_mut().filter(|pending| pending.request.peer == peer) {
            if matches!(pending.stage, Stage::Waiting | Stage::LookingUp(_)) {
                pending.stage = send(swarm, &pending.request, Vec::new());
            }
        }
    }

    /// Ends what is past its deadline, and drops what nobody waits for any more.
    pub(super) fn expire(&mut self, now: Instant) {
        let expired = self
            .pending
            .extract_if(.., |pending| pending.deadline <= now || pending.request.question.is_abandoned());
        for pending in expired.collect::<Vec<_>>() {
            self.fail(pending, RequestError::TimedOut(self.limit));
        }
    }

    fn fail(&mut self, pending: Pending, error: RequestError) {
        self.failed += 1;
        tracing::debug!(peer = %pending.request.peer, %error, "a request failed");
        pending.request.question.fail(error);
    }

    fn find(&self, stage: &Stage) -> Option<usize> {
        self.pending.iter().position(|pending| pending.stage == *stage)
    }

    fn take(&mut self, sent: Sent) -> Option<Question> {
        let index = self.find(&Stage::Sent(sent))?;
        Some(self.pending.swap_remove(index).request.question)
    }
}

fn send(swarm: &mut Swarm<Behaviour>, request: &Request, addresses: Vec<Multiaddr>) -> Stage {
    Stage::Sent(request.question.send(swarm.behaviour_mut(), &request.peer, addresses))
}

fn explain(request: &Request, failure: OutboundFailure, limit: Duration) -> RequestError {
    match failure {
        OutboundFailure::DialFailure => RequestError::Unreachable(request.node),
        OutboundFailure::Timeout => RequestError::TimedOut(limit),
        OutboundFailure::ConnectionClosed => RequestError::ConnectionLost,
        OutboundFailure::UnsupportedProtocols => RequestError::Unsupported,
        OutboundFailure::Io(error) if is_other_version(&error) => {
            RequestError::OtherVersion(error.to_string())
        }
        OutboundFailure::Io(error) if error.kind() == std::io::ErrorKind::InvalidData => {
            RequestError::BadAnswer(error.to_string())
        }
        OutboundFailure::Io(_) => RequestError::NoAnswer,
    }
}
