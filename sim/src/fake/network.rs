//! The peers: a full mesh in memory. Trade messages pass through their real codec.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
    time::Duration,
};

use alloy::primitives::B256;
use async_trait::async_trait;
use libp2p::{Multiaddr, PeerId, multiaddr::Protocol};
use parking_lot::Mutex;
use sublet_market::{
    OrderMessage, TradeRequest, TradeResponse, codec, reserved::SignedSale, sla::SignedAttestation,
};
use sublet_p2p::{
    HandleError, Inbound, InboundGossip, InboundOrder, InboundTrade, InboundTunnel, Mapping, Network, P2p,
    P2pConfig, P2pError, P2pStatus, PeerInfo, PublishError, Purpose, ReachStatus, Reachable, RequestError,
    Said, Shown, SyncedOrder, SyncedOrders, TunnelStream, control::Destination, node_key,
};
use tokio::{
    io::{copy_bidirectional, duplex},
    sync::{mpsc, oneshot},
    time::{Instant, sleep, timeout},
};

use crate::{dice, host::Host};

/// How soon a node notices that a connection has come or gone.
const NOTICE: Duration = Duration::from_secs(1);
const STREAM_BUFFER: usize = 64 << 10;

#[derive(Clone, Default)]
pub(crate) struct FakeNetwork(Arc<Mutex<BTreeMap<B256, Arc<Peer>>>>);

impl FakeNetwork {
    pub(crate) async fn join(
        self,
        host: Host,
        config: P2pConfig,
    ) -> Result<(P2p, mpsc::Receiver<Inbound>), P2pError> {
        let id = config.keypair.public().to_peer_id();
        let (node, start) = (node_key(&id).ok_or(P2pError::KeyType)?, host.state().starts);
        let (inbound, receiver) = mpsc::channel(config.inbound_capacity);
        let (shown, said) = (Shown::default(), Arc::default());
        let network = self.clone();
        let dialled_by = Mutex::default();
        let peer =
            Arc::new(Peer { network, host, start, id, node, config, inbound, shown, said, dialled_by });
        self.0.lock().insert(node, Arc::clone(&peer));
        tokio::spawn(Arc::clone(&peer).sync_books());
        Ok((P2p::over(peer.clone(), &peer.config, peer.shown.clone(), peer.said.clone())?, receiver))
    }

    /// Hands a message to the node on a host, from a peer that no node runs. It is dropped if none listens.
    pub(crate) fn deliver(&self, host: &Host, message: Inbound) {
        if let Some(peer) = self.0.lock().values().find(|peer| peer.host.number == host.number) {
            let _ = peer.inbound.try_send(message);
        }
    }

    /// Forgets a process that has ended, which closes its store.
    pub(crate) fn leave(&self, host: &Host) {
        self.0.lock().retain(|_, peer| peer.host.number != host.number);
    }
}

/// One process of a node.
struct Peer {
    network: FakeNetwork,
    host: Host,
    start: u64,
    id: PeerId,
    node: B256,
    config: P2pConfig,
    inbound: mpsc::Sender<Inbound>,
    shown: Shown,
    said: Arc<Said>,
    /// The processes that have dialled it, by node and start.
    dialled_by: Mutex<BTreeSet<(B256, u64)>>,
}

impl fmt::Debug for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.host.name)
    }
}

fn are_connected(one: &Host, other: &Host) -> bool {
    one.is_on() && other.is_on() && one.has_route_to(other)
}

impl Peer {
    fn address(&self) -> Multiaddr {
        Multiaddr::from(self.host.ip()).with(Protocol::Tcp(4001))
    }

    fn peers(&self) -> Vec<Arc<Self>> {
        let all = self.network.0.lock();
        all.values()
            .filter(|peer| peer.node != self.node && are_connected(&self.host, &peer.host))
            .cloned()
            .collect()
    }

