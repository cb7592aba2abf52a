//! The one task that owns the swarm. It never waits for anything but the next thing to do: what is slow happens in
//! the validation workers, the engines and the connections' own tasks, behind bounded queues.

mod blame;
mod connections;
mod discovery;
mod exchanges;
mod peers;
mod responder;
mod routers;

use std::{
    collections::{BTreeSet, HashSet},
    time::{Duration, Instant},
};

use alloy_primitives::B256;
use futures::StreamExt;
use libp2p::{
    Multiaddr, PeerId, Swarm,
    core::{ConnectedPoint, transport::ListenerId},
    gossipsub, identify, kad, mdns, ping,
    swarm::{ConnectionId, FromSwarm, NetworkBehaviour as _, SwarmEvent, behaviour::ConnectionEstablished},
};
use sublet_market::Shard;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

pub(super) use self::{discovery::Discovery, peers::Peers, responder::Responder, routers::Routers};
use super::{
    BanCounters, Inbound, P2pError, P2pStatus, RequestError, TradeCounters,
    bans::Bans,
    behaviour::{Behaviour, BehaviourEvent},
    commands::Command,
    control::{Destination, MAX_PEERS_NAMED},
    counters::SharedCounter,
    gossip::GossipFlow,
    inspect::Gossip,
    listen,
    metrics::EventMetrics,
    names::Names,
    peer_records,
    requests::Requests,
    sync::{PeerEvent, SyncFlow},
    tunnel::Purpose,
    validation::StopOnPanic,
};

/// How often deadlines and dials are looked at.
const TICK: Duration = Duration::from_millis(250);

/// Everything the task owns.
pub(super) struct Task {
    pub(super) swarm: Swarm<Behaviour>,
    pub(super) metrics: EventMetrics,
    pub(super) names: Names,
    pub(super) node: B256,
    /// Those that we follow.
    pub(super) shards: BTreeSet<Shard>,
    pub(super) commands: mpsc::Receiver<Command>,
    pub(super) inbound: mpsc::Sender<Inbound>,
    pub(super) gossip: GossipFlow,
    pub(super) requests: Requests,
    pub(super) sync: SyncFlow,
    pub(super) peer_events: mpsc::Sender<PeerEvent>,
    /// Where others are told that we are reached, if not where we listen.
    pub(super) external: Vec<Multiaddr>,
    pub(super) peers: Peers,
    pub(super) discovery: Discovery,
    pub(super) routers: Routers,
    pub(super) responder: Responder,
    pub(super) malformed: SharedCounter,
    pub(super) bans: Bans,
    pub(super) banned: BanCounters,
    /// A newcomer that the engine could not be told of yet.
    pub(super) joined: Option<PeerId>,
}

impl Task {
    /// Waits until all listeners are up.
    pub(super) async fn listen(&mut self, addresses: &[Multiaddr], limit: Duration) -> Result<(), P2pError> {
        let mut waiting: HashSet<ListenerId> = listen::open(&mut self.swarm, addresses)?;
        let up = async {
            while !waiting.is_empty() {
                let event = self.swarm.select_next_some().await;
                listen::note(&mut waiting, &event)?;
                self.on_event(event);
            }
            Ok(())
        };
        tokio::time::timeout(limit, up).await.unwrap_or(Err(P2pError::ListenTimeout(limit)))
    }

