//! The network task's part in being reached: reservations on relays, serving as one, and direct connections in place of
//! relayed ones.

use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

use libp2p::{
    Multiaddr, PeerId, autonat,
    core::{ConnectedPoint, transport::ListenerId},
    dcutr, identify,
    multiaddr::Protocol,
    relay::{self, HOP_PROTOCOL_NAME},
    swarm::ConnectionId,
    upnp,
};

use super::{Peer, Task};
use crate::{
    address,
    reach::{
        Allowance, Contacted, Reach, ReachEvent, ReachStatus, Reachable, RelayCounters, Relays,
        RouterSettings, Sight, is_direct, is_public,
    },
};

/// How often it is looked at whether others reach this node.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// A connection that shows a peer that it is reached ends after this time, unless it is the only direct one. As the newest, it
/// is also the one that a stream to a machine takes meanwhile: then it stays.
const DIAL_BACK_FOR: Duration = Duration::from_secs(3);

/// A relayed connection ends when a direct one has lasted for this time: what was asked over it is answered by then. One that
/// has carried a stream to a machine stays, or a login would end that began a moment too early.
const DETOUR_FOR: Duration = Duration::from_secs(5);

/// What the task keeps about routers.
pub(crate) struct Routers {
    settings: RouterSettings,
    sight: Sight,
    relays: Relays,
    relay: RelayCounters,
    /// What others carry through this node.
    relayed: Arc<Allowance>,
    contacted: Arc<Contacted>,
    /// Peers that have a reservation here. Bounded by the reservations.
    guests: HashSet<PeerId>,
    serves: bool,
    punched: u64,
    not_punched: u64,
    /// Connections that show others that they are reached, and when they end. Bounded by the limit of connections.
    dial_backs: VecDeque<(Instant, PeerId, ConnectionId)>,
    look_at: Instant,
}

impl Routers {
    pub(crate) fn new(settings: RouterSettings, relayed: Arc<Allowance>, contacted: Arc<Contacted>) -> Self {
        Self {
            settings,
            sight: Sight::default(),
            relays: Relays::default(),
            relay: RelayCounters::default(),
            relayed,
            contacted,
            guests: HashSet::new(),
            serves: false,
            punched: 0,
            not_punched: 0,
            dial_backs: VecDeque::new(),
            look_at: Instant::now(),
        }
    }

    /// Notes what others got here. That a reservation is closed is said of every connection that ends, so reservations are
    /// counted by who is there.
    fn count(&mut self, event: &relay::Event) {
        use relay::Event;
        let relay = &mut self.relay;
        match event {
            Event::ReservationReqAccepted { src_peer_id, renewed } => {
                self.guests.insert(*src_peer_id);
                relay.reservations_granted += u64::from(!renewed);
            }
            Event::ReservationReqDenied { .. } => relay.reservations_refused += 1,
            Event::ReservationTimedOut { src_peer_id } => {
                self.guests.remove(src_peer_id);
            }
            Event::CircuitReqAccepted { .. } => {
                relay.circuits += 1;
                relay.circuits_granted += 1;
            }
            Event::CircuitReqDenied { .. } => relay.circuits_refused += 1,
            Event::CircuitClosed { .. } => relay.circuits = relay.circuits.saturating_sub(1),
            _ => {}
        }
    }
}

/// The ways to a peer: four connections at most.
#[derive(Debug, Default)]
pub(super) struct Ways {
    relayed: Vec<ConnectionId>,
    direct: Vec<ConnectionId>,
    /// The peer's address on each direct connection, the newest last.
    hosts: Vec<(ConnectionId, std::net::IpAddr)>,
    direct_since: Option<Instant>,
    /// The last direct connection that we chose to open, and where to.
    dialled: Option<(ConnectionId, Multiaddr)>,
}

impl Ways {
    pub(super) fn is_relayed(&self) -> bool {
        self.direct.is_empty() && !self.relayed.is_empty()
    }

    pub(super) fn opened(&mut self, connection: ConnectionId, endpoint: &ConnectedPoint, is_chosen: bool) {
        if endpoint.is_relayed() {
            self.relayed.push(connection);
            return;
        }
        self.direct.push(connection);
        self.hosts.extend(address::ip(endpoint.get_remote_address()).map(|host| (connection, host)));
        self.direct_since.get_or_insert_with(Instant::now);
        if is_chosen {
            self.dialled = Some((connection, bare(endpoint.get_remote_address())));
        }
    }

