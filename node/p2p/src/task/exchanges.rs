//! Routes the events of the request protocols: peers' requests to the responder, and their answers to who asked.

use alloy_primitives::B256;
use libp2p::{
    PeerId,
    request_response::{Event, Message, OutboundRequestId, ResponseChannel},
};
use sublet_market::{TradeRequest, TradeResponse, sla::SignedAttestation};

use super::Task;
use crate::{frame::Malformed, question::Sent, requests::Requests};

/// An event of a protocol with requests `Q` and answers `A`.
type Exchange<Q, A> = Event<Result<Q, Malformed>, A>;

impl Task {
    pub(super) fn on_trade(&mut self, event: Exchange<TradeRequest, TradeResponse>) {
        if let Event::Message { peer, message: Message::Response { response, .. }, .. } = &event {
            self.peers.note_partner(peer, response);
        }
        let Some((peer, request, channel)) = self.route(event, Sent::Trade, Requests::answered) else {
            return;
        };
        match request {
            Ok(request) => self.responder.trade(&mut self.swarm, peer, request, channel),
            Err(other) if other.other_version => {
                tracing::debug!(%peer, %other, "a trade request of another release");
                self.responder.refuse(&mut self.swarm, channel, &other.to_string());
            }
            Err(fault) => self.on_malformed(peer, &fault, "trade requests that no honest peer sends"),
        }
    }

    pub(super) fn on_credentials(&mut self, event: Exchange<B256, Vec<u8>>) {
        let Some((peer, request, channel)) = self.route(event, Sent::Credential, Requests::shown) else {
            return;
        };
        match request {
            Ok(hash) => self.responder.credential(&mut self.swarm, peer, hash, channel),
            Err(fault) => {
                self.on_malformed(peer, &fault, "requests for credentials that no honest peer sends")
            }
        }
    }

    pub(super) fn on_attestations(&mut self, event: Exchange<(B256, u64), Vec<SignedAttestation>>) {
        let Some((peer, request, channel)) = self.route(event, Sent::Attestations, Requests::attested) else {
            return;
        };
        match request {
            Ok(wanted) => self.responder.attestations(&mut self.swarm, peer, wanted, channel),
            Err(fault) => {
                self.on_malformed(peer, &fault, "requests for attestations that no honest peer sends")
            }
        }
    }

    /// Returns a peer's request, and handles every other event, which is about a request of ours or a sent answer.
    fn route<Q, A>(
        &mut self,
        event: Event<Q, A>,
        sent: fn(OutboundRequestId) -> Sent,
        answered: fn(&mut Requests, OutboundRequestId, A),
    ) -> Option<(PeerId, Q, ResponseChannel<A>)> {
        match event {
            Event::Message { peer, message: Message::Request { request, channel, .. }, .. } => {
                return Some((peer, request, channel));
            }
            Event::Message { message: Message::Response { request_id, response }, .. } => {
                answered(&mut self.requests, request_id, response);
            }
            Event::OutboundFailure { peer, connection_id, request_id, error } => {
                let is_connected =
                    self.peers.get(&peer).is_some_and(|open| open.are_more_than(connection_id));
                self.requests.failed(&mut self.swarm, sent(request_id), error, is_connected);
            }
            Event::InboundFailure { peer, error, .. } => {
                tracing::debug!(%peer, %error, "an answer was not delivered")
            }
            Event::ResponseSent { .. } => {}
        }
        None
    }

    /// A request of any protocol that breaks its encoding is held against who sent it.
    fn on_malformed(&mut self, peer: PeerId, malformed: &Malformed, what: &str) {
        tracing::debug!(%peer, %malformed, what, "an invalid request");
        let blame = self.gossip.fault(peer, what);
        self.blame_for(blame, |banned| &mut banned.trade);
    }
}
