//! Peers: gossip of orders, and requests between the two sides of a trade, over libp2p.
//!
//! ```text
//!            ┌────────── P2p (handle, cloneable) ── publish, request, status ──┐
//!  engines ──┤                                                                 ├── task (owns the swarm) ── peers
//!            └────────── Inbound ◀── checked orders, trade requests, joiners ──┘        │
//!                                                                       validation (blocking workers)
//! ```
//!
//! What gossip has carried past a peer it gets by comparing books ([`Orders`]): protocol `/sublet/sync/1`. Credentials that
//! offers name are fetched by their hashes: `/sublet/credentials/1`; what validators have said meanwhile: `/sublet/attestations/1`.
//! A client on another host reaches the node's API through [`control`].
//!
//! An order from gossip passes a size limit and a bounded queue into the workers, which decode it and check its
//! structure and signature. What fails there could not come from an honest peer: it is rejected and its sender
//! scored. The rest goes to the engine as [`Inbound::Order`]; its verdict decides whether the order is forwarded.
//! Everything that is full drops work and counts it in [`P2pStatus`].
//!
//! An order names who signed it: its maker, or an operator. Another's signature is a forgery by the message
//! alone; whether the maker approves the operator depends on the chain, so that the engine judges it and no
//! forwarder is blamed.
//!
//! ```no_run
//! use libp2p::identity::Keypair;
//! use sublet_p2p::{P2pConfig, spawn};
//! use tokio_util::sync::CancellationToken;
//!
//! # async fn example(domain: sublet_market::Domain) -> Result<(), Box<dyn std::error::Error>> {
//! let (p2p, mut inbound) = spawn(P2pConfig::new(Keypair::generate_ed25519(), domain), CancellationToken::new()).await?;
//! println!("{} received {:?}", p2p.peer_id(), inbound.recv().await);
//! # Ok(())
//! # }
//! ```

#![expect(unreachable_code, reason = "libp2p's derive handles the events of protocols that have none")]

mod address;
mod attestations;
mod bans;
mod batched;
mod behaviour;
mod bootstrap;
mod commands;
pub mod control;
mod counters;
mod credentials;
mod error;
mod eviction;
mod fair_share;
mod frame;
#[doc(hidden)]
pub mod fuzzing;
mod gossip;
mod handle;
mod identity;
mod inbound;
mod inspect;
mod lan;
mod listen;
mod longest;
#[doc(hidden)]
pub mod measuring;
mod metrics;
mod names;
mod network;
mod peer_limits;
mod peer_records;
mod peer_store;
mod question;
mod rate;
mod reach;
mod request_codec;
mod requests;
mod round_trip;
mod sealed;
mod seen;
mod shared_book;
mod source_address;
mod status;
mod sync;
mod task;
mod trade;
mod transport;
mod tunnel;
mod tunnel_stream;
mod turns;
mod validation;

use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use alloy_primitives::B256;
use libp2p::{Multiaddr, SwarmBuilder, identity::Keypair, metrics::Registry};
use parking_lot::Mutex;
use sublet_market::{Domain, Shard};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use self::{
    bans::Bans,
    behaviour::Behaviour,
    commands::SwarmClient,
    control::Admitted,
    gossip::GossipFlow,
    metrics::EventMetrics,
    names::Names,
    reach::Allowance,
    requests::Requests,
    seen::Seen,
    sync::{Books, Client, Driver, Snapshots, SyncFlow},
    task::{Discovery, Peers, Responder, Routers, Task},
    trade::TradeCodec,
    validation::{OrderChecker, Pool, Workers},
};

pub use address::{MAX_ADDRESSES, reach as reach_of};
pub use attestations::{Said, Vote};
pub use behaviour::{GOSSIP_HISTORY, REPUBLISH_AFTER, VERDICT_LIMIT};
pub use control::ControlStreams;
pub use counters::{BanCounters, GossipCounters, TradeCounters};
pub use credentials::Shown;
pub use error::{HandleError, P2pError, PublishError, RequestError};
pub use handle::P2p;
pub use identity::{NodeKeyError, node_key, peer_id};
pub use inbound::{
    GossipVerdict, Inbound, InboundGossip, InboundOrder, InboundTrade, InboundTunnel, SyncedOrder,
    SyncedOrders, Verdict,
};
pub use names::{attestation_topic_name, sale_topic_name, topic_name};
pub use network::Network;
pub use reach::{Choice, Mapping, ReachStatus, Reachable, RelayCounters, RelayLimits, RouterSettings};
pub use sealed::{HostSeal, Sealed, seal};
pub use shared_book::SharedBook;
pub use status::{P2pStatus, PeerInfo};
pub use sync::{NoOrders, Orders, SyncCounters};
pub use tunnel::Purpose;
pub use tunnel_stream::TunnelStream;