    /// Whether there is another connection than this one.
    pub(super) fn are_more_than(&self, one: ConnectionId) -> bool {
        self.relayed.iter().chain(&self.direct).any(|open| *open != one)
    }

    /// Whether this connection is the only one that leads over no relay.
    fn is_only_direct(&self, connection: ConnectionId) -> bool {
        self.direct == [connection]
    }

    /// The connections from another address than the newest one, within its address family.
    fn at_former_addresses(&self) -> Vec<ConnectionId> {
        let Some((_, newest)) = self.hosts.last() else { return Vec::new() };
        let former =
            self.hosts.iter().filter(|(_, host)| host != newest && host.is_ipv4() == newest.is_ipv4());
        former.map(|(connection, _)| *connection).collect()
    }

    pub(super) fn closed(&mut self, connection: ConnectionId) {
        self.hosts.retain(|(open, _)| *open != connection);
        self.relayed.retain(|open| *open != connection);
        self.direct.retain(|open| *open != connection);
        self.dialled.take_if(|(open, _)| *open == connection);
        if self.direct.is_empty() {
            self.direct_since = None;
        }
    }
}

/// An address without the peer's id.
fn bare(address: &Multiaddr) -> Multiaddr {
    address.iter().filter(|part| !matches!(part, Protocol::P2p(_))).collect()
}

impl Task {
    fn reach(&mut self) -> &mut Reach {
        &mut self.swarm.behaviour_mut().reach
    }

    /// Whether a peer asked for a connection that we dialled: then it is as if it had come to us.
    pub(super) fn is_asked_for(&mut self, peer: PeerId, connection: ConnectionId) -> bool {
        let reach = self.reach();
        let shows = reach.dial_back.inspector.contains(connection);
        let is_punched = reach.punch.inspector.contains(connection);
        if shows {
            self.routers.dial_backs.push_back((Instant::now() + DIAL_BACK_FOR, peer, connection));
        }
        shows || is_punched
    }

    /// Whether half of the places are taken by those who come over relays: one relay could invent any number.
    pub(super) fn is_full_of_relayed(&self) -> bool {
        let relayed = self.state.peers.values().filter(|peer| peer.ways.is_relayed() && !peer.reached);
        relayed.count() >= (self.max_incoming / 2).max(1)
    }

    /// Somebody from elsewhere came to us directly: everybody can.
    pub(super) fn note_visitor(&mut self, peer: &PeerId, endpoint: &ConnectedPoint) {
        let remote = endpoint.get_remote_address();
        let meets_on_relay = self.state.peers.get(peer).is_some_and(|peer| !peer.ways.relayed.is_empty());
        if !endpoint.is_listener() || meets_on_relay || !is_public(remote) || !self.external.is_empty() {
            return;
        }
        if let Some(host) = address::ip(remote).filter(|host| self.routers.contacted.is_stranger(*host)) {
            self.routers.sight.let_in(host);
        }
        let is_v4 = |address: &Multiaddr| address::ip(address).map(|ip| ip.is_ipv4());
        let own = self.swarm.listeners().filter(|own| is_public(own) && is_v4(own) == is_v4(remote));
        for address in own.cloned().collect::<Vec<_>>() {
            self.swarm.add_external_address(address);
        }
    }

    /// A peer says what it speaks and where it sees us.
    pub(super) fn note_identity(&mut self, peer: PeerId, connection: ConnectionId, info: &identify::Info) {
        let Some(Peer { ways, .. }) = self.state.peers.get(&peer) else { return };
        let Some((_, address)) = ways.dialled.as_ref().filter(|(dialled, _)| *dialled == connection) else {
            return;
        };
        let serves = info.protocols.contains(&HOP_PROTOCOL_NAME);
        self.routers.relays.offers(peer, serves.then(|| address.clone()));
        self.routers.sight.seen(peer, info.observed_addr.clone());
    }

    /// A peer has gone.
    pub(super) fn forget_ways(&mut self, peer: &PeerId) {
        self.routers.sight.left(peer);
        self.routers.relays.offers(*peer, None);
        self.routers.guests.remove(peer);
    }

