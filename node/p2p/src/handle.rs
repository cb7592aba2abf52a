//! What the rest of the node holds: a cheap handle to the task that owns the swarm. Every call is a command with
//! its own reply channel over one bounded queue, and every call ends in bounded time.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use alloy_primitives::B256;
use libp2p::{Multiaddr, PeerId, metrics::Registry};
use prometheus_client::encoding::text;
use sublet_market::{OrderMessage, Shard, TradeRequest, TradeResponse, codec, sla::SignedAttestation};
use tokio::sync::{mpsc, oneshot};

use super::{
    BanCounters, GossipCounters, HandleError, HostSeal, P2pConfig, PublishError, ReachStatus, RequestError,
    SyncCounters, TradeCounters,
    attestations::Said,
    credentials::Shown,
    node_key, peer_id,
    question::Question,
    sync,
    tunnel::{self, Purpose},
    validation::OrderChecker,
};
use crate::tunnel_stream::TunnelStream;

/// The task answers in microseconds; after this long something is very wrong.
const COMMAND_LIMIT: Duration = Duration::from_secs(10);

/// What the handle asks of the task.
#[derive(Debug)]
pub(super) enum Command {
    Publish {
        shard: Shard,
        data: Vec<u8>,
        reply: oneshot::Sender<Result<(), PublishError>>,
    },
    /// An attestation of ours.
    Attest {
        data: Vec<u8>,
        reply: oneshot::Sender<Result<(), PublishError>>,
    },
    Request(Box<Request>),
    Sync(Box<sync::Call>),
    /// A stream to a machine, or for one that moves, over a connection that is there.
    Stream {
        purpose: Purpose,
        node: B256,
        peer: PeerId,
        reply: oneshot::Sender<tunnel::Opened>,
    },
    Blame {
        peer: PeerId,
        why: String,
    },
    /// The shards that a peer follows as we do.
    Shards {
        peer: PeerId,
        reply: oneshot::Sender<Vec<Shard>>,
    },
    Status {
        reply: oneshot::Sender<P2pStatus>,
    },
}

/// A request of ours to a peer.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) node: B256,
    pub(super) peer: PeerId,
    pub(super) addresses: Vec<Multiaddr>,
    pub(super) question: Question,
}

/// A view of the network at one moment.
#[derive(Debug, Clone)]
pub struct P2pStatus {
    /// This node's ed25519 key, as orders carry it.
    pub node: B256,
    /// The same key as a libp2p peer id.
    pub peer_id: PeerId,
    /// Addresses that this node listens on.
    pub listen: Vec<Multiaddr>,
    /// Addresses that others are told instead, if any.
    pub external: Vec<Multiaddr>,
    /// Connected peers.
    pub peers: Vec<PeerInfo>,
    /// How many of them follow our market: the topic of its main shard.
    pub subscribers: usize,
    /// What became of gossip.
    pub counters: GossipCounters,
    /// The longest time from the wire to the verdict on an order in the last five to ten minutes.
    pub longest_validation: Duration,
    /// What became of trade requests.
    pub trade: TradeCounters,
    /// What became of comparing books.
    pub sync: SyncCounters,
    /// Who was banned for what.
    pub banned: BanCounters,
    /// Whether others reach this node, and how.
    pub reach: ReachStatus,
}

impl P2pStatus {
    /// Where peers reach this node, with the peer id.
    pub fn reached_at(&self) -> Vec<String> {
        let told = if self.external.is_empty() { &self.listen } else { &self.external };
        // An address on a relay ends with the id as it is.
        let named = |address: &Multiaddr| address.clone().with_p2p(self.peer_id);
        told.iter().filter_map(|address| named(address).ok()).map(|address| address.to_string()).collect()
    }
}

/// A connected peer.
#[derive(Debug, Clone)]
pub struct PeerInfo {
    /// Its peer id.
    pub peer_id: PeerId,
    /// Its ed25519 key, if it has one.
    pub node: Option<B256>,
    /// The address of its first connection.
    pub address: Multiaddr,
    /// Whether a relay is between us: it limits what goes through and for how long.
    pub is_relayed: bool,
    /// What it calls itself; empty until it has said so. Cleaned of control characters.
    pub agent: String,
    /// Its gossip score: below -40 it gets no gossip from us, below -150 we hear nothing of it.
    pub score: f64,
}

