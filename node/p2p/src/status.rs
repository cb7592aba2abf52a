//! A view of the network at one moment.

use std::time::Duration;

use alloy_primitives::B256;
use libp2p::{Multiaddr, PeerId};

use super::{BanCounters, GossipCounters, ReachStatus, SyncCounters, TradeCounters, node_key};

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