    /// Whether a listener that has closed was our reservation on a relay.
    pub(super) fn is_reservation_lost(&mut self, listener: ListenerId) -> bool {
        let lost = self.routers.relays.closed(listener, Instant::now());
        if let Some(relay) = lost {
            tracing::info!(%relay, "the reservation on a relay is gone");
            self.reach().client.inspector.closed(&relay);
        }
        lost.is_some()
    }

    pub(super) fn on_reach(&mut self, event: ReachEvent) {
        match event {
            ReachEvent::Client(relay::client::Event::ReservationReqAccepted {
                relay_peer_id,
                renewal,
                ..
            }) => {
                self.routers.relays.granted(&relay_peer_id);
                if !renewal {
                    tracing::info!(relay = %relay_peer_id, "others reach this node through a relay");
                }
            }
            ReachEvent::Relay(event) => {
                if let relay::Event::ReservationReqAccepted { src_peer_id, renewed: false } = &event {
                    self.close_former_reservations(src_peer_id);
                }
                self.routers.count(&event);
            }
            ReachEvent::Punch(dcutr::Event { remote_peer_id: peer, result }) => match result {
                Ok(_) => self.routers.punched += 1,
                Err(error) => {
                    tracing::debug!(%peer, %error, "the connection to a peer stays on a relay");
                    self.routers.not_punched += 1;
                }
            },
            ReachEvent::Probe(autonat::v2::client::Event { tested_addr, result, .. }) => {
                tracing::debug!(address = %tested_addr, ?result, "a peer has tried to connect to this node");
                self.routers.sight.tested(&tested_addr, result.is_ok());
            }
            ReachEvent::Upnp(upnp::Event::NewExternalAddr { external_addr, .. }) => {
                address::ip(&external_addr).into_iter().for_each(|ip| self.routers.sight.let_in(ip));
                tracing::info!(address = %external_addr, "the router has opened a port for this node");
            }
            ReachEvent::Client(_) | ReachEvent::DialBack(_) | ReachEvent::Upnp(_) => {}
        }
    }

    /// A peer whose address has changed reserves again, while its old connection takes up to 40 s to time out. `libp2p-relay`
    /// would lead circuits to either reservation at random.
    fn close_former_reservations(&mut self, peer: &PeerId) {
        let known = self.state.peers.get(peer).filter(|_| self.routers.guests.contains(peer));
        for connection in known.map(|known| known.ways.at_former_addresses()).unwrap_or_default() {
            if !self.may_carry(peer, connection) {
                self.swarm.close_connection(connection);
            }
        }
    }

    /// Looks for relays where others do not reach this node, and serves as one where they do.
    pub(super) fn keep_reachable(&mut self, now: Instant) {
        self.close_spare_connections(now);
        self.dial_once_more(now);
        if now < self.routers.look_at {
            return;
        }
        self.routers.look_at = now + LOOK_EVERY;
        if self.external.is_empty() {
            let outdated = |address: &&Multiaddr| self.routers.sight.is_outdated(address);
            for address in self.swarm.external_addresses().filter(outdated).cloned().collect::<Vec<_>>() {
                self.swarm.remove_external_address(&address);
            }
        }
        let reachable = self.reachable();
        self.serve(self.routers.settings.serve.decide(reachable.is_yes()));
        let seeks = self.routers.settings.seek.decide(reachable.is_no());
        for listener in self.routers.relays.spare(seeks, now) {
            // The connection stays: it may carry sessions.
            self.swarm.remove_listener(listener);
        }
        if seeks && let Some((relay, address)) = self.routers.relays.next(now) {
            let at = address.clone().with(Protocol::P2p(relay)).with(Protocol::P2pCircuit);
            match self.swarm.listen_on(at) {
                Ok(listener) => self.routers.relays.asked(relay, &address, listener, now),
                Err(error) => {
                    tracing::debug!(%relay, %error, "a relay cannot be asked for a reservation");
                    self.routers.relays.failed(relay, now);
                }
            }
        }
    }

