//! Addresses and names that peers claim, made safe to dial and to show; and which addresses are one host's.

use std::net::IpAddr;

use libp2p::{Multiaddr, PeerId, core::ConnectedPoint, multiaddr::Protocol};
use sublet_base::reach::Reach;
use sublet_market::text;

/// Addresses that one peer says are its own, or another's; a host has a handful.
pub const MAX_ADDRESSES: usize = 16;

/// Characters of a peer's agent string that are kept.
const MAX_AGENT_CHARS: usize = 64;

/// Whether an address is worth storing, passing on or dialling, that a peer names at the other end of `seen_at`: its own,
/// or another peer's. Everybody would else connect to whatever host a stranger likes to name.
///
/// A private address counts if we reached the peer over a private network or by a name, or see it at that very address; a loopback
/// address, which means another host on every host, for peers on this one. Names count: behind a router, a provider
/// announces one.
///
/// An address on a relay is as good as the relay's. Nobody can be dialled over two.
pub(super) fn is_credible(said: &Multiaddr, seen_at: &ConnectedPoint) -> bool {
    if !is_direct_or_relayed(said) {
        return false;
    }
    let Some(said_ip) = ip(said) else { return is_name(said) };
    let seen_ip = ip(seen_at.get_remote_address());
    let seen = seen_ip.map(Reach::of);
    match Reach::of(said_ip) {
        Reach::Everywhere => true,
        Reach::Network => {
            // Behind a name that we dialled there may be a private network: containers find each other so.
            let reached = seen_at.is_dialer() && matches!(seen, None | Some(Reach::Network));
            reached || seen == Some(Reach::Host) || seen_ip == Some(said_ip)
        }
        Reach::Host => seen == Some(Reach::Host),
        Reach::Nobody => false,
    }
}

/// Whether a peer can be at an address, whoever says so.
pub(super) fn is_possible(address: &Multiaddr) -> bool {
    is_direct_or_relayed(address)
        && ip(address).map_or_else(|| is_name(address), |ip| Reach::of(ip) != Reach::Nobody)
}

/// Whether an address that leads over a relay has the one form that it needs. Once we are connected with a relay, the
/// library does not read the rest: of endless variants, each would be counted on its own.
fn is_direct_or_relayed(address: &Multiaddr) -> bool {
    use Protocol::{P2p, P2pCircuit, QuicV1, Tcp, Udp};
    let parts: Vec<Protocol<'_>> = address.iter().collect();
    let Some(circuit) = parts.iter().position(|part| *part == P2pCircuit) else { return true };
    let (relay, peer) = parts.split_at(circuit);
    matches!(relay, [_, Tcp(_), P2p(_)] | [_, Udp(_), QuicV1, P2p(_)])
        && matches!(peer, [P2pCircuit] | [P2pCircuit, P2p(_)])
}

/// Where an address is, as far as one customer of a network holds it: an IPv4 address, or 56 bits of IPv6.
/// Nothing for loopback: all of a test network may be there.
pub(super) fn host(address: &Multiaddr) -> Option<u64> {
    match ip(address)? {
        ip if ip.is_loopback() => None,
        IpAddr::V4(ip) => Some(u64::from(u32::from(ip))),
        IpAddr::V6(ip) => u64::try_from(u128::from(ip) >> 72).ok(),
    }
}

/// Whether all addresses are on this host alone.
pub(super) fn are_local(addresses: &[Multiaddr]) -> bool {
    addresses.iter().all(|address| ip(address).is_some_and(|ip| ip.is_loopback()))
}

/// The network of an address, as far as one company is given it: 16 bits of IPv4 or 32 of IPv6. All of loopback and
/// what is no IP address are one.
pub(super) fn network(address: &Multiaddr) -> u64 {
    match ip(address) {
        Some(IpAddr::V4(ip)) if !ip.is_loopback() => u64::from(u32::from(ip) >> 16),
        // No IPv4 network is above 16 bits.
        Some(IpAddr::V6(ip)) if !ip.is_loopback() => {
            1 << 32 | u64::try_from(u128::from(ip) >> 96).unwrap_or_default()
        }
        _ => 0,
    }
}

/// An IPv4 address is the same if it is written as one of IPv6.
pub(super) fn ip(address: &Multiaddr) -> Option<IpAddr> {
    match address.iter().next()? {
        Protocol::Ip4(ip) => Some(IpAddr::V4(ip)),
        Protocol::Ip6(ip) => Some(IpAddr::V6(ip).to_canonical()),
        _ => None,
    }
}

/// From how far an address, or its relay, can be reached. A name counts as public.
#[must_use]
pub fn reach(address: &Multiaddr) -> Reach {
    ip(address).map_or(Reach::Everywhere, Reach::of)
}

/// The peer whose id an address ends with.
pub(super) fn peer_of(address: &Multiaddr) -> Option<PeerId> {
    match address.iter().last() {
        Some(Protocol::P2p(peer)) => Some(peer),
        _ => None,
    }
}

/// The relay's part of a relayed address, and all of a direct one.
pub(super) fn without_circuit(address: &Multiaddr) -> Multiaddr {
    address.iter().take_while(|part| *part != Protocol::P2pCircuit).collect()
}

fn is_name(address: &Multiaddr) -> bool {
    use Protocol::{Dns, Dns4, Dns6, Dnsaddr};
    matches!(address.iter().next(), Some(Dns(_) | Dns4(_) | Dns6(_) | Dnsaddr(_)))
}

