//! The node's handle to its peers.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use alloy_primitives::B256;
use libp2p::{Multiaddr, PeerId};
use sublet_market::{
    OrderMessage, Shard, TradeRequest, TradeResponse, reserved::SignedSale, sla::SignedAttestation,
};

use super::{
    HandleError, HostSeal, P2pConfig, PublishError, RequestError, attestations::Said, credentials::Shown,
    node_key, tunnel::Purpose,
};
use crate::{
    P2pError,
    control::{Admitted, ControlStreams, Destination},
    network::Network,
    status::P2pStatus,
    transport,
    tunnel_stream::TunnelStream,
};

/// A handle to the network. Clones share one task.
#[derive(Debug, Clone)]
pub struct P2p {
    own: PeerId,
    node: B256,
    seal: HostSeal,
    network: Arc<dyn Network>,
    shards: Arc<BTreeSet<Shard>>,
    shown: Shown,
    said: Arc<Said>,
    admitted: Arc<Admitted>,
    members: Arc<Admitted>,
}

impl P2p {
    /// A handle to `network`, which answers peers from `shown` and `said`.
    ///
    /// # Errors
    /// The node's key is unusable.
    pub fn over(
        network: Arc<dyn Network>,
        config: &P2pConfig,
        shown: Shown,
        said: Arc<Said>,
    ) -> Result<Self, P2pError> {
        let own = config.keypair.public().to_peer_id();
        let node = node_key(&own).ok_or(P2pError::KeyType)?;
        let seal = HostSeal::new(&config.keypair).map_err(transport::no_noise)?;
        let shards = Arc::new(config.followed());
        Ok(Self {
            own,
            node,
            seal,
            network,
            shards,
            shown,
            said,
            admitted: Arc::default(),
            members: Arc::default(),
        })
    }

    /// The same handle, sharing the admitted clients and members with the network's connections.
    pub(crate) fn with_admitted(self, admitted: Arc<Admitted>, members: Arc<Admitted>) -> Self {
        Self { admitted, members, ..self }
    }

    /// This node's ed25519 key, as orders carry it.
    pub fn node(&self) -> B256 {
        self.node
    }

    /// What proves that key on streams that another node passes on.
    pub fn seal(&self) -> &HostSeal {
        &self.seal
    }

    /// Whether this node hears the orders of a shard.
    pub fn follows(&self, shard: Shard) -> bool {
        self.shards.contains(&shard)
    }

    /// This node's peer id.
    pub fn peer_id(&self) -> PeerId {
        self.own
    }

    /// Announces an order to whoever follows its shard, whether we do or not. It does not come back as
    /// [`Inbound`](super::Inbound): put it into the own book as well.
    ///
    /// # Errors
    /// See [`PublishError`]; that nobody listens yet is one of them, and harmless.
    pub async fn publish(&self, message: OrderMessage) -> Result<(), PublishError> {
        self.network.publish(message).await
    }

    /// Tells everybody what this node has found as a validator. It does not come back.
    ///
    /// # Errors
    /// As [`publish`](Self::publish).
    pub async fn attest(&self, attestation: &SignedAttestation) -> Result<(), PublishError> {
        self.network.attest(attestation).await
    }

    /// Tells everybody that this account sells a reservation. It does not come back.
    ///
    /// # Errors
    /// As [`publish`](Self::publish).
    pub async fn announce_sale(&self, sale: &SignedSale) -> Result<(), PublishError> {
        self.network.announce_sale(sale).await
    }

    /// Compares books with each peer as if it were new, because orders may have been ignored by mistake. Gossip sends none twice.
    ///
    /// # Errors
    /// The network has stopped.
    pub async fn sync_again(&self) -> Result<(), HandleError> {
        self.network.sync_again().await
    }

    /// Asks a peer and waits for its answer, at most [`P2pConfig::request_limit`].
    /// If the peer is not connected it is dialled at `addresses` and wherever the routing table knows it, and looked
    /// up if that fails.
    ///
    /// # Errors
    /// See [`RequestError`]. Unless it says so, the peer may have seen the request.
    pub async fn request(
        &self,
        node: B256,
        addresses: Vec<Multiaddr>,
        request: TradeRequest,
    ) -> Result<TradeResponse, RequestError> {
        self.network.request(self.other(node)?, addresses, request).await
    }