    fn serve(&mut self, serves: bool) {
        if std::mem::replace(&mut self.routers.serves, serves) == serves {
            return;
        }
        // Who gets a reservation is told where the relay is.
        if serves && !self.swarm.external_addresses().any(is_direct) {
            let own: Vec<Multiaddr> = self.swarm.listeners().filter(|own| is_direct(own)).cloned().collect();
            own.into_iter().for_each(|address| self.swarm.add_external_address(address));
        }
        let status = if serves { relay::Status::Enable } else { relay::Status::Disable };
        self.reach().relay.set_status(Some(status));
        tracing::debug!(serves, "whether others are reached through this node");
    }

    /// Ends connections that have served their purpose.
    fn close_spare_connections(&mut self, now: Instant) {
        while let Some((_, peer, connection)) = self.routers.dial_backs.pop_front_if(|(end, ..)| *end <= now)
        {
            // Two that met on a relay have no better one: the other side takes it for what it is, a direct connection.
            let is_only =
                self.state.peers.get(&peer).is_some_and(|peer| peer.ways.is_only_direct(connection));
            if !is_only && !self.may_carry(&peer, connection) {
                self.swarm.close_connection(connection);
            }
        }
        let is_settled = |peer: &Peer| peer.ways.direct_since.is_some_and(|since| since + DETOUR_FOR <= now);
        let settled = self.state.peers.iter().filter(|(_, peer)| is_settled(peer));
        let detours = settled.flat_map(|(id, peer)| peer.ways.relayed.iter().map(move |way| (id, *way)));
        let spare = detours.filter(|(peer, way)| !self.may_carry(peer, *way));
        let detours: Vec<ConnectionId> = spare.map(|(_, way)| way).collect();
        for connection in detours {
            self.swarm.close_connection(connection);
        }
    }

    /// Whether a stream to a machine, or one of a machine that moves, may be open on a connection.
    fn may_carry(&self, peer: &PeerId, connection: ConnectionId) -> bool {
        let behaviour = self.swarm.behaviour();
        [&behaviour.tunnel, &behaviour.migration].iter().any(|streams| streams.may_carry(peer, connection))
    }

    /// Dials those behind routers who did not get through to us when both tried at once.
    fn dial_once_more(&mut self, now: Instant) {
        let (peers, punch) = (&self.state.peers, &mut self.swarm.behaviour_mut().reach.punch.inspector);
        let is_relayed = |peer: &PeerId| peers.get(peer).is_some_and(|peer| peer.ways.is_relayed());
        for dial in punch.due(now, is_relayed) {
            if let Err(error) = self.swarm.dial(dial) {
                tracing::debug!(%error, "a peer behind a router was not dialled again");
            }
        }
    }

    fn reachable(&self) -> Reachable {
        if !self.external.is_empty() {
            return Reachable::Announced;
        }
        let listen: Vec<Multiaddr> = self.swarm.listeners().cloned().collect();
        let proven: Vec<Multiaddr> = self.swarm.external_addresses().cloned().collect();
        self.routers.sight.judge(&listen, &proven)
    }

    pub(super) fn reach_status(&self) -> ReachStatus {
        let routers = &self.routers;
        ReachStatus {
            reachable: self.reachable(),
            mapping: routers.sight.mapping(),
            relays: routers.relays.held(),
            known_relays: routers.relays.count(),
            serves: routers.serves,
            relay: RelayCounters {
                reservations: routers.guests.len(),
                bytes: routers.relayed.carried(),
                ..routers.relay
            },
            punched: routers.punched,
            not_punched: routers.not_punched,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_address_of_the_same_family_outdates_a_connection() {
        let former = |hosts: &[&str]| {
            let mut ways = Ways::default();
            for (number, host) in hosts.iter().enumerate() {
                let send_back_addr = format!("{host}/tcp/4001").parse().unwrap();
                let endpoint = ConnectedPoint::Listener { local_addr: Multiaddr::empty(), send_back_addr };
                ways.opened(ConnectionId::new_unchecked(number), &endpoint, false);
            }
            ways.at_former_addresses()
        };
        assert_eq!(former(&["/ip4/192.0.2.1", "/ip4/192.0.2.2"]), [ConnectionId::new_unchecked(0)]);
        assert_eq!(former(&["/ip4/192.0.2.1", "/ip4/192.0.2.1"]), []);
        assert_eq!(former(&["/ip4/192.0.2.1", "/ip6/2001:db8::1"]), []);
    }
}
