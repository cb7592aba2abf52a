//! From where an endpoint or a peer can be reached, judging by its address.

use std::net::IpAddr;

use libp2p::{Multiaddr, multiaddr::Protocol};
use reqwest::Url;
use sublet_base::reach::Reach;

fn reach_of_host(host: &str) -> Reach {
    match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) => Reach::of(address),
        Err(_) if host == "localhost" || host.ends_with(".localhost") => Reach::Host,
        Err(_) => Reach::Everywhere,
    }
}

pub(crate) fn reach_of_url(url: &str) -> Reach {
    Url::parse(url).ok().and_then(|url| url.host_str().map(reach_of_host)).unwrap_or(Reach::Nobody)
}

pub(super) fn reach_of_peer(peer: &str) -> Reach {
    let Ok(address) = peer.parse::<Multiaddr>() else { return Reach::Nobody };
    match address.iter().next() {
        Some(Protocol::Ip4(ip)) => Reach::of(ip.into()),
        Some(Protocol::Ip6(ip)) => Reach::of(ip.into()),
        Some(Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name)) => reach_of_host(&name),
        _ => Reach::Everywhere,
    }
}