/// A handle to the network. Clones share one task.
#[derive(Debug, Clone)]
pub struct P2p {
    own: PeerId,
    node: B256,
    seal: HostSeal,
    commands: mpsc::Sender<Command>,
    validator: OrderChecker,
    request_limit: Duration,
    registry: Arc<Registry>,
    shards: Arc<BTreeSet<Shard>>,
    shown: Shown,
    said: Arc<Said>,
}

impl P2p {
    pub(super) fn new(
        (own, node, seal): (PeerId, B256, HostSeal),
        commands: mpsc::Sender<Command>,
        validator: OrderChecker,
        registry: Registry,
        config: &P2pConfig,
    ) -> Self {
        let (request_limit, registry) = (config.request_limit, Arc::new(registry));
        let (shards, shown, said) = (Arc::new(config.followed()), Shown::default(), Arc::default());
        Self { own, node, seal, commands, validator, request_limit, registry, shards, shown, said }
    }

    /// The same handle, to the task that gives peers what is `shown` and what was `said`.
    pub(super) fn with_shown(self, shown: Shown, said: Arc<Said>) -> Self {
        Self { shown, said, ..self }
    }

    /// This node's ed25519 key, as orders carry it.
    pub fn node(&self) -> B256 {
        self.node
    }

    /// What proves that key on streams that another node passes on.
    pub fn seal(&self) -> &HostSeal {
        &self.seal
    }

    /// Whether this node hears the orders of a shard.
    pub fn follows(&self, shard: Shard) -> bool {
        self.shards.contains(&shard)
    }

    /// This node's peer id.
    pub fn peer_id(&self) -> PeerId {
        self.own
    }

    /// Announces an order to whoever follows its shard, whether we do or not. It does not come back as
    /// [`Inbound`](super::Inbound): put it into the own book as well.
    ///
    /// # Errors
    /// See [`PublishError`]; that nobody listens yet is one of them, and harmless.
    pub async fn publish(&self, message: OrderMessage) -> Result<(), PublishError> {
        let (shard, data) = (Shard::of(&message), codec::encode_order(&message));
        self.validator.remember(&message);
        self.call(COMMAND_LIMIT, |reply| Command::Publish { shard, data, reply }).await?
    }

    /// Tells everybody what this node has found as a validator. It does not come back.
    ///
    /// # Errors
    /// As [`publish`](Self::publish).
    pub async fn attest(&self, attestation: &SignedAttestation) -> Result<(), PublishError> {
        let data = attestation.to_bytes();
        self.call(COMMAND_LIMIT, |reply| Command::Attest { data, reply }).await?
    }

    /// Asks a peer and waits for its answer, at most [`P2pConfig::request_limit`].
    /// If the peer is not connected it is dialled at `addresses` and wherever the routing table knows it, and looked
    /// up if that fails.
    ///
    /// # Errors
    /// See [`RequestError`]. Unless it says so, the peer may have seen the request.
    pub async fn request(
        &self,
        node: B256,
        addresses: Vec<Multiaddr>,
        request: TradeRequest,
    ) -> Result<TradeResponse, RequestError> {
        let peer = peer_id(node)?;
        if peer == self.own {
            return Err(RequestError::OwnNode(node));
        }
        codec::encode_trade_request(&request)?;
        // The task keeps the limit itself; this one only guards against the task.
        self.call(self.request_limit + COMMAND_LIMIT, |reply| {
            let question = Question::Trade { request: Box::new(request), reply };
            Command::Request(Box::new(Request { node, peer, addresses, question }))
        })
        .await?
    }

    /// Asks a peer for the credential with this hash; empty if it has none. The peer is found as for a
    /// [`request`](Self::request).
    ///
    /// What comes may be anything of at most 16 KiB: the caller compares its hash.
    ///
    /// # Errors
    /// As [`request`](Self::request).
    pub async fn credential(&self, node: B256, hash: B256) -> Result<Vec<u8>, RequestError> {
        let peer = peer_id(node)?;
        if peer == self.own {
            return Err(RequestError::OwnNode(node));
        }
        self.call(self.request_limit + COMMAND_LIMIT, |reply| {
            let question = Question::Credential { hash, reply };
            Command::Request(Box::new(Request { node, peer, addresses: Vec::new(), question }))
        })
        .await?
    }

