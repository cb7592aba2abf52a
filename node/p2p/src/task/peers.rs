//! The network task's part in who its peers are: dials and their failures, what peers claim about themselves,
//! bans, and the known peers.

use std::time::{Duration, Instant};

use libp2p::{
    Multiaddr, PeerId,
    core::ConnectedPoint,
    identify,
    swarm::{ConnectionId, DialError, FromSwarm, NetworkBehaviour as _, behaviour::ConnectionEstablished},
};
use sublet_base::{home::write_atomic, wall};
use tokio::{sync::mpsc, task::JoinHandle};

use super::{Peer, Task};
use crate::{
    BanCounters, Inbound,
    address::{self, clean_agent},
    behaviour::{BLAMED, GRAYLIST},
    eviction::{self, Guest},
    inspect::Gossip,
    sync::{Blame, PeerEvent},
};

/// Who has spoken with us of a machine within this time has a lease with us: a buyer's node asks every half minute.
const PARTNER_FOR: Duration = Duration::from_secs(600);

impl Task {
    /// Tells a peer our topics again, after one of several connections to it has failed. Gossipsub tells them on the first connection
    /// only. A peer that crashed and came back before its QUIC connection timed out would never learn them, and send us no order.
    pub(super) fn repeat_subscriptions(&mut self, peer_id: PeerId, connection_id: ConnectionId) {
        // Gossipsub has no call for this but the news of a first connection. Without an address, that changes nothing else.
        let endpoint =
            ConnectedPoint::Listener { local_addr: Multiaddr::empty(), send_back_addr: Multiaddr::empty() };
        let first = ConnectionEstablished {
            peer_id,
            connection_id,
            endpoint: &endpoint,
            failed_addresses: &[],
            other_established: 0,
        };
        Gossip::on_swarm_event(
            &mut self.swarm.behaviour_mut().gossip,
            FromSwarm::ConnectionEstablished(first),
        );
    }

    pub(super) fn on_dial_failure(&mut self, connection: ConnectionId, error: &DialError) {
        let obtained = match error {
            DialError::LocalPeerId { .. } => Some(*self.swarm.local_peer_id()),
            DialError::WrongPeerId { obtained, .. } => Some(*obtained),
            _ => None,
        };
        let failed = self.bootstrap.failed(connection, obtained, Instant::now());
        // Another protocol is dialling the same peer.
        let is_spare = matches!(error, DialError::DialPeerConditionFalse(_));
        if let Some((address, delay)) = failed.filter(|_| !is_spare) {
            tracing::warn!(%address, %error, retry_in_s = delay.as_secs(), "a bootstrap peer does not answer");
        }
    }

    pub(super) fn on_joined(&mut self, peer: PeerId) {
        if let Err(mpsc::error::TrySendError::Full(_)) = self.inbound.try_send(Inbound::PeerJoined(peer)) {
            self.state.joined = Some(peer);
        }
    }

    /// Bans a peer for its gossip.
    pub(super) fn blame(&mut self, blame: Blame) {
        self.blame_for(blame, |banned| &mut banned.gossip);
    }

    /// Sends a peer away that broke a protocol in a way that no honest one does, and keeps it out for a while.
    pub(super) fn blame_for(&mut self, blame: Blame, counter: fn(&mut BanCounters) -> &mut u64) {
        let Some((peer, why)) = blame else { return };
        let forgiven = self.state.bans.add(peer, Instant::now());
        forgiven.into_iter().for_each(|peer| self.forgive(peer));
        let behaviour = self.swarm.behaviour_mut();
        // What it had sent before it went is still coming in.
        if behaviour.banned.block_peer(peer) {
            tracing::info!(%peer, why, "a peer broke the protocol and is banned");
            behaviour.gossip.set_application_score(&peer, BLAMED);
            self.sync.blamed();
            *counter(&mut self.state.banned) += 1;
            self.store.forget(&peer);
        }
    }

    /// Whose time is up may come again.
    pub(super) fn lift_bans(&mut self, now: Instant) {
        self.state.bans.lift(now).into_iter().for_each(|peer| self.forgive(peer));
    }

