//! The protocols of a client: no gossip, no trade, and a routing table that only asks.

use std::{
    num::NonZeroU8,
    sync::Arc,
    time::{Duration, Instant},
};

use alloy_primitives::B256;
use libp2p::{
    Multiaddr, PeerId, StreamProtocol, Swarm, Transport as _, connection_limits,
    core::{ConnectedPoint, transport::timeout::TransportTimeout, upgrade::Version},
    dcutr, dns, identify,
    identity::Keypair,
    kad, ping, relay,
    swarm::{self, FromSwarm, NetworkBehaviour, NewExternalAddrCandidate, THandlerOutEvent},
};

use crate::{
    P2pError, address,
    behaviour::{AGENT, KAD_QUERY_LIMIT},
    inspect::{Inspected, Inspector, Kad, Vetting},
    names, peer_records,
    reach::{Allowance, Asked, is_direct},
    transport, tunnel,
};

/// How long one dial may take, handshakes included.
const DIAL_LIMIT: Duration = Duration::from_secs(6);

/// A connection without streams is closed after this time, which is less than a node's.
const IDLE_LIMIT: Duration = Duration::from_secs(120);

/// libp2p reports the second failed ping, so a silent connection ends after twice the sum of these: 26 s.
const PING_EVERY: Duration = Duration::from_secs(5);
const PING_LIMIT: Duration = Duration::from_secs(8);

/// Inbound handshakes at a time, while the client listens for hole punching.
const MAX_PENDING_INCOMING: u32 = 16;

/// Where a client listens for hole punching.
const LISTENERS: [&str; 4] =
    ["/ip4/0.0.0.0/udp/0/quic-v1", "/ip6/::/udp/0/quic-v1", "/ip4/0.0.0.0/tcp/0", "/ip6/::/tcp/0"];

/// All protocols of a client.
#[derive(NetworkBehaviour)]
pub(super) struct Protocols {
    // First, so that no other protocol hears of a connection that is refused.
    limits: connection_limits::Behaviour,
    pub(super) control: tunnel::Behaviour,
    ping: ping::Behaviour,
    identify: identify::Behaviour,
    pub(super) kad: Inspected<Kad, Sightings>,
    relay: relay::client::Behaviour,
    punch: Inspected<dcutr::Behaviour, Asked>,
}

/// Collects the node's addresses from peers' answers as they come. A query's result would come only after its slowest peer.
pub(super) struct Sightings {
    node: PeerId,
    /// The driver empties it several times a second.
    pub(super) found: Vec<Multiaddr>,
}

impl Inspector<Kad> for Sightings {
    fn inspect(&mut self, peer: PeerId, seen_at: &ConnectedPoint, event: &mut THandlerOutEvent<Kad>) {
        type Event = THandlerOutEvent<Kad>;
        <Vetting as Inspector<Kad>>::inspect(&mut Vetting, peer, seen_at, event);
        if let Event::GetRecordRes { record: Some(record), .. } = &*event
            && let Some((signer, addresses)) = peer_records::addresses(record)
            && signer == self.node
        {
            self.found.extend(addresses);
        }
        if let Event::FindNodeRes { closer_peers, .. } | Event::GetRecordRes { closer_peers, .. } = &*event
            && let Some(node) = closer_peers.iter().find(|closer| closer.node_id == self.node)
        {
            self.found.extend(node.multiaddrs.iter().cloned());
        }
    }

    /// A new listener would make the routing table refresh itself, and warn that it is empty.
    fn on_swarm_event(&mut self, event: &FromSwarm<'_>) -> bool {
        !matches!(event, FromSwarm::NewListenAddr(_))
    }
}

/// A swarm for reaching `node`. It opens no socket yet.
pub(super) fn build(
    protocol: StreamProtocol,
    keypair: &Keypair,
    node: PeerId,
    market: B256,
) -> Result<Swarm<Protocols>, P2pError> {
    let own = keypair.public().to_peer_id();
    // A client relays for nobody, so the allowance is never used.
    let (transport, relay) = transport::all(keypair, &Allowance::new(u32::MAX), &Arc::default())?;
    let limits = connection_limits::ConnectionLimits::default()
        .with_max_established_incoming(Some(0))
        .with_max_pending_incoming(Some(MAX_PENDING_INCOMING));
    let mut limits = connection_limits::Behaviour::new(limits);
    limits.bypass_peer_id(&node);
    let identify = identify::Config::new(names::identify(market), keypair.public())
        .with_agent_version(AGENT.into())
        .with_hide_listen_addrs(true)
        .with_cache_size(0);
    let protocols = Protocols {
        limits,
        control: tunnel::Behaviour::new(protocol, drop),
        ping: ping::Behaviour::new(ping::Config::new().with_interval(PING_EVERY).with_timeout(PING_LIMIT)),
        identify: identify::Behaviour::new(identify),
        kad: Inspected::with(routing_table(own, market)?, Sightings { node, found: Vec::new() }),
        relay,
        punch: Inspected::new(dcutr::Behaviour::new(own)),
    };
    let config = swarm::Config::with_tokio_executor()
        .with_substream_upgrade_protocol_override(Version::V1Lazy)
        .with_dial_concurrency_factor(NonZeroU8::MAX)
        .with_idle_connection_timeout(IDLE_LIMIT);
    let transport = TransportTimeout::new(resolving(transport)?, DIAL_LIMIT).boxed();
    Ok(Swarm::new(transport, protocols, own, config))
}

