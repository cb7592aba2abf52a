//! `[p2p]`: addresses, discovery and limits of the peer-to-peer network.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use libp2p::{Multiaddr, multiaddr::Protocol};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_base::home::{Home, HomeError};
use sublet_market::{Domain, Shard, Traits};
use sublet_p2p::{MAX_ADDRESSES, Orders, P2pConfig};

use super::{
    human,
    problem::{DAY, Problem, SECOND, number, time, wrong},
    routers::RelaySection,
};

/// The default listen addresses: all interfaces, over TCP and QUIC.
pub const DEFAULT_LISTEN: [&str; 4] = [
    "/ip4/0.0.0.0/tcp/4001",
    "/ip4/0.0.0.0/udp/4001/quic-v1",
    "/ip6/::/tcp/4001",
    "/ip6/::/udp/4001/quic-v1",
];

/// `[p2p]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct P2pSection {
    /// Listen addresses for peers; must not be empty. Port 0 picks a free port. Hosts without IPv6 skip `/ip6/::/…`.
    #[schemars(with = "Vec<String>", extend("format" = "multiaddr"))]
    pub listen: Vec<Multiaddr>,
    /// At most 16 external addresses to announce instead of the listen addresses, for a node behind a router or load
    /// balancer that forwards a port: `["/dns4/node.example.org/tcp/4001", "/ip4/192.0.2.7/udp/4001/quic-v1"]`. Without
    /// them the node discovers its addresses itself, and is reached through relays if necessary. See
    /// `docs/operating/routers.md`.
    #[schemars(with = "Vec<String>", extend("format" = "multiaddr"))]
    pub announce: Vec<Multiaddr>,
    /// Peers to connect to first, dialled until they answer: `["/ip4/192.0.2.7/tcp/4001/p2p/12D3KooW…"]`. The `/p2p/…`
    /// suffix is optional. `sublet node status` shows a node's own address.
    #[schemars(with = "Vec<String>", extend("format" = "multiaddr"))]
    pub bootstrap: Vec<Multiaddr>,
    /// Whether to discover nodes on the local network by multicast DNS. At home or in an office it replaces a bootstrap
    /// peer. In a data centre it reveals the node to its neighbours, and anyone on the network can make it dial
    /// addresses and cache names.
    pub mdns: bool,
    /// Whether to discover more peers through the routing table, and share this node's table. Use `false` for a closed
    /// network, limited to `bootstrap`, mDNS and inbound peers. A provider must then be connected to its buyers.
    pub discover: bool,
    /// The regions whose order book shards this node follows, such as `["eu-north-1"]`, in addition to orders without a
    /// region. `[]` follows all. A provider must follow the regions of its offers. A buyer can bid in any region. See
    /// `docs/reference/protocols.md#shards`.
    #[schemars(extend("format" = "region"))]
    pub shards: Vec<String>,
    /// Maximum connections, inbound and outbound; at least 8. A quarter is reserved for outbound connections, so that
    /// unknown peers cannot isolate the node. When the rest are in use, a new peer evicts a less valuable one. Gossip
    /// needs a dozen connections, and the rest are for new peers. Each may queue several megabytes.
    pub max_connections: u32,
    /// Maximum inbound peers per IPv4 address or IPv6 /56 network; at least 1. Loopback is exempt. Identities are free
    /// but addresses are not: with the defaults, filling the 192 inbound connections takes twelve addresses. Raise it
    /// if many nodes share an address, as in a data centre.
    pub max_peers_per_address: usize,
    /// Sustained rate of trade requests per peer, with a burst of eight times as many. Excess requests are declined as
    /// `busy`. A buyer sends at most two asks a second per bid, and occasional access requests.
    pub trade_requests_per_second: u32,
    /// Sustained rate of requests per peer to compare books and fetch orders. The burst is 512, enough for two full
    /// transfers of 100,000 orders. All peers together are limited to 2 MiB/s, with a burst of 256 MiB. See
    /// `docs/reference/protocols.md#sync`.
    pub sync_requests_per_second: u32,
    /// How often the node compares its book with a peer's, choosing a different peer each time; `1s` to `1d`. It syncs
    /// with a new peer immediately and after 5 s. Comparing equal books takes half a kilobyte.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub sync_interval: Duration,
    /// Number of peers saved in `peers.json`, so that a restarted node needs no bootstrap peer; 0 for none, at most
    /// 10,000. The first eight are written immediately, and later changes within ten seconds. They are dialled while
    /// fewer than eight peers are connected. A peer that fails to answer ten times in three hours is dropped.
    pub stored_peers: usize,
    /// Whether to ask the router to forward this node's port (UPnP). It has no effect if the node listens only on
    /// loopback.
    pub upnp: bool,
    /// Relays make nodes behind routers reachable. See `docs/operating/routers.md`.
    pub relay: RelaySection,
}