    fn forgive(&mut self, peer: PeerId) {
        let behaviour = self.swarm.behaviour_mut();
        behaviour.banned.unblock_peer(peer);
        behaviour.gossip.set_application_score(&peer, 0.0);
    }

    /// What gossipsub refuses before we see it is as much of a fault as what we refuse.
    pub(super) fn blame_refused(&mut self) {
        for (peer, count) in self.swarm.behaviour_mut().gossip.inspector.take() {
            let blame = self.gossip.refused(peer, count);
            self.blame(blame);
        }
    }

    /// Gossipsub counts more than we see, as the same forgery sent again and again: who was caught and is not
    /// listened to any more need not stay.
    pub(super) fn send_offenders_away(&mut self, now: Instant) {
        let gossip = &self.swarm.behaviour().gossip;
        let is_graylisted = |peer: &PeerId| gossip.peer_score(peer).is_some_and(|score| score < GRAYLIST);
        let offenders: Vec<PeerId> = self
            .state
            .peers
            .keys()
            .filter(|peer| self.gossip.has_faults(peer, now) && is_graylisted(peer))
            .copied()
            .collect();
        for peer in offenders {
            self.blame(Some((peer, "repeated forgeries".to_owned())));
        }
    }

    /// The driver hears of peers late rather than not at all, unless hundreds come and go in one moment: then
    /// gossip and the peers' own questions have to do.
    pub(super) fn tell(&self, event: PeerEvent) {
        if self.peer_events.try_send(event).is_err() {
            tracing::debug!(?event, "the sync driver is busy");
        }
    }

    pub(super) fn on_identified(&mut self, peer: PeerId, info: identify::Info) {
        let Some(Peer { info: known, reached, .. }) = self.state.peers.get_mut(&peer) else { return };
        let reached = *reached;
        known.agent = clean_agent(&info.agent_version);
        // A peer of another market, or one that only listens in, is no use for routing.
        if !self.discover || !info.protocols.contains(&self.names.kad) {
            return;
        }
        let addresses = info.listen_addrs;
        self.route_to(peer, &addresses);
        self.store.met(peer, addresses, wall::unix_seconds(), reached, Instant::now());
    }

    /// Tells others where a peer is, and no more where it was: of many addresses they try the first.
    fn route_to(&mut self, peer: PeerId, addresses: &[Multiaddr]) {
        let kad = &mut self.swarm.behaviour_mut().kad;
        let here: Vec<Multiaddr> =
            addresses.iter().filter_map(|address| address.clone().with_p2p(peer).ok()).collect();
        for address in &here {
            kad.add_address(&peer, address.clone());
        }
        let known = kad.kbucket(peer).filter(|_| !here.is_empty()).map(|bucket| {
            let its = bucket.iter().filter(|entry| *entry.node.key.preimage() == peer);
            its.flat_map(|entry| entry.node.value.iter().cloned()).collect::<Vec<_>>()
        });
        for address in known.unwrap_or_default().iter().filter(|known| !here.contains(known)) {
            kad.remove_address(&peer, address);
        }
    }

    /// A connection is up, whoever opened it.
    pub(super) fn on_connected(&mut self, id: PeerId, connection: ConnectionId, endpoint: &ConnectedPoint) {
        let address = endpoint.get_remote_address();
        tracing::debug!(peer = %id, %address, "connected");
        self.note_visitor(&id, endpoint);
        let has_come = endpoint.is_listener() || self.is_asked_for(id, connection);
        let crowded =
            has_come && (self.is_crowded(address) || (endpoint.is_relayed() && self.is_full_of_relayed()));
        let peer = self.state.peers.entry(id).or_insert_with(|| Peer::new(id, address.clone()));
        if peer.ways.is_relayed() && !endpoint.is_relayed() {
            peer.info.address = address.clone();
        }
        peer.ways.opened(connection, endpoint, !has_come);
        peer.reached |= !has_come;
        if crowded || (has_come && peer.leaving) {
            tracing::debug!(peer = %id, %address, "too many peers have come; closing the new connection");
            self.swarm.close_connection(connection);
        } else if has_come {
            peer.came.push(connection);
            self.make_room(id);
        }
        self.bootstrap.established(connection, id);
        self.store.connected(&id);
        self.requests.connected(&mut self.swarm, id);
    }