    /// Asks a peer for the credential with this hash; empty if it has none. The peer is found as for a
    /// [`request`](Self::request).
    ///
    /// What comes may be anything of at most 16 KiB: the caller compares its hash.
    ///
    /// # Errors
    /// As [`request`](Self::request).
    pub async fn credential(&self, node: B256, hash: B256) -> Result<Vec<u8>, RequestError> {
        self.network.credential(self.other(node)?, hash).await
    }

    /// Asks a peer what validators have said of a lease's machine from a slot on, as far as it goes into one answer. Nothing of it
    /// is checked.
    ///
    /// # Errors
    /// As [`request`](Self::request).
    pub async fn attestations(
        &self,
        node: B256,
        lease: B256,
        from: u64,
    ) -> Result<Vec<SignedAttestation>, RequestError> {
        self.network.attestations(node, lease, from).await
    }

    /// What validators have said lately: peers get it too.
    #[must_use]
    pub fn said(&self) -> &Said {
        &self.said
    }

    /// From now on peers get these credentials by their hashes, and no others.
    pub fn show_credentials(&self, all: HashMap<B256, Arc<str>>) {
        *self.shown.write() = all;
    }

    /// Opens a stream towards a machine to a peer that is connected: directly, if there is such a connection beside a
    /// relayed one. What is to be said on it is in [`sublet_market::tunnel`].
    ///
    /// # Errors
    /// [`RequestError::Unreachable`] when the peer is not connected: a [`request`](Self::request) finds it.
    pub async fn open_tunnel(&self, node: B256) -> Result<TunnelStream, RequestError> {
        self.network.open(Purpose::Tunnel, self.other(node)?).await
    }

    /// The same for a machine that moves. What is to be said on it is in [`sublet_market::migration`].
    ///
    /// # Errors
    /// As [`open_tunnel`](Self::open_tunnel).
    pub async fn open_migration(&self, node: B256) -> Result<TunnelStream, RequestError> {
        self.network.open(Purpose::Migration, self.other(node)?).await
    }

    /// From now on the control streams of these ed25519 keys are taken, and no others. At the start there are none.
    /// The connections of a key that is left out are closed, after a second for the answers that are under way.
    pub fn admit_clients(&self, keys: BTreeSet<B256>) {
        self.admitted.replace(keys);
    }

    /// The streams that admitted clients open to the node's API.
    #[must_use]
    pub fn control_streams(&self) -> ControlStreams {
        ControlStreams::new(Arc::clone(&self.admitted), Arc::clone(&self.network))
    }

    /// In a private market, only peers with these keys are connected from now on. The others are dropped after a second.
    pub fn admit_members(&self, keys: BTreeSet<B256>) {
        self.members.replace(keys);
    }

    /// The streams that members open about the chain of a private market.
    #[must_use]
    pub fn chain_streams(&self) -> ControlStreams {
        ControlStreams::new(Arc::clone(&self.members), Arc::clone(&self.network))
    }

    /// Opens such a stream. The member is found as for a [`request`](Self::request).
    ///
    /// # Errors
    /// As [`request`](Self::request).
    pub async fn open_chain(&self, node: B256) -> Result<TunnelStream, RequestError> {
        let node = self.other(node)?;
        match self.network.open(Purpose::Chain, node).await {
            Err(RequestError::Unreachable(_)) => {
                // Only requests search for a peer, and this is the cheapest.
                self.network.credential(node, B256::ZERO).await?;
                self.network.open(Purpose::Chain, node).await
            }
            opened => opened,
        }
    }

    /// How a client finds this node now: at most 16 of its addresses, and 3 peers that know it.
    ///
    /// # Errors
    /// As [`status`](Self::status).
    pub async fn destination(&self) -> Result<Destination, HandleError> {
        self.network.destination().await
    }

    /// Who is connected and what came by.
    ///
    /// # Errors
    /// The task has ended or is not keeping up.
    pub async fn status(&self) -> Result<P2pStatus, HandleError> {
        self.network.status().await
    }

    /// libp2p's own metrics, in the OpenMetrics text format.
    pub fn openmetrics(&self) -> String {
        self.network.openmetrics()
    }

    /// Resolves when the network task has ended, for whatever reason.
    pub async fn closed(&self) {
        self.network.closed().await;
    }

    fn other(&self, node: B256) -> Result<B256, RequestError> {
        if node == self.node { Err(RequestError::OwnNode(node)) } else { Ok(node) }
    }
}
