//! What this node asks of a peer, each over its own protocol, and who waits for the answer.

use alloy_primitives::B256;
use libp2p::{Multiaddr, PeerId, request_response::OutboundRequestId};
use sublet_market::{
    GrantedAction, Power, SnapshotAction, TradeRequest, TradeResponse, sla::SignedAttestation,
};
use tokio::sync::oneshot;

use super::{RequestError, behaviour::Behaviour};

type Reply<R> = oneshot::Sender<Result<R, RequestError>>;

/// A question to a peer.
#[derive(Debug)]
pub(super) enum Question {
    Trade {
        request: Box<TradeRequest>,
        reply: Reply<TradeResponse>,
    },
    /// The credential with this hash.
    Credential {
        hash: B256,
        reply: Reply<Vec<u8>>,
    },
    /// What validators have said of a lease's machine from a slot on.
    Attestations {
        lease: B256,
        from: u64,
        reply: Reply<Vec<SignedAttestation>>,
    },
}

/// A question on its way: each protocol numbers its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sent {
    Trade(OutboundRequestId),
    Credential(OutboundRequestId),
    Attestations(OutboundRequestId),
}

impl Question {
    pub(super) fn send(&self, behaviour: &mut Behaviour, peer: &PeerId, addresses: Vec<Multiaddr>) -> Sent {
        match self {
            Self::Trade { request, .. } => {
                let request = Ok(TradeRequest::clone(request));
                Sent::Trade(behaviour.trade.send_request_with_addresses(peer, request, addresses))
            }
            Self::Credential { hash, .. } => {
                let asked = behaviour.credentials.send_request_with_addresses(peer, Ok(*hash), addresses);
                Sent::Credential(asked)
            }
            Self::Attestations { lease, from, .. } => {
                let wanted = Ok((*lease, *from));
                Sent::Attestations(
                    behaviour.attestations.send_request_with_addresses(peer, wanted, addresses),
                )
            }
        }
    }

    pub(super) fn fail(self, error: RequestError) {
        // Who has asked may be gone.
        match self {
            Self::Trade { reply, .. } => drop(reply.send(Err(error))),
            Self::Credential { reply, .. } => drop(reply.send(Err(error))),
            Self::Attestations { reply, .. } => drop(reply.send(Err(error))),
        }
    }

    /// Whether nobody waits for the answer any more.
    pub(super) fn is_abandoned(&self) -> bool {
        match self {
            Self::Trade { reply, .. } => reply.is_closed(),
            Self::Credential { reply, .. } => reply.is_closed(),
            Self::Attestations { reply, .. } => reply.is_closed(),
        }
    }

    /// Whether it is all the same if a peer hears it twice.
    pub(super) fn is_repeatable(&self) -> bool {
        match self {
            Self::Trade { request, .. } => is_repeatable(request),
            Self::Credential { .. } | Self::Attestations { .. } => true,
        }
    }
}

fn is_repeatable(request: &TradeRequest) -> bool {
    match request {
        TradeRequest::Ask { .. }
        | TradeRequest::Buy { .. }
        | TradeRequest::Access { .. }
        | TradeRequest::Console { .. }
        | TradeRequest::Quote { .. }
        | TradeRequest::Usage(_)
        | TradeRequest::Present(_)
        | TradeRequest::Ports { .. } => true,
        // Sent twice, it costs gas twice.
        TradeRequest::Send { .. } => false,
        TradeRequest::Power { power, .. } => *power != Power::Reboot,
        TradeRequest::Granted { action, .. } => {
            matches!(action, GrantedAction::LogIn(_) | GrantedAction::Console)
        }
        TradeRequest::Snapshots { action, .. } => *action == SnapshotAction::List,
    }
}