/// Listens on free ports, for hole punching: it needs a fixed port over TCP, and lets the node dial a client that is easier to
/// reach than itself. Only the node is let in.
pub(super) fn listen(swarm: &mut Swarm<Protocols>) {
    for address in LISTENERS.iter().filter_map(|address| address.parse::<Multiaddr>().ok()) {
        if let Err(error) = swarm.listen_on(address) {
            tracing::debug!(?error, "cannot listen for hole punching");
        }
    }
}

/// Offers the port of each transport for hole punching, at the address where a relay has `observed` this client.
///
/// The library offers only the transport that leads to the relay, and the node may know its own address only for the other one.
pub(super) fn offer_listeners(swarm: &mut Swarm<Protocols>, observed: &Multiaddr) {
    let offered: Vec<Multiaddr> =
        swarm.listeners().filter_map(|at| seen_from_outside(at, observed)).collect();
    for addr in &offered {
        let candidate = FromSwarm::NewExternalAddrCandidate(NewExternalAddrCandidate { addr });
        swarm.behaviour_mut().punch.on_swarm_event(candidate);
    }
}

/// Makes the dials that follow a punch, if a direct connection `is_wanted` yet.
pub(super) fn punch_once_more(swarm: &mut Swarm<Protocols>, now: Instant, is_wanted: bool) {
    for dial in swarm.behaviour_mut().punch.inspector.due(now, |_| is_wanted) {
        if let Err(error) = swarm.dial(dial) {
            tracing::debug!(%error, "the node was not dialled again");
        }
    }
}

/// A listener's address behind a router that keeps ports, if it is of the same version of IP as the observed one.
fn seen_from_outside(listener: &Multiaddr, observed: &Multiaddr) -> Option<Multiaddr> {
    let public = address::ip(observed).filter(|_| is_direct(observed))?;
    address::ip(listener).filter(|own| own.is_ipv4() == public.is_ipv4())?;
    listener.replace(0, |_| Some(public.into()))
}

fn routing_table(own: PeerId, market: B256) -> Result<Kad, P2pError> {
    let mut config = kad::Config::new(names::kad(market)?);
    config
        .set_query_timeout(KAD_QUERY_LIMIT)
        .set_periodic_bootstrap_interval(None)
        // Each new entry starts a refresh, which dials dozens of peers. So the table stays empty until a lookup.
        .set_kbucket_inserts(kad::BucketInserts::Manual);
    let mut table = Kad::with_config(own, peer_records::store(own), config);
    table.set_mode(Some(kad::Mode::Client));
    Ok(table)
}

/// Adds the system's resolver. On a host without one, only the addresses with names fail.
fn resolving(transport: transport::All) -> Result<dns::tokio::Transport<transport::All>, P2pError> {
    // A failure would take the transport with it, hence the trial.
    if dns::tokio::Transport::system(()).is_err() {
        let no_servers = dns::ResolverConfig::default();
        return Ok(dns::tokio::Transport::custom(transport, no_servers, dns::ResolverOpts::default()));
    }
    dns::tokio::Transport::system(transport)
        .map_err(|error| P2pError::Setup { part: "DNS", detail: format!("{error}; try again") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_a_relay_sees_over_quic_offers_its_tcp_port_too() {
        let observed = "/ip4/192.0.2.7/udp/5000/quic-v1".parse().unwrap();
        let offered = |at: &str| seen_from_outside(&at.parse().unwrap(), &observed).map(|it| it.to_string());
        assert_eq!(offered("/ip4/192.168.1.2/tcp/6000").as_deref(), Some("/ip4/192.0.2.7/tcp/6000"));
        assert_eq!(offered("/ip6/::1/tcp/7000"), None);
    }
}