    /// Runs until `stop`.
    pub(super) async fn run(mut self: Box<Self>, stop: CancellationToken) {
        let _guard = StopOnPanic::new(&stop, "network");
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            // In this order, so that what we have taken in is finished before the network may bring more.
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                _ = tick.tick() => self.on_tick(Instant::now()),
                Some(command) = self.commands.recv() => self.on_command(command),
                step = self.gossip.next() => {
                    let blame = self.gossip.apply(&mut self.swarm, step);
                    self.blame(blame);
                }
                Some((peer, channel, response)) = self.responder.next() => {
                    if let Some(response) = &response {
                        self.peers.note_partner(&peer, response);
                    }
                    self.responder.reply(&mut self.swarm, channel, response);
                }
                ready = self.sync.next() => {
                    let blame = self.sync.send(&mut self.swarm, ready);
                    self.blame_for(blame, |banned| &mut banned.sync);
                }
                event = self.swarm.select_next_some() => self.on_event(event),
            }
        }
        self.discovery.save(Instant::now());
        tracing::debug!("the network task has stopped");
    }

    fn on_tick(&mut self, now: Instant) {
        self.requests.expire(now);
        self.requests.look_up(&mut self.swarm, now);
        self.discovery.dial(&mut self.swarm, &self.peers, now);
        self.routers.tick(&mut self.swarm, &self.peers, now);
        self.discovery.publish_record(&mut self.swarm, &self.peers, now);
        self.blame_refused();
        self.send_offenders_away(now);
        self.lift_bans(now);
        for connection in self.swarm.behaviour().clients().take_dismissed(now) {
            self.swarm.close_connection(connection);
        }
        self.discovery.save_if_due(now);
        if let Some(peer) = self.joined.take() {
            self.on_joined(peer);
        }
    }

    fn on_command(&mut self, command: Command) {
        match command {
            Command::Publish { topic, data, reply } => {
                let _ = reply.send(self.gossip.publish(&mut self.swarm, topic, data));
            }
            Command::Request(request) => self.requests.start(&mut self.swarm, *request, Instant::now()),
            Command::Sync(call) => self.sync.call(&mut self.swarm, *call),
            Command::Stream { purpose, node, peer, reply } => {
                let behaviour = self.swarm.behaviour_mut();
                match purpose {
                    Purpose::Tunnel => behaviour.tunnel.open(node, peer, reply),
                    Purpose::Migration => behaviour.migration.open(node, peer, reply),
                    Purpose::Chain => match behaviour.chain.as_mut() {
                        Some(chain) => chain.open(node, peer, reply),
                        None => drop(reply.send(Err(RequestError::Unsupported))),
                    },
                }
            }
            Command::Blame { peer, why } => self.blame_for(Some((peer, why)), |banned| &mut banned.sync),
            Command::Shards { peer, reply } => {
                let _ = reply.send(self.shards_with(&peer));
            }
            Command::Destination { reply } => {
                let _ = reply.send(self.destination());
            }
            Command::Status { reply } => {
                let _ = reply.send(self.status());
            }
        }
    }

    fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        self.metrics.record(&event);
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour(event),
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => {
                self.on_connected(peer_id, connection_id, &endpoint);
            }
            SwarmEvent::ConnectionClosed { peer_id, connection_id, num_established, cause, .. } => {
                let of_client = self.swarm.behaviour().clients().count(&peer_id);
                let is_last = usize::try_from(num_established).is_ok_and(|left| left <= of_client);
                if !is_last && cause.is_some() {
                    self.repeat_subscriptions(peer_id, connection_id);
                }
                tracing::debug!(peer = %peer_id, cause = cause.map(tracing::field::display), "disconnected");
                self.peers.closed(&peer_id, connection_id, is_last);
                if is_last {
                    self.routers.forget(&peer_id);
                    self.tell(PeerEvent::Left(peer_id));
                    self.discovery.bootstrap.lost(peer_id, Instant::now());
                }
            }
            SwarmEvent::OutgoingConnectionError { connection_id, peer_id, error } => {
                if let Some(peer) = peer_id {
                    self.discovery.store.failed(&peer, Instant::now());
                }
                self.discovery.on_dial_failure(*self.swarm.local_peer_id(), connection_id, &error);
            }
            SwarmEvent::NewListenAddr { address, .. } => tracing::info!(%address, "listening"),
            SwarmEvent::ListenerClosed { listener_id, .. }
                if self.routers.is_reservation_lost(&mut self.swarm, listener_id) => {}
            SwarmEvent::ListenerClosed { addresses, reason: Err(error), .. } => {
                tracing::error!(?addresses, %error, "a listener closed; peers cannot reach the node there");
            }
            other => tracing::trace!(event = ?other, "network event"),
        }
    }

    fn on_behaviour(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Gossip(gossipsub::Event::Message { propagation_source, message_id, message }) => {
                self.on_gossip(propagation_source, message_id, message);
            }
            BehaviourEvent::Gossip(gossipsub::Event::Subscribed { peer_id, topic })
                if topic == self.names.topics.of(Shard::MAIN) && self.peers.announce(&peer_id) =>
            {
                self.on_joined(peer_id);
                self.tell(PeerEvent::Joined(peer_id));
            }
            BehaviourEvent::Ping(ping::Event { peer, result: Ok(took), .. }) => {
                self.peers.note_ping(&peer, took)
            }
            BehaviourEvent::Ping(ping::Event { peer, connection, result: Err(error) })
                if !matches!(error, ping::Failure::Unsupported) =>
            {
                // A host that lost its power closes nothing by itself.
                tracing::debug!(%peer, %error, "a peer does not answer pings; closing the connection");
                self.swarm.close_connection(connection);
            }
            BehaviourEvent::Identify(identify::Event::Received { connection_id, peer_id, info }) => {
                self.routers.note_identity(&self.peers, peer_id, connection_id, &info);
                let reached = self.peers.note_agent(&peer_id, &info.agent_version);
                // A peer of another market, or one that only listens in, is no use for routing.
                if let Some(reached) = reached.filter(|_| info.protocols.contains(&self.names.kad)) {
                    self.discovery.met(&mut self.swarm, peer_id, info, reached);
                }
            }
            BehaviourEvent::Kad(kad::Event::InboundRequest {
                request: kad::InboundRequest::PutRecord { record: Some(record), .. },
            }) => {
                let own = *self.swarm.local_peer_id();
                peer_records::keep(self.swarm.behaviour_mut().kad.store_mut(), own, record, Instant::now());
            }
            BehaviourEvent::Kad(event) => self.requests.on_kad(&mut self.swarm, event),
            BehaviourEvent::Mdns(mdns::Event::Discovered(found)) => {
                found.into_iter().for_each(|(peer, address)| self.discovery.lan.found(peer, address));
            }
            BehaviourEvent::Reach(event) => self.routers.on_event(&mut self.swarm, &self.peers, event),
            BehaviourEvent::Trade(event) => self.on_trade(event),
            BehaviourEvent::Credentials(event) => self.on_credentials(event),
            BehaviourEvent::Attestations(event) => self.on_attestations(event),
            BehaviourEvent::Sync(event) => {
                let blame = self.sync.on_event(&mut self.swarm, event, Instant::now());
                self.blame_for(blame, |banned| &mut banned.sync);
            }
            _ => {}
        }
    }

    fn on_gossip(&mut self, from: PeerId, id: gossipsub::MessageId, message: gossipsub::Message) {
        let blame = if let Some(kind) = self.names.topics.for_engine(&message.topic) {
            self.gossip.received_for_engine(&mut self.swarm, from, id, message.data, kind)
        } else {
            // Only what we follow comes here.
            let Some(shard) = self.names.topics.shard(&message.topic) else { return };
            self.gossip.received(&mut self.swarm, from, id, shard, message.data)
        };
        self.blame(blame);
    }

    /// A connection is up, whoever opened it.
    fn on_connected(&mut self, id: PeerId, connection: ConnectionId, endpoint: &ConnectedPoint) {
        tracing::debug!(peer = %id, address = %endpoint.get_remote_address(), "connected");
        // A client is no peer of the market: it takes no place, is never evicted, and says nothing about routers.
        if !self.swarm.behaviour().clients().contains(connection) {
            self.routers.note_inbound(&mut self.swarm, &self.peers, &id, endpoint);
            let has_come = endpoint.is_listener()
                || self.routers.is_asked_for(&self.swarm.behaviour().reach, id, connection);
            self.peers.opened(&mut self.swarm, id, connection, endpoint, has_come);
        }
        self.discovery.bootstrap.established(connection, id);
        self.discovery.store.connected(&id);
        self.requests.connected(&mut self.swarm, id);
    }

    /// Tells a peer our topics again, after one of several connections to it has failed. Gossipsub tells them on the first connection
    /// only. A peer that crashed and came back before its QUIC connection timed out would never learn them, and send us no order.
    fn repeat_subscriptions(&mut self, peer_id: PeerId, connection_id: ConnectionId) {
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

    fn on_joined(&mut self, peer: PeerId) {
        if let Err(mpsc::error::TrySendError::Full(_)) = self.inbound.try_send(Inbound::PeerJoined(peer)) {
            self.joined = Some(peer);
        }
    }

    /// The driver hears of peers late rather than not at all, unless hundreds come and go in one moment: then
    /// gossip and the peers' own questions have to do.
    fn tell(&self, event: PeerEvent) {
        if self.peer_events.try_send(event).is_err() {
            tracing::debug!(?event, "the sync driver is busy");
        }
    }

    fn shards_with(&self, peer: &PeerId) -> Vec<Shard> {
        let mut peers = self.swarm.behaviour().gossip.all_peers();
        let topics = peers.find(|(id, _)| *id == peer).map(|(_, topics)| topics).unwrap_or_default();
        let theirs = topics.into_iter().filter_map(|topic| self.names.topics.shard(topic));
        theirs.filter(|shard| self.shards.contains(shard)).collect()
    }

    fn destination(&self) -> Destination {
        let addresses = self.swarm.external_addresses().chain(self.swarm.listeners()).cloned().collect();
        let peers = self.discovery.store.best(MAX_PEERS_NAMED, |peer| self.discovery.bootstrap.has(peer));
        Destination::of_node(self.node, self.names.market, addresses, peers)
    }

    fn status(&self) -> P2pStatus {
        let gossip = &self.swarm.behaviour().gossip;
        let main = self.names.topics.of(Shard::MAIN);
        P2pStatus {
            node: self.node,
            peer_id: *self.swarm.local_peer_id(),
            listen: self.swarm.listeners().cloned().collect(),
            external: self.external.clone(),
            peers: self.peers.status(gossip),
            subscribers: gossip.all_peers().filter(|(_, topics)| topics.contains(&&main)).count(),
            counters: self.gossip.counters,
            longest_validation: self.gossip.longest.get(Instant::now()),
            trade: TradeCounters {
                malformed: self.malformed.get(),
                sent: self.requests.sent,
                failed: self.requests.failed,
                ..self.responder.counters
            },
            sync: self.sync.counted(),
            banned: self.banned,
            reach: self.routers.status(&self.swarm),
        }
    }
}