impl Default for P2pSection {
    fn default() -> Self {
        Self {
            listen: DEFAULT_LISTEN.iter().filter_map(|address| address.parse().ok()).collect(),
            announce: Vec::new(),
            bootstrap: Vec::new(),
            mdns: false,
            discover: true,
            shards: Vec::new(),
            max_connections: 256,
            max_peers_per_address: 16,
            trade_requests_per_second: 64,
            sync_requests_per_second: 4,
            sync_interval: Duration::from_secs(60),
            stored_peers: 256,
            upnp: true,
            relay: RelaySection::default(),
        }
    }
}

impl P2pSection {
    /// The shards that this node follows.
    pub fn followed(&self) -> BTreeSet<Shard> {
        if self.shards.is_empty() {
            return Shard::all().collect();
        }
        self.shards.iter().map(|region| Shard::of_region(region)).chain([Shard::MAIN]).collect()
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        if self.listen.is_empty() {
            return wrong("p2p.listen", "needs an address, for example [\"/ip4/0.0.0.0/tcp/4001\"]");
        }
        if self.announce.len() > MAX_ADDRESSES || !self.announce.iter().all(can_be_dialled) {
            return wrong(
                "p2p.announce",
                "must list at most 16 addresses where other peers reach this node, without /p2p/ and its id, \
                 for example [\"/dns4/node.example.org/tcp/4001\"]",
            );
        }
        if self.shards.iter().any(|region| Traits::new([format!("region={region}")]).is_err()) {
            return wrong("p2p.shards", "must name regions as offers do, for example [\"eu-north-1\"]");
        }
        number("p2p.max_connections", self.max_connections, 8, 100_000, 256)?;
        number("p2p.max_peers_per_address", self.max_peers_per_address, 1, 100_000, 16)?;
        number("p2p.trade_requests_per_second", self.trade_requests_per_second, 1, 100_000, 64)?;
        number("p2p.sync_requests_per_second", self.sync_requests_per_second, 1, 100_000, 4)?;
        time("p2p.sync_interval", self.sync_interval, SECOND, DAY, 60 * SECOND)?;
        number("p2p.stored_peers", self.stored_peers, 0, 10_000, 256)?;
        self.relay.check()
    }

    /// The network's settings for the node of `home`, in the market of `domain`.
    pub(crate) fn settings(
        &self,
        home: &Home,
        domain: Domain,
        orders: Arc<dyn Orders>,
    ) -> Result<P2pConfig, HomeError> {
        Ok(P2pConfig {
            listen: self.listen.clone(),
            external: self.announce.clone(),
            bootstrap: self.bootstrap.clone(),
            mdns: self.mdns,
            discover: self.discover,
            shards: self.followed(),
            max_connections: self.max_connections,
            trade_requests_per_second: self.trade_requests_per_second,
            sync_requests_per_second: self.sync_requests_per_second,
            sync_interval: self.sync_interval,
            peer_store: Some(home.peers()),
            stored_peers: self.stored_peers,
            routers: self.relay.settings(self.upnp),
            max_peers_per_address: self.max_peers_per_address,
            orders,
            ..P2pConfig::new(home.node_identity()?, domain)
        })
    }
}

/// Whether an address names a host and a port, and nothing beyond.
fn can_be_dialled(address: &Multiaddr) -> bool {
    let mut parts = address.iter();
    let host = match parts.next() {
        Some(Protocol::Ip4(ip)) => !ip.is_unspecified(),
        Some(Protocol::Ip6(ip)) => !ip.is_unspecified(),
        Some(Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_)) => true,
        _ => false,
    };
    let port = match parts.next() {
        Some(Protocol::Tcp(port)) => port != 0,
        Some(Protocol::Udp(port)) => port != 0 && parts.next() == Some(Protocol::QuicV1),
        _ => false,
    };
    host && port && parts.next().is_none()
}
