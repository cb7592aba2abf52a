//! The connected peers, and the limits on inbound connections.

use std::{
    collections::HashMap,
    hash::RandomState,
    time::{Duration, Instant},
};

use libp2p::{Multiaddr, PeerId, Swarm, core::ConnectedPoint, swarm::ConnectionId};
use sublet_market::{AccessState, TradeResponse};

use super::connections::Connections;
use crate::{
    P2pConfig, PeerInfo,
    address::{self, clean_agent},
    behaviour::{self, Behaviour},
    eviction::{self, Guest},
    inspect::Gossip,
};

/// Who has spoken with us of a machine within this time has a lease with us: a buyer's node asks every half minute.
const PARTNER_FOR: Duration = Duration::from_secs(600);

/// The peers that are connected now.
pub(crate) struct Peers {
    /// Bounded by the limit of connections.
    all: HashMap<PeerId, Peer>,
    /// Peers that may come from one address.
    max_per_address: usize,
    /// Inbound connections above this number make a peer leave for the newcomer.
    max_incoming: usize,
    /// Decides which networks are favoured when places are scarce.
    secret: RandomState,
}

struct Peer {
    info: PeerInfo,
    /// The engine knows of it. Once a connection: who leaves the topic and joins again has missed nothing worth
    /// announcing everything for.
    announced: bool,
    /// We dialled it. Of those that came to us, all may be one stranger's.
    reached: bool,
    since: Instant,
    /// The connections that it opened: four at most.
    came: Vec<ConnectionId>,
    /// The shortest answer to a ping so far.
    ping: Option<Duration>,
    /// When it was last told, or told us, of the machine of a lease between us.
    partner: Option<Instant>,
    /// It has to make room for another.
    leaving: bool,
    connections: Connections,
}

impl Peer {
    fn new(peer: PeerId, address: Multiaddr) -> Self {
        Self {
            info: PeerInfo::new(peer, address),
            announced: false,
            reached: false,
            since: Instant::now(),
            came: Vec::new(),
            ping: None,
            partner: None,
            leaving: false,
            connections: Connections::default(),
        }
    }
}