    /// Somebody leaves if more have come than there are places for.
    fn make_room(&mut self, newcomer: PeerId) {
        let staying = self.state.peers.values().filter(|peer| !peer.leaving);
        if staying.map(|peer| peer.came.len()).sum::<usize>() <= self.max_incoming {
            return;
        }
        if let Some(spare) = self.take_spare() {
            self.swarm.close_connection(spare);
            return;
        }
        let gossip = &self.swarm.behaviour().gossip;
        let others = self.state.peers.iter().filter(|(id, _)| **id != newcomer);
        let guests = others.filter(|(_, peer)| !peer.leaving && !peer.reached).map(|(id, peer)| Guest {
            peer: *id,
            network: address::network(&peer.info.address),
            since: peer.since,
            score: gossip.peer_score(id).unwrap_or_default(),
            ping: peer.ping,
            partner: peer.partner.is_some_and(|spoke| spoke.elapsed() < PARTNER_FOR),
        });
        let leaves = eviction::choose(guests.collect(), &self.state.secret).unwrap_or(newcomer);
        tracing::debug!(peer = %leaves, %newcomer, "all places are taken; a peer leaves for another");
        if let Some(peer) = self.state.peers.get_mut(&leaves) {
            peer.leaving = true;
        }
        // It may have gone already.
        let _ = self.swarm.disconnect_peer_id(leaves);
    }

    /// Who has several connections can do with one, or with the one that we opened.
    fn take_spare(&mut self) -> Option<ConnectionId> {
        let has_spare = |peer: &&mut Peer| !peer.leaving && peer.came.len() > usize::from(!peer.reached);
        self.state.peers.values_mut().find(has_spare)?.came.pop()
    }

    /// Whether as many peers as one host may send have come from where this address is.
    fn is_crowded(&self, address: &Multiaddr) -> bool {
        let Some(host) = address::host(address) else { return false };
        let came = self.state.peers.values().filter(|peer| !peer.reached);
        let of_host = came.filter(|peer| address::host(&peer.info.address) == Some(host)).count();
        of_host >= self.max_peers_per_address
    }

    /// Dials the next peer that mDNS has found.
    pub(super) fn dial_lan(&mut self) {
        let peers = &self.state.peers;
        let Some(dial) = self.lan.due(|peer| peers.contains_key(peer)) else { return };
        if let Err(error) = self.swarm.dial(dial) {
            tracing::debug!(%error, "a peer on the local network was not dialled");
        }
    }

    /// Dials a peer of old if there are few.
    pub(super) fn dial_stored(&mut self, now: Instant) {
        let peers = &self.state.peers;
        let reached = peers.values().filter(|peer| peer.reached).count();
        let Some(dial) = self.store.due(now, reached, |peer| peers.contains_key(peer)) else { return };
        if let Err(error) = self.swarm.dial(dial) {
            tracing::debug!(%error, "a stored peer was not dialled");
        }
    }

    /// One write at a time: an older one could end last.
    pub(super) fn save_peers_if_due(&mut self, now: Instant) {
        if self.store.is_save_due(now) && self.state.saving.as_ref().is_none_or(JoinHandle::is_finished) {
            self.save_peers(now);
        }
    }

    /// Writes the known peers down, beside the network's work.
    pub(super) fn save_peers(&mut self, now: Instant) {
        let Some(path) = self.store_path.clone() else { return };
        let Some(text) = self.store.changes(now) else { return };
        self.state.saving = Some(tokio::task::spawn_blocking(move || {
            if let Err(error) = write_atomic(&path, &text, 0o600) {
                tracing::warn!(%error, "cannot write the file of known peers");
            }
        }));
    }
}
