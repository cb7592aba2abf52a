//! Answers the requests of peers: trades through the engine, credentials and attestations at once.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use alloy_primitives::B256;
use futures::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use libp2p::{PeerId, Swarm, request_response::ResponseChannel};
use sublet_market::{Decline, DeclineCode, TradeRequest, TradeResponse, sla::SignedAttestation};
use tokio::sync::{mpsc, oneshot};

use crate::{
    Inbound, InboundTrade, P2pConfig, TradeCounters, attestations::Said, behaviour::Behaviour,
    credentials::Shown, node_key, rate::Buckets,
};

/// Requests of peers that wait for the engine's answer at a time.
const MAX_REPLIES: usize = 256;

const NO_ANSWER: &str = "the request queue was full, or no answer came in time: try again";

type Channel = ResponseChannel<TradeResponse>;

/// The engine's answer to a peer, or none if it came too late.
type Reply = (PeerId, Channel, Option<TradeResponse>);

/// The serving side of the trade, credential and attestation protocols, which share one rate limit for each peer.
pub(crate) struct Responder {
    inbound: mpsc::Sender<Inbound>,
    replies: FuturesUnordered<BoxFuture<'static, Reply>>,
    reply_limit: Duration,
    rate: Buckets,
    /// The credentials that peers may fetch.
    shown: Shown,
    /// What validators have said lately, which peers may fetch too.
    said: Arc<Said>,
    pub(super) counters: TradeCounters,
}

impl Responder {
    pub(crate) fn new(
        config: &P2pConfig,
        inbound: mpsc::Sender<Inbound>,
        shown: Shown,
        said: Arc<Said>,
    ) -> Self {
        Self {
            inbound,
            replies: FuturesUnordered::new(),
            reply_limit: config.request_limit,
            rate: Buckets::new(config.trade_requests_per_second),
            shown,
            said,
            counters: TradeCounters::default(),
        }
    }

    /// The next reply for [`Self::reply`], or `None` at once if no request waits. Safe to drop and call again.
    pub(super) async fn next(&mut self) -> Option<Reply> {
        self.replies.next().await
    }

    /// Hands a trade request to the engine, or declines it.
    pub(super) fn trade(
        &mut self,
        swarm: &mut Swarm<Behaviour>,
        peer: PeerId,
        request: TradeRequest,
        channel: Channel,
    ) {
        self.counters.received += 1;
        let Some(node) = node_key(&peer) else {
            return self.refuse(swarm, channel, "only nodes with an ed25519 key can trade");
        };
        let too_many = !self.rate.take(peer, Instant::now());
        let (reply, answer) = oneshot::channel();
        let trade = Inbound::Trade(Box::new(InboundTrade { node, request, reply }));
        if too_many || self.replies.len() >= MAX_REPLIES || self.inbound.try_send(trade).is_err() {
            return self.reply(swarm, channel, None);
        }
        let limit = self.reply_limit;
        self.replies.push(Box::pin(async move {
            (peer, channel, tokio::time::timeout(limit, answer).await.ok().and_then(Result::ok))
        }));
    }

    /// Declines a trade request as malformed.
    pub(super) fn refuse(&mut self, swarm: &mut Swarm<Behaviour>, channel: Channel, why: &str) {
        self.reply(swarm, channel, Some(TradeResponse::Declined(Decline::new(DeclineCode::Malformed, why))));
    }

    /// Without a response of the engine the peer is told to try again.
    pub(super) fn reply(
        &mut self,
        swarm: &mut Swarm<Behaviour>,
        channel: Channel,
        response: Option<TradeResponse>,
    ) {
        let response = if let Some(response) = response {
            self.counters.answered += 1;
            response
        } else {
            self.counters.shed += 1;
            TradeResponse::Declined(Decline::new(DeclineCode::Busy, NO_ANSWER))
        };
        // The peer may be gone.
        let _ = swarm.behaviour_mut().trade.send_response(channel, response);
    }

    /// Sends a credential, or nothing for an unknown one. A peer that asks too often finds the stream closed.
    pub(super) fn credential(
        &mut self,
        swarm: &mut Swarm<Behaviour>,
        peer: PeerId,
        hash: B256,
        channel: ResponseChannel<Vec<u8>>,
    ) {
        if self.rate.take(peer, Instant::now()) {
            let bytes = self.shown.read().get(&hash).map(|credential| credential.as_bytes().to_vec());
            // The peer may be gone.
            let _ = swarm.behaviour_mut().credentials.send_response(channel, bytes.unwrap_or_default());
        }
    }

    /// Sends the attestations of a lease from a slot on, under the same limit.
    pub(super) fn attestations(
        &mut self,
        swarm: &mut Swarm<Behaviour>,
        peer: PeerId,
        wanted: (B256, u64),
        channel: ResponseChannel<Vec<SignedAttestation>>,
    ) {
        if self.rate.take(peer, Instant::now()) {
            // The peer may be gone.
            let _ = swarm.behaviour_mut().attestations.send_response(channel, self.said.answer(wanted));
        }
    }
}