impl Peers {
    pub(crate) fn new(config: &P2pConfig) -> Self {
        Self {
            all: HashMap::new(),
            max_per_address: config.max_peers_per_address,
            max_incoming: usize::try_from(behaviour::max_incoming(config.max_connections))
                .unwrap_or(usize::MAX),
            secret: RandomState::new(),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&PeerId, &Connections)> {
        self.all.iter().map(|(id, peer)| (id, &peer.connections))
    }

    pub(super) fn get(&self, peer: &PeerId) -> Option<&Connections> {
        self.all.get(peer).map(|peer| &peer.connections)
    }

    /// How many of them this node has dialled.
    pub(super) fn reached(&self) -> usize {
        self.all.values().filter(|peer| peer.reached).count()
    }

    pub(super) fn status(&self, gossip: &Gossip) -> Vec<PeerInfo> {
        let info = |(id, peer): (&PeerId, &Peer)| PeerInfo {
            score: gossip.peer_score(id).unwrap_or_default(),
            is_relayed: peer.connections.is_relayed(),
            ..peer.info.clone()
        };
        self.all.iter().map(info).collect()
    }

    /// Records that a peer has joined the main topic. True the first time.
    pub(super) fn announce(&mut self, peer: &PeerId) -> bool {
        self.all.get_mut(peer).is_some_and(|peer| !std::mem::replace(&mut peer.announced, true))
    }

    pub(super) fn note_ping(&mut self, peer: &PeerId, took: Duration) {
        if let Some(peer) = self.all.get_mut(peer) {
            peer.ping = Some(peer.ping.map_or(took, |best| best.min(took)));
        }
    }

    /// Records a peer's agent string. Returns whether this node has dialled the peer, if it is connected.
    pub(super) fn note_agent(&mut self, peer: &PeerId, agent: &str) -> Option<bool> {
        let peer = self.all.get_mut(peer)?;
        peer.info.agent = clean_agent(agent);
        Some(peer.reached)
    }

    /// Only the two sides of a lease exchange messages about its machine, and a lease costs money.
    pub(super) fn note_partner(&mut self, peer: &PeerId, response: &TradeResponse) {
        use AccessState::{Pending, Ready};
        let of_lease = matches!(
            response,
            TradeResponse::Access(Pending { .. } | Ready(_))
                | TradeResponse::Console(_)
                | TradeResponse::Snapshots(_)
                | TradeResponse::Ports(_)
                | TradeResponse::Login(_)
        );
        if let Some(peer) = self.all.get_mut(peer)
            && of_lease
        {
            peer.partner = Some(Instant::now());
        }
    }

    /// Admits a new connection or closes it. It `has_come` if the peer opened it or asked for it.
    pub(super) fn opened(
        &mut self,
        swarm: &mut Swarm<Behaviour>,
        id: PeerId,
        connection: ConnectionId,
        endpoint: &ConnectedPoint,
        has_come: bool,
    ) {
        let address = endpoint.get_remote_address();
        let crowded =
            has_come && (self.is_crowded(address) || (endpoint.is_relayed() && self.is_full_of_relayed()));
        let peer = self.all.entry(id).or_insert_with(|| Peer::new(id, address.clone()));
        if peer.connections.is_relayed() && !endpoint.is_relayed() {
            peer.info.address = address.clone();
        }
        peer.connections.opened(connection, endpoint, !has_come);
        peer.reached |= !has_come;
        if crowded || (has_come && peer.leaving) {
            tracing::debug!(peer = %id, %address, "too many peers have come; closing the new connection");
            swarm.close_connection(connection);
        } else if has_come {
            peer.came.push(connection);
            self.make_room(swarm, id);
        }
    }

    /// Forgets a connection, and the peer with its last one.
    pub(super) fn closed(&mut self, id: &PeerId, connection: ConnectionId, is_last: bool) {
        if is_last {
            self.all.remove(id);
        } else if let Some(peer) = self.all.get_mut(id) {
            peer.came.retain(|came| *came != connection);
            peer.connections.closed(connection);
        }
    }

    /// Closes a spare connection, or evicts a peer, if there are more inbound connections than places.
    fn make_room(&mut self, swarm: &mut Swarm<Behaviour>, newcomer: PeerId) {
        let staying = self.all.values().filter(|peer| !peer.leaving);
        if staying.map(|peer| peer.came.len()).sum::<usize>() <= self.max_incoming {
            return;
        }
        if let Some(spare) = self.take_spare() {
            swarm.close_connection(spare);
            return;
        }
        let gossip = &swarm.behaviour().gossip;
        let others = self.all.iter().filter(|(id, _)| **id != newcomer);
        let guests = others.filter(|(_, peer)| !peer.leaving && !peer.reached).map(|(id, peer)| Guest {
            peer: *id,
            network: address::network(&peer.info.address),
            since: peer.since,
            score: gossip.peer_score(id).unwrap_or_default(),
            ping: peer.ping,
            partner: peer.partner.is_some_and(|spoke| spoke.elapsed() < PARTNER_FOR),
        });
        let leaves = eviction::choose(guests.collect(), &self.secret).unwrap_or(newcomer);
        tracing::debug!(peer = %leaves, %newcomer, "all places are taken; a peer leaves for another");
        if let Some(peer) = self.all.get_mut(&leaves) {
            peer.leaving = true;
        }
        // It may have gone already.
        let _ = swarm.disconnect_peer_id(leaves);
    }

    /// A peer with several connections can do with one, or with the one that we opened.
    fn take_spare(&mut self) -> Option<ConnectionId> {
        let has_spare = |peer: &&mut Peer| !peer.leaving && peer.came.len() > usize::from(!peer.reached);
        self.all.values_mut().find(has_spare)?.came.pop()
    }

    /// Whether as many peers as one host may send have come from where this address is.
    fn is_crowded(&self, address: &Multiaddr) -> bool {
        let Some(host) = address::host(address) else { return false };
        let came = self.all.values().filter(|peer| !peer.reached);
        let of_host = came.filter(|peer| address::host(&peer.info.address) == Some(host)).count();
        of_host >= self.max_per_address
    }

    /// Whether half of the places are taken by those who come over relays: one relay could invent any number.
    fn is_full_of_relayed(&self) -> bool {
        let relayed = self.all.values().filter(|peer| peer.connections.is_relayed() && !peer.reached);
        relayed.count() >= (self.max_incoming / 2).max(1)
    }
}