    /// Asks a peer what validators have said of a lease's machine from a slot on, as far as it goes into one answer. Nothing of it
    /// is checked.
    ///
    /// # Errors
    /// As [`request`](Self::request).
    pub async fn attestations(
        &self,
        node: B256,
        lease: B256,
        from: u64,
    ) -> Result<Vec<SignedAttestation>, RequestError> {
        let peer = peer_id(node)?;
        self.call(self.request_limit + COMMAND_LIMIT, |reply| {
            let question = Question::Attestations { lease, from, reply };
            Command::Request(Box::new(Request { node, peer, addresses: Vec::new(), question }))
        })
        .await?
    }

    /// What validators have said lately: peers get it too.
    #[must_use]
    pub fn said(&self) -> &Said {
        &self.said
    }

    /// From now on peers get these credentials by their hashes, and no others.
    pub fn show_credentials(&self, all: HashMap<B256, Arc<str>>) {
        *self.shown.write() = all;
    }

    /// Opens a stream towards a machine to a peer that is connected: directly, if there is such a connection beside a
    /// relayed one. What is to be said on it is in [`sublet_market::tunnel`].
    ///
    /// # Errors
    /// [`RequestError::Unreachable`] when the peer is not connected: a [`request`](Self::request) finds it.
    pub async fn open_tunnel(&self, node: B256) -> Result<TunnelStream, RequestError> {
        self.open(Purpose::Tunnel, node).await
    }

    /// The same for a machine that moves. What is to be said on it is in [`sublet_market::migration`].
    ///
    /// # Errors
    /// As [`open_tunnel`](Self::open_tunnel).
    pub async fn open_migration(&self, node: B256) -> Result<TunnelStream, RequestError> {
        self.open(Purpose::Migration, node).await
    }

    async fn open(&self, purpose: Purpose, node: B256) -> Result<TunnelStream, RequestError> {
        let peer = peer_id(node)?;
        if peer == self.own {
            return Err(RequestError::OwnNode(node));
        }
        match self.open_once(purpose, node, peer).await {
            // A QUIC connection outlives a peer's crash by seconds, in which the peer may have come back by a new one.
            Err(RequestError::ConnectionLost) => self.open_once(purpose, node, peer).await,
            opened => opened,
        }
    }

    async fn open_once(
        &self,
        purpose: Purpose,
        node: B256,
        peer: PeerId,
    ) -> Result<TunnelStream, RequestError> {
        let opened =
            self.call(self.request_limit, |reply| Command::Stream { purpose, node, peer, reply }).await;
        match opened {
            // The connection closed while the stream was being opened, and took the reply with it.
            Err(HandleError::Stopped) if !self.commands.is_closed() => Err(RequestError::ConnectionLost),
            opened => opened?,
        }
    }

    /// Who is connected and what came by.
    ///
    /// # Errors
    /// The task has ended or is not keeping up.
    pub async fn status(&self) -> Result<P2pStatus, HandleError> {
        self.call(COMMAND_LIMIT, |reply| Command::Status { reply }).await
    }

    /// libp2p's own metrics, in the OpenMetrics text format.
    pub fn openmetrics(&self) -> String {
        let mut page = String::new();
        // Writing to a string does not fail.
        let _ = text::encode(&mut page, &self.registry);
        page
    }

    /// Resolves when the network task has ended, for whatever reason.
    pub async fn closed(&self) {
        self.commands.closed().await;
    }

    async fn call<R>(
        &self,
        limit: Duration,
        command: impl FnOnce(oneshot::Sender<R>) -> Command,
    ) -> Result<R, HandleError> {
        let (reply, answer) = oneshot::channel();
        let exchange = async {
            self.commands.send(command(reply)).await.map_err(|_| HandleError::Stopped)?;
            answer.await.map_err(|_| HandleError::Stopped)
        };
        tokio::time::timeout(limit, exchange).await.unwrap_or(Err(HandleError::Unresponsive(limit)))
    }
}

impl PeerInfo {
    pub(super) fn new(peer_id: PeerId, address: Multiaddr) -> Self {
        Self {
            peer_id,
            node: node_key(&peer_id),
            address,
            is_relayed: false,
            agent: String::new(),
            score: 0.0,
        }
    }
}
