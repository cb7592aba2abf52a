//! The open connections to one peer, direct and relayed.

use std::{
    net::IpAddr,
    time::{Duration, Instant},
};

use libp2p::{Multiaddr, core::ConnectedPoint, multiaddr::Protocol, swarm::ConnectionId};

use crate::address;

/// A relayed connection ends when a direct one has lasted for this time: what was asked over it is answered by then. One that
/// has carried a stream to a machine stays, or a login would end that began a moment too early.
const DETOUR_FOR: Duration = Duration::from_secs(5);

/// A peer has four connections at most.
#[derive(Debug, Default)]
pub(super) struct Connections {
    relayed: Vec<ConnectionId>,
    direct: Vec<ConnectionId>,
    /// The peer's address on each direct connection, the newest last.
    hosts: Vec<(ConnectionId, IpAddr)>,
    direct_since: Option<Instant>,
    /// The last direct connection that we chose to open, and where to.
    dialled: Option<(ConnectionId, Multiaddr)>,
}

impl Connections {
    pub(super) fn is_relayed(&self) -> bool {
        self.direct.is_empty() && !self.relayed.is_empty()
    }

    pub(super) fn has_relayed(&self) -> bool {
        !self.relayed.is_empty()
    }

    /// The address that a connection leads to, if it is the last direct one that we chose to open.
    pub(super) fn dialled(&self, connection: ConnectionId) -> Option<&Multiaddr> {
        self.dialled.as_ref().filter(|(dialled, _)| *dialled == connection).map(|(_, address)| address)
    }

    /// The relayed connections that a direct one has replaced.
    pub(super) fn detours(&self, now: Instant) -> &[ConnectionId] {
        if self.direct_since.is_some_and(|since| since + DETOUR_FOR <= now) { &self.relayed } else { &[] }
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
    pub(super) fn is_only_direct(&self, connection: ConnectionId) -> bool {
        self.direct == [connection]
    }

    /// The connections from another address than the newest one, within its address family.
    pub(super) fn at_former_addresses(&self) -> Vec<ConnectionId> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_address_of_the_same_family_outdates_a_connection() {
        let former = |hosts: &[&str]| {
            let mut connections = Connections::default();
            for (number, host) in hosts.iter().enumerate() {
                let send_back_addr = format!("{host}/tcp/4001").parse().unwrap();
                let endpoint = ConnectedPoint::Listener { local_addr: Multiaddr::empty(), send_back_addr };
                connections.opened(ConnectionId::new_unchecked(number), &endpoint, false);
            }
            connections.at_former_addresses()
        };
        assert_eq!(former(&["/ip4/192.0.2.1", "/ip4/192.0.2.2"]), [ConnectionId::new_unchecked(0)]);
        assert_eq!(former(&["/ip4/192.0.2.1", "/ip4/192.0.2.1"]), []);
        assert_eq!(former(&["/ip4/192.0.2.1", "/ip6/2001:db8::1"]), []);
    }
}
