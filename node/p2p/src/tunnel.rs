//! `/sublet/tunnel/1`: streams of bytes between a buyer's node and a machine of its lease; and `/sublet/migrate/1`, by which
//! machines move between providers' nodes. [`control`](crate::control) uses the same behaviour for its streams.
//!
//! This part opens streams and takes them in; what they say first is in [`sublet_market::tunnel`], and who may connect
//! to what the provider engine decides. Back-pressure is that of the connection: what nobody reads is not sent.
//!
//! ```text
//!   P2p::open_tunnel ─▶ task ─▶ Behaviour ─▶ Handler of the best connection ─▶ stream ─▶ the caller
//!   a peer's stream ─▶ Handler ─▶ Inbound::Tunnel (bounded: what does not fit is reset)
//! ```

use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};

use alloy_primitives::B256;
use libp2p::{
    Multiaddr, PeerId, StreamProtocol,
    core::{ConnectedPoint, Endpoint, transport::PortUse, upgrade::ReadyUpgrade},
    swarm::{
        ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm,
        NetworkBehaviour, NotifyHandler, Stream, StreamUpgradeError, SubstreamProtocol, THandler,
        THandlerInEvent, THandlerOutEvent, ToSwarm,
        handler::{ConnectionEvent, DialUpgradeError, FullyNegotiatedInbound, FullyNegotiatedOutbound},
    },
};
use tokio::sync::{mpsc, oneshot};
use tokio_util::{compat::FuturesAsyncReadCompatExt as _, sync::CancellationToken};

use super::{
    Inbound, InboundTunnel, RequestError, node_key,
    turns::{Turn, Turns},
};
use crate::tunnel_stream::TunnelStream;

/// Streams of ours that wait to be opened at a time; each waits for microseconds.
const MAX_OPENING: usize = 256;

/// What became of a stream that was to be opened.
pub(super) type Opened = Result<TunnelStream, RequestError>;

type Reply = oneshot::Sender<Opened>;

/// Takes a stream that a peer has opened, or resets it by dropping it. It must not block.
type Sink = Arc<dyn Fn(InboundTunnel) + Send + Sync>;

/// What streams are for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// They lead to a machine.
    Tunnel,
    /// A machine moves over them.
    Migration,
    /// They carry the blocks and transactions of a private market.
    Chain,
}

/// Knows the connections and hands each stream to one of them.
pub(super) struct Behaviour {
    protocol: StreamProtocol,
    sink: Sink,
    /// Bounded by the limit of connections.
    connections: HashMap<PeerId, Vec<Connection>>,
    opening: VecDeque<(PeerId, ConnectionId, Reply)>,
    /// The newest connection, which another protocol may refuse yet.
    made: Option<(ConnectionId, Arc<AtomicBool>)>,
}

#[derive(Debug)]
struct Connection {
    id: ConnectionId,
    relayed: bool,
    /// Whether a stream has ever gone over it: it may still be there.
    carries: Arc<AtomicBool>,
}

impl Behaviour {
    /// What peers open goes to `sink`.
    pub(super) fn new(
        protocol: StreamProtocol,
        sink: impl Fn(InboundTunnel) + Send + Sync + 'static,
    ) -> Self {
        let sink: Sink = Arc::new(sink);
        Self { protocol, sink, connections: HashMap::new(), opening: VecDeque::new(), made: None }
    }

    /// What peers open goes into the engine's queue.
    pub(super) fn for_engine(
        protocol: StreamProtocol,
        kind: fn(Box<InboundTunnel>) -> Inbound,
        inbound: mpsc::Sender<Inbound>,
    ) -> Self {
        Self::new(protocol, move |tunnel: InboundTunnel| {
            let node = tunnel.node;
            // A stream that finds no room is reset: the other side tries again.
            if inbound.try_send(kind(Box::new(tunnel))).is_err() {
                tracing::debug!(%node, "the engine's queue is full; a stream to a machine is reset");
            }
        })
    }

    /// Opens a stream over the best connection with a peer.
    pub(super) fn open(&mut self, node: B256, peer: PeerId, reply: Reply) {
        let best = self.connections.get(&peer).and_then(|all| best(all));
        self.open_over(best, node, peer, reply);
    }

    /// Opens a stream over this connection.
    pub(super) fn open_over(
        &mut self,
        connection: Option<ConnectionId>,
        node: B256,
        peer: PeerId,
        reply: Reply,
    ) {
        let refusal = match connection {
            None => RequestError::Unreachable(node),
            Some(_) if self.opening.len() >= MAX_OPENING => RequestError::Busy(MAX_OPENING),
            Some(connection) => return self.opening.push_back((peer, connection, reply)),
        };
        // Who asked may have given up.
        let _ = reply.send(Err(refusal));
    }

    /// Whether streams may be open on a connection with a peer.
    pub(super) fn may_carry(&self, peer: &PeerId, connection: ConnectionId) -> bool {
        let mut all = self.connections.get(peer).into_iter().flatten();
        all.any(|one| one.id == connection && one.carries.load(Ordering::Relaxed))
    }