/// A stranger's text, fit for a terminal.
pub(super) fn clean_agent(agent: &str) -> String {
    agent.chars().filter(|c| !text::is_deceptive(*c)).take(MAX_AGENT_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use libp2p::core::{Endpoint, transport::PortUse};

    use super::*;

    fn parse(text: &str) -> Multiaddr {
        text.parse().unwrap()
    }

    fn came_from(address: &str) -> ConnectedPoint {
        ConnectedPoint::Listener { local_addr: parse("/ip4/192.0.2.9/tcp/1"), send_back_addr: parse(address) }
    }

    fn reached_at(address: &str) -> ConnectedPoint {
        ConnectedPoint::Dialer {
            address: parse(address),
            role_override: Endpoint::Dialer,
            port_use: PortUse::Reuse,
        }
    }

    #[test]
    fn what_a_peer_names_counts_as_far_as_it_can_know() {
        let (public, private, loopback) =
            ("/ip4/203.0.113.5/tcp/9", "/ip4/10.1.0.5/tcp/9", "/ip4/127.0.0.1/tcp/9");
        let credible = |said: &str, seen_at: &ConnectedPoint| is_credible(&parse(said), seen_at);
        for seen_at in [public, private, loopback].iter().flat_map(|at| [came_from(at), reached_at(at)]) {
            for good in ["/ip4/198.51.100.7/tcp/1", "/ip6/2001:db8::1/udp/1/quic-v1", "/dns4/a.example/tcp/1"]
            {
                assert!(credible(good, &seen_at), "{good} from {seen_at:?}");
            }
            for bad in [
                "/ip4/169.254.169.254/tcp/80",
                "/ip6/::ffff:169.254.169.254/tcp/80",
                "/ip4/100.100.100.200/tcp/80",
                "/ip6/fd00:ec2::254/tcp/80",
                "/ip6/fe80::1/tcp/1",
                "/ip4/0.0.0.0/tcp/1",
                "/ip4/255.255.255.255/udp/1/quic-v1",
                "/ip4/224.0.0.251/udp/1/quic-v1",
                "/memory/1",
            ] {
                assert!(!credible(bad, &seen_at), "{bad} from {seen_at:?}");
                assert!(!is_possible(&parse(bad)), "{bad}");
            }
        }
        let relay = format!("/p2p/{}/p2p-circuit", PeerId::random());
        assert!(credible(&format!("{public}{relay}"), &came_from(public)));
        assert!(
            !credible(&format!("{public}{relay}{relay}"), &came_from(public)),
            "nobody dials over two relays"
        );
        assert!(!credible(&format!("{public}/tcp/1{relay}"), &came_from(public)), "one of endless variants");
        assert!(
            !credible(&format!("{private}{relay}"), &came_from(public)),
            "a relay that only we would reach"
        );
        let near = "/ip4/10.1.0.6/tcp/1";
        assert!(credible(near, &reached_at(private)) && credible(near, &came_from(loopback)));
        assert!(credible(near, &reached_at("/dns4/bootstrap/tcp/4001")), "as in a network of containers");
        assert!(!credible(near, &came_from(private)), "a router may hide strangers behind its address");
        assert!(credible("/ip4/10.1.0.5/tcp/1", &came_from(private)), "it is there");
        assert!(!credible(near, &reached_at(public)));
        assert!(credible("/ip4/127.0.0.1/tcp/1", &came_from(loopback)));
        assert!(!credible("/ip4/127.0.0.1/tcp/1", &reached_at(private)));
    }

    #[test]
    fn one_host_is_told_from_another() {
        let host = |text: &str| host(&parse(text));
        assert_eq!(host("/ip4/192.0.2.1/tcp/1"), host("/ip6/::ffff:192.0.2.1/udp/2/quic-v1"));
        assert_ne!(host("/ip4/192.0.2.1/tcp/1"), host("/ip4/192.0.2.2/tcp/1"));
        assert_eq!(host("/ip6/2001:db8::1/tcp/1"), host("/ip6/2001:db8:0:ff::ffff:1/tcp/1"));
        assert_ne!(host("/ip6/2001:db8::1/tcp/1"), host("/ip6/2001:db8:0:100::1/tcp/1"));
        for nobody in
            ["/ip4/127.0.0.1/tcp/1", "/ip6/::1/tcp/1", "/ip6/::ffff:127.0.0.1/tcp/1", "/dns/a.example/tcp/1"]
        {
            assert_eq!(host(nobody), None);
        }
    }

    #[test]
    fn one_network_is_told_from_another() {
        let network = |text: &str| network(&parse(text));
        assert_eq!(network("/ip4/192.0.2.1/tcp/1"), network("/ip4/192.0.99.1/tcp/1"));
        assert_ne!(network("/ip4/192.0.2.1/tcp/1"), network("/ip4/192.1.2.1/tcp/1"));
        assert_eq!(network("/ip6/2001:db8::1/tcp/1"), network("/ip6/2001:db8:ffff::1/tcp/1"));
        assert_ne!(network("/ip6/::c000:1/tcp/1"), network("/ip4/192.0.0.1/tcp/1"));
    }

    #[test]
    fn an_agent_cannot_write_to_the_terminal() {
        assert_eq!(clean_agent("sublet/0.1\u{1b}[31m\n"), "sublet/0.1[31m");
        assert_eq!(clean_agent(&"x".repeat(1000)).len(), MAX_AGENT_CHARS);
    }
}
