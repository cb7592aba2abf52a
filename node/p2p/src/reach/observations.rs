//! What this node knows of its own reachability: what the peers that it dialled see of it, and whether those that
//! dialled it on request got through. Pure.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    net::IpAddr,
};

use libp2p::{Multiaddr, PeerId, autonat, multiaddr::Protocol, swarm::FromSwarm};
use sublet_base::reach::Reach as Distance;

use super::status::{Mapping, Reachable};
use crate::{address, inspect::Inspector};

/// Addresses that others are asked to dial, as long as the node runs: the library forgets none.
const MAX_CANDIDATES: usize = 256;

/// Failed tests that are remembered.
const MAX_FAILURES: usize = 16;

/// Whether an address leads to the node itself and not to a relay.
pub(crate) fn is_direct(address: &Multiaddr) -> bool {
    !address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// Whether everybody could dial an address, by its form.
pub(crate) fn is_public(address: &Multiaddr) -> bool {
    is_direct(address) && address::ip(address).is_some_and(|ip| Distance::of(ip) == Distance::Everywhere)
}

/// The transport of an address, as `tcp` or `udp`, and its port.
fn port(address: &Multiaddr) -> Option<(bool, u16)> {
    address.iter().find_map(|part| match part {
        Protocol::Tcp(port) => Some((true, port)),
        Protocol::Udp(port) => Some((false, port)),
        _ => None,
    })
}

/// Bounds what others are asked to dial: a peer names these addresses.
#[derive(Debug, Default)]
pub(crate) struct Candidates(HashSet<Multiaddr>);

impl Inspector<autonat::v2::client::Behaviour> for Candidates {
    fn on_swarm_event(&mut self, event: &FromSwarm<'_>) -> bool {
        let FromSwarm::NewExternalAddrCandidate(candidate) = event else { return true };
        let address = candidate.addr;
        // On one host there is no router.
        let is_worth_it = address::ip(address).is_some_and(|ip| Distance::of(ip) > Distance::Host);
        is_worth_it
            && is_direct(address)
            && (self.0.contains(address) || self.0.len() < MAX_CANDIDATES && self.0.insert(address.clone()))
    }
}

/// The evidence for and against this node being reachable.
#[derive(Debug, Default)]
pub(crate) struct Observations {
    /// Where the connected peers that we dialled see us, one each. Bounded by the limit of connections.
    seen: HashMap<PeerId, Multiaddr>,
    /// Where we were not reached, the latest last.
    failed: VecDeque<Multiaddr>,
    /// Whether the router lets strangers in, over IPv4 and over IPv6.
    lets_in: [bool; 2],
}

impl Observations {
    /// The router has let a stranger in, or has opened a port, over the protocol of this address.
    pub(crate) fn let_in(&mut self, over: IpAddr) {
        self.lets_in[usize::from(over.is_ipv6())] = true;
    }

    /// `peer`, which we have dialled, sees us at an address.
    pub(crate) fn seen(&mut self, peer: PeerId, at: Multiaddr) {
        self.seen.insert(peer, at);
    }

    /// A peer is gone.
    pub(crate) fn left(&mut self, peer: &PeerId) {
        self.seen.remove(peer);
    }

    /// A peer was asked to dial us there.
    pub(crate) fn tested(&mut self, address: &Multiaddr, was_reached: bool) {
        self.failed.retain(|failed| failed != address);
        if !was_reached {
            self.failed.push_back(address.clone());
        }
        if self.failed.len() > MAX_FAILURES {
            self.failed.pop_front();
        }
    }

    /// Whether an address was ours once and is not any more: nobody sees us there, but elsewhere.
    pub(crate) fn is_outdated(&self, address: &Multiaddr) -> bool {
        let same_kind = |ip: &IpAddr, other: &IpAddr| ip.is_ipv4() == other.is_ipv4();
        let Some(ip) = address::ip(address).filter(|_| is_public(address)) else { return false };
        let mut seen =
            self.seen.values().filter_map(address::ip).filter(|seen| same_kind(seen, &ip)).peekable();
        seen.peek().is_some() && seen.all(|seen| seen != ip)
    }

    /// Whether others reach us, which listens on `listen` and was reached at `proven`. Who is behind a router was reached by
    /// peers that it knows, which says nothing of strangers.
    pub(crate) fn judge(&self, listen: &[Multiaddr], proven: &[Multiaddr]) -> Reachable {
        let own: HashSet<IpAddr> = listen.iter().filter(|at| is_direct(at)).filter_map(address::ip).collect();
        let by_all = |at: &&Multiaddr| {
            let ip = address::ip(at).filter(|_| is_public(at));
            ip.is_some_and(|ip| own.contains(&ip) || self.lets_in[usize::from(ip.is_ipv6())])
        };
        if let Some(address) = proven.iter().find(by_all) {
            return Reachable::Proven { address: address.clone() };
        }
        if let Some(address) = self.failed.back() {
            return Reachable::TestFailed { address: address.clone() };
        }
        let translated =
            |at: &&Multiaddr| is_public(at) && address::ip(at).is_some_and(|ip| !own.contains(&ip));
        match self.seen.values().find(translated) {
            Some(address) => Reachable::Translated { address: address.clone() },
            None => Reachable::Unknown,
        }
    }

    /// How the router chooses ports, if two peers at different places say enough.
    pub(crate) fn mapping(&self) -> Mapping {
        let mut ports: HashMap<bool, HashSet<(Option<IpAddr>, u16)>> = HashMap::new();
        let mut reports: HashMap<bool, usize> = HashMap::new();
        for address in self.seen.values().filter(|address| is_public(address)) {
            let Some((transport, port)) = port(address) else { continue };
            ports.entry(transport).or_default().insert((address::ip(address), port));
            *reports.entry(transport).or_default() += 1;
        }
        let compared = || ports.iter().filter(|(transport, _)| reports.get(transport) > Some(&1));
        match (compared().count(), compared().any(|(_, ports)| ports.len() > 1)) {
            (0, _) => Mapping::Unknown,
            (_, true) => Mapping::PerPeer,
            (_, false) => Mapping::Stable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Multiaddr {
        text.parse().unwrap()
    }

    #[test]
    fn a_router_is_noticed_by_what_others_see() {
        let listen = [at("/ip4/192.168.1.5/tcp/4001")];
        let mut observed = Observations::default();
        assert!(matches!(observed.judge(&listen, &[]), Reachable::Unknown));
        let peer = PeerId::random();
        observed.seen(peer, at("/ip4/203.0.113.7/tcp/4001"));
        assert!(matches!(observed.judge(&listen, &[]), Reachable::Translated { .. }));
        assert!(matches!(observed.judge(&[at("/ip4/203.0.113.7/tcp/4001")], &[]), Reachable::Unknown));
        observed.tested(&at("/ip4/203.0.113.7/tcp/4001"), false);
        assert!(matches!(observed.judge(&listen, &[]), Reachable::TestFailed { .. }));
        let on_relay = at(&format!("/ip4/198.51.100.1/tcp/1/p2p/{peer}/p2p-circuit"));
        assert!(matches!(observed.judge(&listen, &[on_relay]), Reachable::TestFailed { .. }));
        let proven = [at("/ip4/203.0.113.7/tcp/4001")];
        assert!(matches!(observed.judge(&proven, &proven), Reachable::Proven { .. }), "there is no router");
        assert!(observed.judge(&listen, &proven).is_no(), "some routers let in whoever was written to");
        observed.let_in([198, 51, 100, 9].into());
        assert!(matches!(observed.judge(&listen, &proven), Reachable::Proven { .. }));
        assert!(!observed.is_outdated(&proven[0]));
        observed.seen(peer, at("/ip4/203.0.113.99/tcp/4001"));
        assert!(observed.is_outdated(&proven[0]), "the provider of access gave us another address");
        observed.left(&peer);
        assert!(!observed.is_outdated(&proven[0]), "nobody is there to tell");
    }

    #[test]
    fn two_peers_tell_how_a_router_maps_ports() {
        let mut observed = Observations::default();
        observed.seen(PeerId::random(), at("/ip4/203.0.113.7/tcp/4001"));
        assert_eq!(observed.mapping(), Mapping::Unknown);
        observed.seen(PeerId::random(), at("/ip4/203.0.113.7/tcp/4001"));
        assert_eq!(observed.mapping(), Mapping::Stable);
        observed.seen(PeerId::random(), at("/ip4/203.0.113.7/tcp/40177"));
        assert_eq!(observed.mapping(), Mapping::PerPeer);
    }

    #[test]
    fn strangers_cannot_fill_the_memory_with_addresses() {
        let mut candidates = Candidates::default();
        let mut passes = |address: &Multiaddr| {
            let new = libp2p::swarm::NewExternalAddrCandidate { addr: address };
            candidates.on_swarm_event(&FromSwarm::NewExternalAddrCandidate(new))
        };
        let first = at("/ip4/203.0.113.7/tcp/1");
        assert!(passes(&first));
        let more = (2..2_000).filter(|port| passes(&at(&format!("/ip4/203.0.113.7/tcp/{port}")))).count();
        assert_eq!(more, MAX_CANDIDATES - 1);
        assert!(passes(&first) && !passes(&at("/ip4/127.0.0.1/tcp/1")));
    }
}
