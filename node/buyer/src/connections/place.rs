//! Where a machine may be. Its provider names the place, and this node connects there again and again: it must not be
//! led to what only this node can reach.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use alloy_primitives::B256;
use libp2p::{Multiaddr, multiaddr::Protocol};
use sublet_base::reach::Reach;
use sublet_market::Access;
use tokio::{net::lookup_host, time::timeout};

use super::Connections;

/// How long a name may take to be found.
const LOOKUP_LIMIT: Duration = Duration::from_secs(5);
/// Whether a machine may be at `place`, if its provider's node is as near as `provider`: who is reached in a private
/// network may have its machines there, and who is on this host may have them here.
fn may_be_at(place: IpAddr, provider: Reach) -> bool {
    let place = Reach::of(place);
    place != Reach::Nobody && place >= provider
}

/// The address of a connection's other side. That of a relay says nothing of who is behind it.
fn ip_of(address: &Multiaddr) -> Option<IpAddr> {
    if address.iter().any(|part| part == Protocol::P2pCircuit) {
        return None;
    }
    address.iter().find_map(|part| match part {
        Protocol::Ip4(ip) => Some(ip.into()),
        Protocol::Ip6(ip) => Some(ip.into()),
        _ => None,
    })
}

/// Why this node does not connect to a machine's host.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PlaceError {
    #[error("cannot find {host} within {} s", LOOKUP_LIMIT.as_secs())]
    LookupTimedOut { host: String },
    #[error("cannot find {host}: {error}")]
    LookupFailed { host: String, error: io::Error },
    #[error(
        "the provider says that the machine is at {host} ({ips}), where this node does not connect to for a provider \
         from elsewhere: allow it with buyer.private_machines = true if the machine is in a network of yours"
    )]
    Forbidden { host: String, ips: String },
}

/// The address of a machine whose provider is so near.
pub(crate) async fn place_of(access: &Access, provider: Reach) -> Result<SocketAddr, PlaceError> {
    let host = access.host.clone();
    let found = timeout(LOOKUP_LIMIT, lookup_host((access.host.as_str(), access.port))).await;
    let found: Vec<SocketAddr> = match found {
        Ok(Ok(found)) => found.collect(),
        Ok(Err(error)) => return Err(PlaceError::LookupFailed { host, error }),
        Err(_) => return Err(PlaceError::LookupTimedOut { host }),
    };
    if let Some(place) = found.iter().find(|place| may_be_at(place.ip(), provider)) {
        return Ok(*place);
    }
    let ips = found.iter().map(|place| place.ip().to_string()).collect::<Vec<_>>().join(", ");
    Err(PlaceError::Forbidden { host, ips })
}

impl Connections {
    /// Whether another peer than `node`, at least so far away, has a connection with this node: then what does not answer
    /// is not kept from it by its own network. That the chain goes on is looked at apart.
    pub(crate) async fn hears_others(&self, node: B256, far: Reach) -> bool {
        let Ok(status) = self.core.p2p.status().await else { return false };
        let others = status.peers.iter().filter(|peer| peer.node != Some(node));
        others.filter_map(|peer| ip_of(&peer.address)).any(|ip| Reach::of(ip) >= far)
    }

    /// How near the node of a provider is.
    pub(crate) async fn reach_of(&self, node: B256) -> Reach {
        let furthest = if self.private_machines { Reach::Host } else { Reach::Everywhere };
        let Ok(status) = self.core.p2p.status().await else { return furthest };
        let peer = status.peers.iter().find(|peer| peer.node == Some(node));
        let Some(ip) = peer.and_then(|peer| ip_of(&peer.address)) else { return furthest };
        let here = status.listen.iter().filter_map(ip_of).any(|own| own == ip);
        let reach = match Reach::of(ip) {
            _ if here => Reach::Host,
            // Peers in one network may have met by link-local addresses.
            Reach::Nobody => Reach::Network,
            reach => reach,
        };
        reach.min(furthest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reach(ip: &str) -> Reach {
        Reach::of(ip.parse().unwrap())
    }

    #[test]
    fn nobody_is_led_to_metadata_or_to_link_local_addresses() {
        for ip in [
            "169.254.169.254",
            "169.254.1.1",
            "::ffff:169.254.169.254",
            "64:ff9b::a9fe:a9fe",
            "fd00:ec2::254",
            "100.100.100.200",
            "fe80::1",
            "0.0.0.0",
            "::",
            "224.0.0.1",
            "ff02::1",
            "255.255.255.255",
        ] {
            assert_eq!(reach(ip), Reach::Nobody, "{ip}");
            assert!(!may_be_at(ip.parse().unwrap(), Reach::Host), "{ip}");
        }
    }

    #[test]
    fn a_machine_is_as_far_away_as_its_provider() {
        let places = [("127.0.0.1", Reach::Host), ("::1", Reach::Host), ("10.0.0.5", Reach::Network)];
        let places = [&places[..], &[("100.64.1.1", Reach::Network), ("fd12::1", Reach::Network)]].concat();
        let places =
            [&places[..], &[("198.51.100.7", Reach::Everywhere), ("2001:db8::1", Reach::Everywhere)]];
        for (ip, expected) in places.concat() {
            assert_eq!(reach(ip), expected, "{ip}");
            for provider in [Reach::Host, Reach::Network, Reach::Everywhere] {
                assert_eq!(
                    may_be_at(ip.parse().unwrap(), provider),
                    expected >= provider,
                    "{ip} {provider:?}"
                );
            }
        }
    }

    #[test]
    fn the_address_of_a_connection_is_found() {
        let ip = |text: &str| ip_of(&text.parse().unwrap());
        assert_eq!(ip("/ip4/10.0.0.1/tcp/4001"), Some("10.0.0.1".parse().unwrap()));
        assert_eq!(ip("/ip6/::1/udp/4001/quic-v1"), Some("::1".parse().unwrap()));
        assert_eq!(ip("/dns4/example.org/tcp/1"), None);
    }
}
