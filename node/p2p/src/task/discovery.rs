//! Finding peers and being found: bootstrap peers, mDNS, the file of known peers, and the routing table.

use std::{path::PathBuf, time::Instant};

use libp2p::{
    Multiaddr, PeerId, Swarm, identify, kad,
    swarm::{ConnectionId, DialError},
};
use sublet_base::{home::write_atomic, wall};
use tokio::task::JoinHandle;

use super::peers::Peers;
use crate::{
    P2pConfig,
    behaviour::Behaviour,
    bootstrap::Bootstrap,
    lan::Lan,
    peer_records::OwnRecord,
    peer_store::{self, PeerStore},
};

/// Decides whom to dial, and publishes where peers and this node are reached.
pub(crate) struct Discovery {
    pub(super) bootstrap: Bootstrap,
    pub(super) lan: Lan,
    pub(super) store: PeerStore,
    /// Where the store is kept, if it is.
    store_path: Option<PathBuf>,
    /// The last write of the store.
    saving: Option<JoinHandle<()>>,
    /// Whether peers of peers are met.
    discover: bool,
    record: OwnRecord,
}

impl Discovery {
    /// Loads the peers that were found before this start.
    pub(crate) fn new(config: &P2pConfig) -> Self {
        let stored = config.peer_store.as_deref().map(peer_store::load).unwrap_or_default();
        let now = Instant::now();
        Self {
            bootstrap: Bootstrap::new(config.keypair.public().to_peer_id(), &config.bootstrap, now),
            lan: Lan::default(),
            store: PeerStore::new(stored, config.stored_peers, now),
            store_path: config.peer_store.clone(),
            saving: None,
            discover: config.discover,
            record: OwnRecord::new(config.keypair.clone(), now),
        }
    }

    /// Dials the bootstrap peers that are due, the next peer from mDNS, and a stored peer if few were reached.
    pub(super) fn dial(&mut self, swarm: &mut Swarm<Behaviour>, peers: &Peers, now: Instant) {
        for dial in self.bootstrap.due(now) {
            let connection = dial.connection_id();
            if let Err(error) = swarm.dial(dial) {
                self.on_dial_failure(*swarm.local_peer_id(), connection, &error);
            }
        }
        let is_connected = |peer: &PeerId| peers.get(peer).is_some();
        if let Some(Err(error)) = self.lan.due(is_connected).map(|dial| swarm.dial(dial)) {
            tracing::debug!(%error, "a peer on the local network was not dialled");
        }
        if let Some(Err(error)) =
            self.store.due(now, peers.reached(), is_connected).map(|dial| swarm.dial(dial))
        {
            tracing::debug!(%error, "a stored peer was not dialled");
        }
    }

    pub(super) fn on_dial_failure(&mut self, own: PeerId, connection: ConnectionId, error: &DialError) {
        let obtained = match error {
            DialError::LocalPeerId { .. } => Some(own),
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

    /// Adds a peer of this market to the routing table and the store. It was `reached` if this node dialled it.
    pub(super) fn met(
        &mut self,
        swarm: &mut Swarm<Behaviour>,
        peer: PeerId,
        info: identify::Info,
        reached: bool,
    ) {
        if self.discover {
            route_to(swarm, peer, &info.listen_addrs);
            self.store.met(peer, info.listen_addrs, wall::unix_seconds(), reached, Instant::now());
        }
    }

    /// Publishes this node's signed addresses if they have changed.
    pub(super) fn publish_record(&mut self, swarm: &mut Swarm<Behaviour>, peers: &Peers, now: Instant) {
        if !self.discover || peers.iter().next().is_none() {
            return;
        }
        let Some(record) = self.record.due(swarm.external_addresses(), now) else { return };
        // A peer that does not store it now gets it with the next renewal.
        if let Err(error) = swarm.behaviour_mut().kad.put_record(record, kad::Quorum::One) {
            tracing::debug!(%error, "the node's own record is not given out");
        }
    }

    /// One write at a time: an older one could end last.
    pub(super) fn save_if_due(&mut self, now: Instant) {
        if self.store.is_save_due(now) && self.saving.as_ref().is_none_or(JoinHandle::is_finished) {
            self.save(now);
        }
    }

    /// Writes the known peers down, beside the network's work.
    pub(super) fn save(&mut self, now: Instant) {
        let Some(path) = self.store_path.clone() else { return };
        let Some(text) = self.store.changes(now) else { return };
        self.saving = Some(tokio::task::spawn_blocking(move || {
            if let Err(error) = write_atomic(&path, &text, 0o600) {
                tracing::warn!(%error, "cannot write the file of known peers");
            }
        }));
    }
}

/// Replaces a peer's addresses in the routing table. Old ones must go, because others try the first of many.
fn route_to(swarm: &mut Swarm<Behaviour>, peer: PeerId, addresses: &[Multiaddr]) {
    let kad = &mut swarm.behaviour_mut().kad;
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