/// Commands that wait for the task; each is done in microseconds.
const COMMAND_QUEUE_LEN: usize = 256;

/// Arrivals and departures of peers that the sync driver has not heard of yet.
const PEER_QUEUE_LEN: usize = 256;

/// A listener on this host is up at once; one that takes longer never comes.
const LISTEN_LIMIT: Duration = Duration::from_secs(10);

/// A connection that nothing uses is kept this long: gossip outside the mesh lives on idle connections.
const IDLE_LIMIT: Duration = Duration::from_secs(300);

/// What the network needs to know.
#[derive(Clone)]
pub struct P2pConfig {
    /// This node's identity: an ed25519 key.
    pub keypair: Keypair,
    /// Addresses to listen on; port 0 takes a free one.
    pub listen: Vec<Multiaddr>,
    /// Addresses under which others reach us, if they are not those that we listen on (NAT, load balancer).
    pub external: Vec<Multiaddr>,
    /// Peers to meet first, with or without `/p2p/` and their id.
    pub bootstrap: Vec<Multiaddr>,
    /// Whether peers on the same local network are met by mDNS.
    pub mdns: bool,
    /// Whether peers of peers are met, by the routing table, and this node tells others of its peers.
    pub discover: bool,
    /// The market whose orders travel.
    pub domain: Domain,
    /// The shards of its order book that this node follows; the main one always is among them.
    pub shards: BTreeSet<Shard>,
    /// Connections at most, both ways; a quarter is kept for those that we open. When the others are taken, a newcomer
    /// takes the place of a peer that is worth less.
    pub max_connections: u32,
    /// Peers that may come to us from one IPv4 address, or one IPv6 network of 56 bits: several nodes of one office,
    /// and not all the room that there is.
    pub max_peers_per_address: usize,
    /// How long a request to a peer, or a peer's request to us, may take from start to end.
    pub request_limit: Duration,
    /// The orders that other peers may fetch from us.
    pub orders: Arc<dyn Orders>,
    /// How often books are compared with a peer; with a newcomer at once.
    pub sync_interval: Duration,
    /// Requests a second that one peer may make on the trade protocol over time, and eight times as many at once.
    pub trade_requests_per_second: u32,
    /// Requests a second that one peer may make on the sync protocol over time. A newcomer may make 512 at once: two
    /// full transfers of a large book.
    pub sync_requests_per_second: u32,
    /// Orders a second that every node of the market forwards at most over time; a peer that sends far more is sent
    /// away. The same on all of them, or honest nodes will send each other away.
    pub gossip_orders_per_second: u32,
    /// Where to write down the peers that were met, to find them again after a restart; nowhere by default.
    pub peer_store: Option<PathBuf>,
    /// Peers that are written down at most.
    pub stored_peers: usize,
    /// What this node does about routers, its own and others'.
    pub routers: RouterSettings,
    /// How many [`Inbound`] items wait for the engine before new ones are dropped.
    pub inbound_capacity: usize,
    /// In a private market, the keys of the only peers that are connected to, until [`P2p::admit_members`] names others.
    pub members: Option<BTreeSet<B256>>,
}

impl P2pConfig {
    /// A configuration with the defaults: all shards, no listeners, no bootstrap peers, no mDNS, 256 connections, 16 of
    /// them from one address, 20 s a request, 1024 inbound items, no orders to share, a comparison a minute, 64 trade
    /// and 4 sync requests a second, 500 orders a second, no file of peers.
    pub fn new(keypair: Keypair, domain: Domain) -> Self {
        Self {
            keypair,
            listen: Vec::new(),
            external: Vec::new(),
            bootstrap: Vec::new(),
            mdns: false,
            discover: true,
            domain,
            shards: Shard::all().collect(),
            max_connections: 256,
            max_peers_per_address: 16,
            request_limit: Duration::from_secs(20),
            orders: Arc::new(NoOrders),
            sync_interval: Duration::from_secs(60),
            trade_requests_per_second: 64,
            sync_requests_per_second: 4,
            gossip_orders_per_second: 500,
            peer_store: None,
            stored_peers: 256,
            routers: RouterSettings::default(),
            inbound_capacity: 1024,
            members: None,
        }
    }

    fn followed(&self) -> BTreeSet<Shard> {
        self.shards.iter().copied().chain([Shard::MAIN]).collect()
    }
}