    /// Opens no more streams over a connection.
    pub(super) fn forget(&mut self, peer: &PeerId, connection: ConnectionId) {
        let Some(connections) = self.connections.get_mut(peer) else { return };
        connections.retain(|one| one.id != connection);
        if connections.is_empty() {
            self.connections.remove(peer);
        }
    }

    fn handler(&mut self, connection: ConnectionId, peer: &PeerId) -> Handler {
        let carries = Arc::<AtomicBool>::default();
        self.made = Some((connection, Arc::clone(&carries)));
        Handler {
            protocol: self.protocol.clone(),
            sink: Arc::clone(&self.sink),
            node: node_key(peer),
            opening: VecDeque::new(),
            carries,
            turns: Arc::default(),
            closed: CancellationToken::new(),
        }
    }
}

/// The newest of the direct connections, or else the newest relayed one.
fn best(connections: &[Connection]) -> Option<ConnectionId> {
    let direct = connections.iter().rev().find(|connection| !connection.relayed);
    direct.or(connections.last()).map(|connection| connection.id)
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Handler;
    type ToSwarm = ();

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler(connection, &peer))
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler(connection, &peer))
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionEstablished(new) => {
                let relayed = ConnectedPoint::is_relayed(new.endpoint);
                let made = self.made.take().filter(|(id, _)| *id == new.connection_id);
                let carries = made.map(|(_, carries)| carries).unwrap_or_default();
                let connection = Connection { id: new.connection_id, relayed, carries };
                self.connections.entry(new.peer_id).or_default().push(connection);
            }
            FromSwarm::ConnectionClosed(closed) => self.forget(&closed.peer_id, closed.connection_id),
            _ => {}
        }
    }

    fn on_connection_handler_event(&mut self, _: PeerId, _: ConnectionId, event: THandlerOutEvent<Self>) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<(), THandlerInEvent<Self>>> {
        // Filled by the task that polls, so that nobody has to be woken.
        let Some((peer_id, connection, event)) = self.opening.pop_front() else { return Poll::Pending };
        Poll::Ready(ToSwarm::NotifyHandler { peer_id, handler: NotifyHandler::One(connection), event })
    }
}

/// One connection's part.
pub(super) struct Handler {
    protocol: StreamProtocol,
    sink: Sink,
    /// Nothing for peers whose key is none that orders can name: no machine is theirs.
    node: Option<B256>,
    opening: VecDeque<Reply>,
    carries: Arc<AtomicBool>,
    turns: Arc<Turns>,
    closed: CancellationToken,
}

impl Drop for Handler {
    fn drop(&mut self) {
        self.closed.cancel();
    }
}

impl Handler {
    fn stream(&self, stream: Stream) -> TunnelStream {
        TunnelStream::of_connection(stream.compat(), Turn::new(&self.turns), &self.closed)
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = Reply;
    type ToBehaviour = !;
    type InboundProtocol = ReadyUpgrade<StreamProtocol>;
    type OutboundProtocol = ReadyUpgrade<StreamProtocol>;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = Reply;

    fn listen_protocol(&self) -> SubstreamProtocol<Self::InboundProtocol> {
        SubstreamProtocol::new(ReadyUpgrade::new(self.protocol.clone()), ())
    }

    fn poll(
        &mut self,
        _: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Self::OutboundProtocol, Reply, Self::ToBehaviour>> {
        // Filled by `on_behaviour_event`, after which the connection polls again.
        let Some(reply) = self.opening.pop_front() else { return Poll::Pending };
        let protocol = SubstreamProtocol::new(ReadyUpgrade::new(self.protocol.clone()), reply);
        Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol })
    }

    fn on_behaviour_event(&mut self, reply: Reply) {
        self.opening.push_back(reply);
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<'_, Self::InboundProtocol, Self::OutboundProtocol, (), Reply>,
    ) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound { protocol, info: () }) => {
                let Some(node) = self.node else { return };
                self.carries.store(true, Ordering::Relaxed);
                (self.sink)(InboundTunnel { node, stream: self.stream(protocol) });
            }
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound { protocol, info: reply }) => {
                self.carries.store(true, Ordering::Relaxed);
                let _ = reply.send(Ok(self.stream(protocol)));
            }
            ConnectionEvent::DialUpgradeError(DialUpgradeError { error, info: reply }) => {
                let _ = reply.send(Err(match error {
                    StreamUpgradeError::NegotiationFailed => RequestError::Unsupported,
                    _ => RequestError::ConnectionLost,
                }));
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_direct_connection_is_preferred_to_a_relayed_one() {
        let connection = |id, relayed| {
            let id = ConnectionId::new_unchecked(id);
            Connection { id, relayed, carries: Arc::default() }
        };
        let chosen = |all: &[Connection]| best(all).map(|id| id.to_string());
        assert_eq!(chosen(&[]), None);
        assert_eq!(chosen(&[connection(1, true)]).as_deref(), Some("1"));
        assert_eq!(chosen(&[connection(1, false), connection(2, true)]).as_deref(), Some("1"));
        assert_eq!(
            chosen(&[connection(1, true), connection(2, false), connection(3, false)]).as_deref(),
            Some("3")
        );
    }
}