    async fn dial(&self, node: B256) -> Result<Arc<Self>, RequestError> {
        self.host.delay(dice::between(1..=50)).await;
        let found = self.peers().into_iter().find(|peer| peer.node == node);
        let peer = found.ok_or(RequestError::Unreachable(node))?;
        let is_barred = self.host.state().cannot_dial.as_ref() == Some(&peer.host.name);
        if is_barred && !self.dialled_by.lock().contains(&(node, peer.start)) {
            return Err(RequestError::Unreachable(node));
        }
        peer.dialled_by.lock().insert((self.node, self.start));
        Ok(peer)
    }

    fn gossip(&self, message: impl Fn() -> Inbound) -> Result<(), PublishError> {
        let reached = self.peers().iter().filter(|peer| peer.inbound.try_send(message()).is_ok()).count();
        if reached == 0 { Err(PublishError::NoPeers) } else { Ok(()) }
    }

    /// Fetches missing orders from each new peer, and from all at the configured interval.
    async fn sync_books(self: Arc<Self>) {
        let (mut known, mut last) = (BTreeSet::new(), Instant::now());
        loop {
            let is_due = last.elapsed() >= self.config.sync_interval;
            if is_due {
                last = Instant::now();
            }
            let before = std::mem::take(&mut known);
            for peer in self.peers() {
                known.insert((peer.node, peer.start));
                let is_new = !before.contains(&(peer.node, peer.start));
                // A full queue drops messages, as in the real network.
                if is_new {
                    let _ = self.inbound.try_send(Inbound::PeerJoined(peer.id));
                }
                if is_new || is_due {
                    self.sync_with(&peer);
                }
            }
            sleep(NOTICE).await;
        }
    }

    fn sync_with(&self, peer: &Self) {
        let _ = self.inbound.try_send(Inbound::Synced(Box::new(self.missing_orders(peer))));
    }

    fn missing_orders(&self, peer: &Self) -> SyncedOrders {
        let theirs = &peer.config.orders;
        let mut missing =
            self.config.orders.unknown(theirs.items().into_iter().map(|(_, _, digest)| digest).collect());
        missing.sort_unstable();
        let envelopes = theirs.envelopes(&missing).into_iter().zip(missing);
        let orders = envelopes.filter_map(|(envelope, digest)| {
            let message = codec::decode_order(&envelope?).ok()?;
            Some(SyncedOrder { signer: message.recover(digest).ok()?, message, digest })
        });
        SyncedOrders { from: peer.id, orders: orders.collect(), verdicts: oneshot::channel().0 }
    }
}

#[async_trait]
impl Network for Peer {
    async fn publish(&self, message: OrderMessage) -> Result<(), PublishError> {
        let (from, digest) = (self.id, message.digest(&self.config.domain));
        let signer = message.recover(digest).map_err(|error| PublishError::Gossip(error.to_string()))?;
        self.gossip(|| {
            Inbound::Order(Box::new(InboundOrder {
                from,
                message: message.clone(),
                signer,
                digest,
                verdict: oneshot::channel().0,
            }))
        })
    }

    async fn announce_sale(&self, sale: &SignedSale) -> Result<(), PublishError> {
        let (from, data) = (self.id, sale.to_bytes());
        self.gossip(|| {
            Inbound::Sale(Box::new(InboundGossip { from, data: data.clone(), verdict: oneshot::channel().0 }))
        })
    }

    async fn attest(&self, attestation: &SignedAttestation) -> Result<(), PublishError> {
        self.gossip(|| {
            Inbound::Attestation(Box::new(InboundGossip {
                from: self.id,
                data: attestation.to_bytes(),
                verdict: oneshot::channel().0,
            }))
        })
    }

    async fn sync_again(&self) -> Result<(), HandleError> {
        self.peers().iter().for_each(|peer| self.sync_with(peer));
        Ok(())
    }

