//! The connections of admitted clients. They have limits of their own, and take no place from the market's peers. In a private
//! market, all other connections must be those of members.

use std::{collections::HashMap, sync::Arc, time::Instant};

use alloy_primitives::B256;
use libp2p::{
    PeerId, connection_limits,
    swarm::{ConnectionDenied, ConnectionId, FromSwarm, dummy},
};

use super::admitted::Admitted;
use crate::{inspect::Inspector, node_key};

/// Connections of one key: 32 processes with a relayed and a direct one each, and as many of processes that were killed, which
/// QUIC keeps for 10 s.
const MAX_PER_KEY: usize = 128;

/// Connections of all clients.
const MAX_CONNECTIONS: usize = 256;

/// Stands before the library's limits, and hides the clients' connections from them.
#[derive(Debug)]
pub(crate) struct Clients {
    admitted: Arc<Admitted>,
    members: Option<Arc<Admitted>>,
    /// Also those of peers, because a key may be admitted after it has connected. Bounded by both limits.
    connections: HashMap<ConnectionId, Connection>,
}

#[derive(Debug)]
struct Connection {
    peer: PeerId,
    key: Option<B256>,
    since: Instant,
    /// Its key was admitted when it was made.
    is_client: bool,
    is_relayed: bool,
}

impl Clients {
    pub(crate) fn new(admitted: Arc<Admitted>) -> Self {
        Self { admitted, members: None, connections: HashMap::new() }
    }

    /// The same for a private market, if there are `members`.
    pub(crate) fn among(self, members: Option<Arc<Admitted>>) -> Self {
        Self { members, ..self }
    }

    /// Whether a connection is a client's.
    pub(crate) fn contains(&self, connection: ConnectionId) -> bool {
        self.connections.get(&connection).is_some_and(|connection| connection.is_client)
    }

    /// How many connections a peer has as a client.
    pub(crate) fn count(&self, peer: &PeerId) -> usize {
        self.clients().filter(|connection| connection.peer == *peer).count()
    }

    /// Whether a client is connected over a relay.
    pub(crate) fn has_relayed(&self, peer: &PeerId) -> bool {
        self.clients().any(|connection| connection.peer == *peer && connection.is_relayed)
    }

    /// The connections that must be closed now, because their keys were dismissed after they were made.
    pub(crate) fn take_dismissed(&self, now: Instant) -> Vec<ConnectionId> {
        let lists = self.members.iter().chain([&self.admitted]);
        let dismissed: Vec<_> = lists.flat_map(|list| list.take_dismissed(now)).collect();
        let is_dismissed = |connection: &Connection| {
            dismissed.iter().any(|(key, at)| connection.key == Some(*key) && connection.since <= *at)
        };
        self.connections
            .iter()
            .filter(|(_, connection)| is_dismissed(connection))
            .map(|(id, _)| *id)
            .collect()
    }

    fn clients(&self) -> impl Iterator<Item = &Connection> {
        self.connections.values().filter(|connection| connection.is_client)
    }
}

impl Inspector<connection_limits::Behaviour> for Clients {
    fn on_established(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        verdict: Result<dummy::ConnectionHandler, ConnectionDenied>,
    ) -> Result<dummy::ConnectionHandler, ConnectionDenied> {
        // Taken before the key is looked up, so that a dismissal at this moment covers the connection.
        let since = Instant::now();
        let key = node_key(&peer);
        let is_client = key.is_some_and(|key| self.admitted.contains(key));
        if !is_client {
            if self.members.as_ref().is_some_and(|members| !key.is_some_and(|key| members.contains(key))) {
                tracing::debug!(%peer, "refusing a peer that is no member");
                return Err(ConnectionDenied::new("no member of this market"));
            }
            verdict?;
        } else if self.count(&peer) >= MAX_PER_KEY || self.clients().count() >= MAX_CONNECTIONS {
            // The newcomer is refused: closing an older connection could end a session.
            tracing::debug!(%peer, "clients have too many connections; refusing another");
            return Err(ConnectionDenied::new("clients have too many connections"));
        }
        self.connections.insert(connection, Connection { peer, key, since, is_client, is_relayed: false });
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: &FromSwarm<'_>) -> bool {
        let ended = match event {
            FromSwarm::ConnectionEstablished(new) => {
                if let Some(connection) = self.connections.get_mut(&new.connection_id) {
                    connection.is_relayed = new.endpoint.is_relayed();
                }
                return !self.contains(new.connection_id);
            }
            FromSwarm::ConnectionClosed(closed) => closed.connection_id,
            // Another protocol may have refused it.
            FromSwarm::ListenFailure(failed) => failed.connection_id,
            FromSwarm::DialFailure(failed) => failed.connection_id,
            _ => return true,
        };
        self.connections.remove(&ended);
        true
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, time::Duration};

    use libp2p::identity::Keypair;

    use super::*;

    fn peers<const N: usize>() -> [PeerId; N] {
        [(); N].map(|()| Keypair::generate_ed25519().public().to_peer_id())
    }

    fn keys(peers: &[PeerId]) -> BTreeSet<B256> {
        peers.iter().filter_map(node_key).collect()
    }

    /// How many of so many connections are let in while all places of peers are taken.
    fn connect(clients: &mut Clients, peer: PeerId, count: usize) -> usize {
        let is_let_in = |_: &usize| {
            let id = ConnectionId::new_unchecked(clients.connections.len());
            clients.on_established(id, peer, Err(ConnectionDenied::new("full"))).is_ok()
        };
        (0..count).filter(is_let_in).count()
    }

    #[test]
    fn a_full_node_takes_clients_up_to_their_own_limits() {
        let [first, second, third, stranger] = peers();
        let mut clients = Clients::new(Arc::default());
        clients.admitted.replace(keys(&[first, second, third]));
        assert_eq!(connect(&mut clients, stranger, 1), 0);
        assert_eq!(connect(&mut clients, first, 1_000), MAX_PER_KEY);
        assert_eq!(connect(&mut clients, second, 1_000), MAX_CONNECTIONS - MAX_PER_KEY);
        assert_eq!(connect(&mut clients, third, 1), 0);
    }

    #[test]
    fn a_private_market_takes_members_and_the_nodes_own_clients_and_drops_who_is_removed() {
        let [member, client, outsider] = peers();
        let members = Arc::<Admitted>::default();
        members.replace(keys(&[member]));
        let mut clients = Clients::new(Arc::default()).among(Some(Arc::clone(&members)));
        clients.admitted.replace(keys(&[client]));
        let taken = [(0, member), (1, client), (2, outsider)].map(|(id, peer)| {
            clients
                .on_established(ConnectionId::new_unchecked(id), peer, Ok(dummy::ConnectionHandler))
                .is_ok()
        });
        assert_eq!(taken, [true, true, false]);
        members.replace(BTreeSet::new());
        let later = Instant::now() + Duration::from_secs(60);
        assert_eq!(clients.take_dismissed(later), [ConnectionId::new_unchecked(0)]);
    }

    #[test]
    fn a_dismissal_covers_a_connection_that_was_made_before_its_key_was_admitted() {
        let [early, other] = peers();
        let mut clients = Clients::new(Arc::default());
        let id = ConnectionId::new_unchecked(0);
        assert!(clients.on_established(id, early, Ok(dummy::ConnectionHandler)).is_ok());
        clients.admitted.replace(keys(&[early, other]));
        assert_eq!(connect(&mut clients, other, 1), 1);
        clients.admitted.replace(keys(&[other]));
        assert_eq!(clients.take_dismissed(Instant::now() + Duration::from_secs(60)), [id]);
    }
}
