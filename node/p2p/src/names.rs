//! The names under which nodes of one market find each other. All but the request protocols carry the
//! EIP-712 domain separator, so peers of two markets never mix; a request of the sync protocol names its book.

use alloy_primitives::{B256, hex};
use libp2p::{StreamProtocol, gossipsub::TopicHash};
use sublet_market::{Domain, Shard, reserved::SALE_BYTES, sla::ATTESTATION_BYTES};

use super::{Inbound, InboundGossip, P2pError};

/// The trade protocol: ask, accept, access.
pub(super) const TRADE: StreamProtocol = StreamProtocol::new("/sublet/trade/1");

/// The comparison of two books.
pub(super) const SYNC: StreamProtocol = StreamProtocol::new("/sublet/sync/1");

/// Streams between a buyer's node and the machine of its lease.
pub(super) const TUNNEL: StreamProtocol = StreamProtocol::new("/sublet/tunnel/1");

/// Streams by which a machine moves from one provider's node to another's.
pub(super) const MIGRATE: StreamProtocol = StreamProtocol::new("/sublet/migrate/1");

/// Streams from a client to a node's local API.
pub(super) const CONTROL: StreamProtocol = StreamProtocol::new("/sublet/control/1");

/// Streams between the members of a private market, about its chain.
pub(super) const CHAIN: StreamProtocol = StreamProtocol::new("/sublet/chain/1");

/// Credentials by their hashes.
pub(super) const CREDENTIALS: StreamProtocol = StreamProtocol::new("/sublet/credentials/1");

/// Attestations that a peer has missed.
pub(super) const ATTESTATIONS: StreamProtocol = StreamProtocol::new("/sublet/attestations/1");

/// The gossip topic of one shard of a market's order book: `/sublet/{domain separator}/orders/{shard}/1`.
pub fn topic_name(domain: &Domain, shard: Shard) -> String {
    format!("/sublet/{}/orders/{shard}/1", hex::encode(domain.separator()))
}

/// The gossip topic of what validators find: `/sublet/{domain separator}/attestations/0/1`.
pub fn attestation_topic_name(domain: &Domain) -> String {
    format!("/sublet/{}/attestations/0/1", hex::encode(domain.separator()))
}

/// The gossip topic of reservations that their holders sell: `/sublet/{domain separator}/reservations/0/1`.
pub fn sale_topic_name(domain: &Domain) -> String {
    format!("/sublet/{}/reservations/0/1", hex::encode(domain.separator()))
}

/// The size of a topic's messages, and what they reach the engine as.
pub(crate) type EngineTopic = (usize, fn(Box<InboundGossip>) -> Inbound);

/// The gossip topics of a market: those of its shards, a list that nobody can make longer, and those that every node follows.
#[derive(Debug, Clone)]
pub(super) struct Topics {
    shards: Vec<TopicHash>,
    pub(super) attestations: TopicHash,
    pub(super) sales: TopicHash,
}

impl Topics {
    fn new(domain: &Domain) -> Self {
        Self {
            shards: Shard::all().map(|shard| TopicHash::from_raw(topic_name(domain, shard))).collect(),
            attestations: TopicHash::from_raw(attestation_topic_name(domain)),
            sales: TopicHash::from_raw(sale_topic_name(domain)),
        }
    }

    /// Those that every node follows.
    pub(super) fn common(&self) -> [&TopicHash; 2] {
        [&self.attestations, &self.sales]
    }

    /// What one of those carries.
    pub(super) fn for_engine(&self, topic: &TopicHash) -> Option<EngineTopic> {
        match topic {
            _ if *topic == self.attestations => Some((ATTESTATION_BYTES, Inbound::Attestation)),
            _ if *topic == self.sales => Some((SALE_BYTES, Inbound::Sale)),
            _ => None,
        }
    }

    /// Those of the shards, the main one's first.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Shard, &TopicHash)> {
        Shard::all().zip(&self.shards)
    }

    /// The topic of a shard.
    pub(super) fn of(&self, shard: Shard) -> TopicHash {
        // One for each shard, in their order.
        self.shards[shard.index()].clone()
    }

    /// The shard of a topic; nothing for a topic of somebody else's.
    pub(super) fn shard(&self, topic: &TopicHash) -> Option<Shard> {
        self.iter().find(|(_, known)| *known == topic).map(|(shard, _)| shard)
    }
}

/// What this node calls its protocols.
#[derive(Debug, Clone)]
pub(super) struct Names {
    /// The domain separator.
    pub(super) market: B256,
    pub(super) topics: Topics,
    pub(super) kad: StreamProtocol,
    pub(super) identify: String,
}

impl Names {
    pub(super) fn new(domain: &Domain) -> Result<Self, P2pError> {
        let market = domain.separator();
        Ok(Self { market, topics: Topics::new(domain), kad: kad(market)?, identify: identify(market) })
    }
}

/// The routing table's protocol in the market with this domain separator.
pub(super) fn kad(market: B256) -> Result<StreamProtocol, P2pError> {
    StreamProtocol::try_from_owned(format!("/sublet/{}/kad/1", hex::encode(market)))
        .map_err(|error| P2pError::Setup { part: "kad", detail: error.to_string() })
}

/// The protocol version that identify names there.
pub(super) fn identify(market: B256) -> String {
    format!("/sublet/{}/1", hex::encode(market))
}