/// Starts the network. Returns once it listens; runs until `stop` is cancelled, which it also does itself should it
/// panic. The receiver ends when the task has ended.
///
/// # Errors
/// See [`P2pError`].
pub async fn spawn(
    config: P2pConfig,
    stop: CancellationToken,
) -> Result<(P2p, mpsc::Receiver<Inbound>), P2pError> {
    let own = config.keypair.public().to_peer_id();
    let (node, names) = (node_key(&own).ok_or(P2pError::KeyType)?, Names::new(&config.domain)?);
    let (codec, mut registry) = (TradeCodec::default(), Registry::default());
    let malformed = codec.malformed.clone();
    let validator = OrderChecker::new(config.domain, Arc::clone(&config.orders));
    let workers = Workers::new(validator.clone(), stop.clone());
    let pool = Pool::start(workers.clone());
    let (inbound, receiver) = mpsc::channel(config.inbound_capacity.max(1));
    let (relayed, contacted) = (Allowance::new(config.routers.limits.bytes_per_second), Arc::default());
    let (transport, relay_client) = transport::all(&config.keypair, &relayed, &contacted)?;
    let admitted = Arc::<Admitted>::default();
    let members = Arc::<Admitted>::default();
    members.replace(config.members.clone().unwrap_or_default());
    let keys = (&admitted, config.members.is_some().then_some(&members));
    let behaviour = Behaviour::new(&config, &names, codec, &inbound, keys, relay_client, &mut registry)?;
    let (commands, queue) = mpsc::channel(COMMAND_QUEUE_LEN);
    let (peers, peer_events) = mpsc::channel(PEER_QUEUE_LEN);
    let (shown, said) = (Shown::default(), Arc::<Said>::default());
    let client = Client {
        books: Books::new(&names.topics),
        commands: commands.clone(),
        inbound: inbound.clone(),
        snapshots: Arc::new(Snapshots::new(Arc::clone(&config.orders))),
        validator: validator.clone(),
        workers,
        unwanted: Mutex::new(Seen::new(Instant::now())),
        counters: Arc::default(),
    };
    let sync = sync_flow(&config, &client);
    // Boxed: the swarm alone takes 15 kB, which every future that awaits this one would carry.
    let mut task = Box::new(Task {
        metrics: EventMetrics::new(&mut registry),
        swarm: swarm(&config, transport, behaviour, &mut registry)?,
        node,
        shards: config.followed(),
        names,
        commands: queue,
        gossip: GossipFlow::new(pool, validator.clone(), inbound.clone(), config.gossip_orders_per_second),
        responder: Responder::new(&config, inbound.clone(), Arc::clone(&shown), Arc::clone(&said)),
        inbound,
        requests: Requests::new(config.request_limit),
        sync,
        peer_events: peers,
        external: config.external.clone(),
        peers: Peers::new(&config),
        discovery: Discovery::new(&config),
        routers: Routers::new(&config, relayed, contacted),
        malformed,
        bans: Bans::default(),
        banned: BanCounters::default(),
        joined: None,
    });
    task.listen(&config.listen, LISTEN_LIMIT).await?;
    let topics = task.names.topics.clone();
    tokio::spawn(task.run(stop.clone()));
    let outdated = Driver::new(client, peer_events, config.sync_interval).spawn(stop);
    let swarm =
        SwarmClient { commands, outdated, topics, validator, request_limit: config.request_limit, registry };
    Ok((P2p::over(Arc::new(swarm), &config, shown, said)?.with_admitted(admitted, members), receiver))
}

/// What answers peers who compare their books with ours.
fn sync_flow(config: &P2pConfig, client: &Client) -> SyncFlow {
    let followed = config.followed().into_iter().map(|shard| (client.books.of(shard), shard)).collect();
    let (snapshots, counters) = (Arc::clone(&client.snapshots), Arc::clone(&client.counters));
    SyncFlow::new(followed, snapshots, config.sync_requests_per_second, counters)
}

fn swarm(
    config: &P2pConfig,
    transport: transport::All,
    behaviour: Behaviour,
    registry: &mut Registry,
) -> Result<libp2p::Swarm<Behaviour>, P2pError> {
    let mut swarm = SwarmBuilder::with_existing_identity(config.keypair.clone())
        .with_tokio()
        .with_other_transport(|_| transport)
        .map_err(|never| match never {})?
        .with_dns()
        .map_err(|error| P2pError::Setup { part: "DNS", detail: format!("{error}; check /etc/resolv.conf") })?
        .with_bandwidth_metrics(registry)
        .with_behaviour(|_| behaviour)
        .map_err(|never| match never {})?
        .with_swarm_config(|config| config.with_idle_connection_timeout(IDLE_LIMIT))
        .build();
    for address in &config.external {
        swarm.add_external_address(address.clone());
    }
    Ok(swarm)
}