    async fn request(
        &self,
        node: B256,
        _: Vec<Multiaddr>,
        request: TradeRequest,
    ) -> Result<TradeResponse, RequestError> {
        let request = codec::decode_trade_request(&codec::encode_trade_request(&request)?)?;
        let (peer, (reply, answer)) = (self.dial(node).await?, oneshot::channel());
        let trade = InboundTrade { node: self.node, request, reply };
        peer.inbound.try_send(Inbound::Trade(Box::new(trade))).map_err(|_| RequestError::NoAnswer)?;
        let host = peer.host.clone();
        drop(peer);
        let answer = timeout(self.config.request_limit, answer)
            .await
            .ok()
            .filter(|_| are_connected(&self.host, &host));
        let response = answer.ok_or(RequestError::ConnectionLost)?.map_err(|_| RequestError::NoAnswer)?;
        Ok(codec::decode_trade_response(&codec::encode_trade_response(&response)?)?)
    }

    async fn credential(&self, node: B256, hash: B256) -> Result<Vec<u8>, RequestError> {
        Ok(self
            .dial(node)
            .await?
            .shown
            .read()
            .get(&hash)
            .map(|text| text.as_bytes().to_vec())
            .unwrap_or_default())
    }

    async fn attestations(
        &self,
        node: B256,
        lease: B256,
        from: u64,
    ) -> Result<Vec<SignedAttestation>, RequestError> {
        Ok(self.dial(node).await?.said.answer((lease, from)))
    }

    async fn open(&self, purpose: Purpose, node: B256) -> Result<TunnelStream, RequestError> {
        let peer = self.dial(node).await?;
        let ((ours, mut near), (mut far, theirs)) = (duplex(STREAM_BUFFER), duplex(STREAM_BUFFER));
        let tunnel = Box::new(InboundTunnel { node: self.node, stream: TunnelStream::new(theirs) });
        let inbound = match purpose {
            Purpose::Tunnel => Inbound::Tunnel(tunnel),
            Purpose::Migration => Inbound::Migration(tunnel),
            Purpose::Chain => return Err(RequestError::Unsupported),
        };
        peer.inbound.try_send(inbound).map_err(|_| RequestError::ConnectionLost)?;
        let (here, there) = (self.host.clone(), peer.host.clone());
        tokio::spawn(async move {
            let cut = async {
                while are_connected(&here, &there) {
                    sleep(NOTICE).await;
                }
            };
            tokio::select! {
                () = cut => {}
                _ = copy_bidirectional(&mut near, &mut far) => {}
            }
        });
        Ok(TunnelStream::new(ours))
    }

    async fn destination(&self) -> Result<Destination, HandleError> {
        let market = self.config.domain.separator();
        Ok(Destination { node: self.node, market, addresses: vec![self.address()], peers: Vec::new() })
    }

    async fn status(&self) -> Result<P2pStatus, HandleError> {
        let info = |peer: Arc<Self>| PeerInfo {
            peer_id: peer.id,
            node: Some(peer.node),
            address: peer.address(),
            is_relayed: false,
            agent: String::new(),
            score: 0.0,
        };
        let peers: Vec<PeerInfo> = self.peers().into_iter().map(info).collect();
        let reach = ReachStatus {
            reachable: Reachable::Announced,
            mapping: Mapping::Unknown,
            relays: Vec::new(),
            known_relays: 0,
            serves: false,
            relay: Default::default(),
            punched: 0,
            not_punched: 0,
        };
        Ok(P2pStatus {
            node: self.node,
            peer_id: self.id,
            listen: vec![self.address()],
            external: Vec::new(),
            subscribers: peers.len(),
            peers,
            counters: Default::default(),
            longest_validation: Duration::ZERO,
            trade: Default::default(),
            sync: Default::default(),
            banned: Default::default(),
            reach,
        })
    }

    fn openmetrics(&self) -> String {
        String::new()
    }

    async fn closed(&self) {
        self.inbound.closed().await;
    }
}
