//! What peers send: orders go into the book, asks and questions of access to the provider engine, quotes to
//! the buyer's.
//!
//! The network has checked size, codec, structure, domain and signature already. What is left depends on
//! the chain or the clock, so a message that fails here is ignored, never held against the peer that
//! forwarded it.

use std::{collections::HashMap, ops::ControlFlow, panic::AssertUnwindSafe, sync::Arc};

use alloy_primitives::B256;
use futures::{FutureExt as _, StreamExt as _, stream};
use libp2p::PeerId;
use parking_lot::Mutex;
use sublet_core::{
    Core,
    admit::{self, NotAdmitted},
    moves::{self, Request},
    strangers, twin,
};
use sublet_market::{
    Accept, Decline, DeclineCode, OrderMessage, Signed, TradeRequest, TradeResponse, clean_lines,
    inquiry::{Inquiry, Reply},
};
use sublet_p2p::{
    Inbound, InboundOrder, InboundTrade, InboundTunnel, SyncedOrder, SyncedOrders, Verdict, node_key,
};
use sublet_payments::gasless;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use crate::Services;

/// Batches out of peers' books that may be in work at once, each of 512 orders at most: more than the network has under
/// way.
const MAX_BATCHES: usize = 8;
/// Streams to machines that one peer may be opening at a time: twice what a buyer's node does.
const MAX_OPENING: usize = 32;
/// Orders of a batch that may wait for the chain at once: all of them, as one question answers many.
const BATCH_WIDTH: usize = 512;

/// Takes messages in until `stop`.
pub async fn run(
    core: Arc<Core>,
    services: Arc<Services>,
    inbound: mpsc::Receiver<Inbound>,
    stop: CancellationToken,
) {
    tokio::join!(strangers::run(Arc::clone(&core), stop.clone()), take_in(core, services, inbound, stop));
}

async fn take_in(
    core: Arc<Core>,
    services: Arc<Services>,
    mut inbound: mpsc::Receiver<Inbound>,
    stop: CancellationToken,
) {
    let lanes = Arc::<Lanes>::default();
    while let Some(message) = stop.run_until_cancelled(inbound.recv()).await.flatten() {
        match message {
            // No room: dropping the verdict means "ignore", dropping the reply tells the peer to try again.
            Inbound::Order(order) => {
                let InboundOrder { from, message, signer, digest, verdict } = *order;
                let kind = Kind::of(&message);
                twin::check_order(&core, &message, &digest, signer);
                // Where there is nothing to wait for, no flood of untrusted orders keeps an order out.
                match admit::admit_at_once(&core, message, digest, signer) {
                    ControlFlow::Break(admitted) => tell(&core, kind, admitted, verdict),
                    ControlFlow::Continue(message) => {
                        let core = Arc::clone(&core);
                        let peer = key_of(&from);
                        lanes.orders.spawn(peer, &stop, async move {
                            let admitted = admit::admit_checked(&core, peer, message, digest, signer).await;
                            tell(&core, kind, admitted, verdict);
                        });
                    }
                }
            }
            Inbound::Attestation(attestation) => {
                let uptime = Arc::clone(&services.uptime);
                let peer = key_of(&attestation.from);
                let judge = async move { uptime.attestations.judge(*attestation).await };
                lanes.attestations.spawn(peer, &stop, judge);
            }
            Inbound::Sale(sale) => {
                let board = Arc::clone(&services.reserved.board);
                let peer = key_of(&sale.from);
                // The network may have given up on the verdict.
                lanes.sales.spawn(peer, &stop, async move {
                    _ = sale.verdict.send(board.judge(peer, &sale.data).await)
                });
            }
            Inbound::Trade(trade) => {
                let core = Arc::clone(&core);
                let services = Arc::clone(&services);
                let lane = lanes.of(&trade.request);
                lane.spawn(trade.node, &stop, async move {
                    answer(&core, &services, trade).await;
                });
            }
            Inbound::Tunnel(tunnel) => {
                // Who sells nothing leads nowhere: the stream is reset.
                let Some(provider) = services.provider.clone() else { continue };
                let InboundTunnel { node, stream } = *tunnel;
                let serve = async move { provider.tunnels.take_stream(node, stream).await };
                lanes.streams.spawn(node, &stop, serve);
            }
            Inbound::Migration(migration) => take_request(&lanes, Arc::clone(&services), *migration, &stop),
            Inbound::Synced(batch) => {
                let core = Arc::clone(&core);
                let peer = key_of(&batch.from);
                lanes.synced.spawn(peer, &stop, async move { take_batch(&core, peer, *batch).await });
            }
            // What was signed while nobody listened can go out now.
            Inbound::PeerJoined(_) => {
                core.wake.all();
                services.reserved.holder.announce_soon();
            }
        }
    }
}

/// Takes in a stream that begins with a request about a migration, or with an inquiry.
fn take_request(
    shared: &Arc<Lanes>,
    services: Arc<Services>,
    inbound: InboundTunnel,
    stop: &CancellationToken,
) {
    let InboundTunnel { node, mut stream } = inbound;
    let lanes = Arc::clone(shared);
    let going = stop.clone();
    // Who opens a stream and says nothing takes no place from those whose machines move.
    shared.begun.spawn(node, stop, async move {
        match moves::request_on(&mut stream).await {
            None => {}
            // It costs nothing, and an ask waits for it.
            Some(Request::Inquiry(Inquiry::Consent(signed))) => {
                if let Some(provider) = &services.provider {
                    provider.admission.take_consent(node, signed);
                }
                moves::answer_with(&mut stream, &Reply::Noted).await;
            }
            // The same, and a certificate authority waits for it.
            Some(Request::Inquiry(inquiry @ Inquiry::Challenge { .. })) => {
                let reply = Box::pin(answer_about_access(&services, node, inquiry)).await;
                moves::answer_with(&mut stream, &reply).await;
            }
            Some(Request::Inquiry(inquiry)) if gasless::answers(&inquiry) => {
                lanes.relays.spawn(node, &going, async move {
                    let reply = Box::pin(services.gasless.answer(node, inquiry)).await;
                    moves::answer_with(&mut stream, &reply).await;
                });
            }
            Some(Request::Inquiry(Inquiry::Confidential)) => {
                lanes.attesting.spawn(node, &going, async move {
                    Box::pin(services.confidential.serve(node, stream)).await;
                })
            }
            Some(Request::Inquiry(Inquiry::ReservedOffer { bid })) => {
                lanes.holders.spawn(node, &going, async move {
                    let reply = match &services.reserved.issuer {
                        Some(issuer) => Box::pin(issuer.offer_for(bid)).await,
                        None => Reply::Refused("this node sells no machines".to_owned()),
                    };
                    moves::answer_with(&mut stream, &reply).await;
                })
            }
            Some(Request::Inquiry(
                inquiry @ (Inquiry::Route(_)
                | Inquiry::SharedRoute { .. }
                | Inquiry::RemoveRoute { .. }
                | Inquiry::Ports { .. }
                | Inquiry::Function { .. }
                | Inquiry::Replicas { .. }
                | Inquiry::AwaitRequest { .. }),
            )) => {
                let is_poll = matches!(inquiry, Inquiry::AwaitRequest { .. });
                let lane = if is_poll { &lanes.polls } else { &lanes.routes };
                lane.spawn(node, &going, async move {
                    let reply = Box::pin(answer_about_access(&services, node, inquiry)).await;
                    moves::answer_with(&mut stream, &reply).await;
                });
            }
            Some(request) => lanes.moves.spawn(node, &going, async move {
                let provider = services.provider.as_deref();
                Box::pin(services.migrations.take(provider, node, request, stream)).await;
            }),
        }
    });
}

/// Peers whose identity is no ed25519 key take their turns as one.
fn key_of(peer: &PeerId) -> B256 {
    node_key(peer).unwrap_or_default()
}

/// What waits is counted apart, so that a flood of one kind delays no other.
struct Lanes {
    /// Orders of makers that are not known here. The network sheds gossip beyond that.
    orders: Lane,
    synced: Lane,
    /// Asks: each may cost questions to the chain, and the turn for the capacity.
    asks: Lane,
    /// Where a machine is, and what it says: who has paid for one waits for no ask.
    tenants: Lane,
    /// What others ask by a role: letting one in takes a login, and untrusted peers cost questions to the chain.
    granted: Lane,
    /// Quotes may be many for one bid.
    quotes: Lane,
    /// Streams to machines until they are connected: a place for each that every peer may be opening.
    streams: Lane,
    /// What validators find.
    attestations: Lane,
    /// Streams for machines that move, until it is known what for.
    begun: Lane,
    /// Machines that move, each for as long as it takes.
    moves: Lane,
    /// Requests for routes, which wait for DNS and certificates.
    routes: Lane,
    /// Owners that wait for their idle functions' next requests.
    polls: Lane,
    /// Wallets without gas: each order costs a simulation, and waits for a block.
    relays: Lane,
    /// Reservations that their holders sell.
    sales: Lane,
    /// Holders that ask for the offer of a redemption: each may cost a question to the chain.
    holders: Lane,
    /// Requests about confidential machines: a buyer that unlocks a disk has one for each key holder.
    attesting: Lane,
}

impl Default for Lanes {
    fn default() -> Self {
        Self {
            orders: Lane::new("orders", 1_024, 256),
            synced: Lane::new("batches of orders", MAX_BATCHES, MAX_BATCHES),
            asks: Lane::new("asks", 32, 8),
            tenants: Lane::new("questions about machines", 64, 16),
            granted: Lane::new("requests by a role", 32, 8),
            quotes: Lane::new("quotes", 64, 16),
            streams: Lane::new("streams to machines", 8_192, MAX_OPENING),
            attestations: Lane::new("attestations", 1_024, 256),
            begun: Lane::new("streams for machines that move", 1_024, 16),
            moves: Lane::new("machines that move", 64, 16),
            routes: Lane::new("requests for routes", 128, 16),
            polls: Lane::new("waits for requests", 4_096, 32),
            relays: Lane::new("requests to relay", 32, 2),
            sales: Lane::new("sales of reservations", 256, 64),
            holders: Lane::new("requests for reserved offers", 32, 4),
            attesting: Lane::new("requests about confidential machines", 128, 32),
        }
    }
}

impl Lanes {
    fn of(&self, request: &TradeRequest) -> &Lane {
        match request {
            TradeRequest::Quote { .. } => &self.quotes,
            TradeRequest::Ask { .. } | TradeRequest::Buy { .. } | TradeRequest::Present(_) => &self.asks,
            TradeRequest::Access { .. }
            | TradeRequest::Console { .. }
            | TradeRequest::Send { .. }
            | TradeRequest::Power { .. }
            | TradeRequest::Snapshots { .. }
            | TradeRequest::Ports { .. }
            | TradeRequest::Usage(_) => &self.tenants,
            TradeRequest::Granted { .. } => &self.granted,
        }
    }
}

/// Places for messages of one kind, of which no peer has more than its share.
struct Lane {
    what: &'static str,
    room: Arc<Semaphore>,
    max_per_peer: usize,
    taken: Arc<Mutex<HashMap<B256, usize>>>,
}

/// One of a peer's places; given back when dropped.
struct Place {
    _permit: OwnedSemaphorePermit,
    taken: Arc<Mutex<HashMap<B256, usize>>>,
    peer: B256,
}

impl Lane {
    fn new(what: &'static str, max: usize, max_per_peer: usize) -> Self {
        Self { what, room: Arc::new(Semaphore::new(max)), max_per_peer, taken: Arc::default() }
    }

    /// Runs `work` beside the loop if there is a place for the peer. A panic stops the node.
    fn spawn(&self, peer: B256, stop: &CancellationToken, work: impl Future<Output = ()> + Send + 'static) {
        let Some(place) = self.take(peer) else {
            tracing::debug!(%peer, "dropped a message: too many {} are being processed", self.what);
            return;
        };
        let stop = stop.clone();
        tokio::spawn(async move {
            if AssertUnwindSafe(work).catch_unwind().await.is_err() {
                tracing::error!("a message handler panicked; stopping the node");
                stop.cancel();
            }
            drop(place);
        });
    }

    fn take(&self, peer: B256) -> Option<Place> {
        let mut taken = self.taken.lock();
        if taken.get(&peer).is_some_and(|count| *count >= self.max_per_peer) {
            return None;
        }
        let permit = Arc::clone(&self.room).try_acquire_owned().ok()?;
        *taken.entry(peer).or_default() += 1;
        Some(Place { _permit: permit, taken: Arc::clone(&self.taken), peer })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.taken.lock();
        if let Some(count) = taken.get_mut(&self.peer) {
            *count -= 1;
            if *count == 0 {
                taken.remove(&self.peer);
            }
        }
    }
}

/// Whom an order is news for.
#[derive(Debug, Clone, Copy)]
enum Kind {
    Bid,
    Offer,
}

impl Kind {
    fn of(message: &OrderMessage) -> Self {
        if matches!(message, OrderMessage::Bid { .. }) { Self::Bid } else { Self::Offer }
    }
}

fn tell(core: &Core, kind: Kind, admitted: Result<(), NotAdmitted>, verdict: oneshot::Sender<Verdict>) {
    let decision = match admitted {
        Ok(()) => {
            match kind {
                Kind::Bid => core.wake.quotes.notify_one(),
                Kind::Offer => core.wake.buyer.notify_one(),
            }
            Verdict::Accept
        }
        Err(reason) => {
            tracing::debug!(%reason, "an order was ignored");
            verdict_of(&reason)
        }
    };
    // The network may have given up on the verdict: the order is in the book all the same.
    let _ = verdict.send(decision);
}

async fn take_batch(core: &Core, peer: B256, batch: SyncedOrders) {
    let SyncedOrders { orders, verdicts, .. } = batch;
    let judged = stream::iter(orders).map(|SyncedOrder { message, signer, digest }| async move {
        twin::check_order(core, &message, &digest, signer);
        match admit::admit_checked(core, peer, message, digest, signer).await {
            Ok(()) => Verdict::Accept,
            Err(reason) => verdict_of(&reason),
        }
    });
    let judged: Vec<Verdict> = judged.buffered(BATCH_WIDTH).collect().await;
    if judged.contains(&Verdict::Accept) {
        core.wake.buyer.notify_one();
        core.wake.quotes.notify_one();
    }
    // The network may have given up: what was taken is in the book all the same.
    let _ = verdicts.send(judged);
}

fn verdict_of(refusal: &NotAdmitted) -> Verdict {
    match refusal {
        NotAdmitted::Ignored(reason) => Verdict::Ignore(reason.as_str()),
        NotAdmitted::Unanswered(_) => Verdict::Undecided(refusal.as_str()),
    }
}

async fn answer(core: &Core, services: &Services, trade: Box<InboundTrade>) {
    let Services { buyer, provider, credentials, receipts, .. } = services;
    let InboundTrade { node, request, reply } = *trade;
    let response = match (provider, request) {
        (_, TradeRequest::Quote { bid, offer, rate }) => {
            let taken = buyer.candidates.take_quote(node, bid, offer, rate).await;
            core.counters.quote_received(&taken);
            taken.map_or_else(TradeResponse::Declined, |()| TradeResponse::Noted)
        }
        (_, TradeRequest::Usage(signed)) => {
            let answered = receipts.take_usage(node, signed).await;
            answered.map_or_else(TradeResponse::Declined, TradeResponse::Receipt)
        }
        (_, TradeRequest::Granted { lease, voucher, action }) => {
            services.grants.take_granted(node, lease, voucher, action).await
        }
        (None, _) => {
            let detail = "this node sells nothing: it is not a provider";
            TradeResponse::Declined(Decline::new(DeclineCode::UnknownOffer, detail))
        }
        (Some(provider), TradeRequest::Ask { bid, spec, offer, manifest }) => {
            answer_to_ask(core, provider.admission.ask(node, bid, spec, offer, &manifest, None).await)
        }
        (Some(provider), TradeRequest::Buy { bid, spec, manifest, mandate }) => {
            let offer = mandate.order.offer;
            let answer = provider.admission.ask(node, bid, spec, offer, &manifest, Some(*mandate)).await;
            answer_to_ask(core, answer)
        }
        (Some(_), TradeRequest::Present(jwt)) => credentials
            .take_presentation(node, &jwt)
            .await
            .map_or_else(TradeResponse::Declined, |()| TradeResponse::Noted),
        (Some(provider), TradeRequest::Access { lease }) => {
            provider.access(node, lease).await.map_or_else(TradeResponse::Declined, TradeResponse::Access)
        }
        (Some(provider), TradeRequest::Console { lease }) => {
            let console = provider.machines.console_for(node, lease).await;
            console.map_or_else(TradeResponse::Declined, |lines| TradeResponse::Console(clean_lines(&lines)))
        }
        (Some(provider), TradeRequest::Send { lease, call }) => {
            let sent = provider.send_for(node, lease, call).await;
            sent.map_or_else(TradeResponse::Declined, TradeResponse::Sent)
        }
        (Some(provider), TradeRequest::Power { lease, power }) => {
            let taken = provider.machines.set_power(node, lease, power);
            taken.map_or_else(TradeResponse::Declined, |()| TradeResponse::Noted)
        }
        (Some(provider), TradeRequest::Snapshots { lease, action }) => {
            let done = provider.machines.snapshots(node, lease, action).await;
            done.map_or_else(TradeResponse::Declined, TradeResponse::Snapshots)
        }
        (Some(provider), TradeRequest::Ports { lease, action }) => {
            let done = provider.ingress.set_ports(node, lease, action).await;
            done.map_or_else(TradeResponse::Declined, TradeResponse::Ports)
        }
    };
    // The asker may be gone; a promise that was given lapses by itself.
    let _ = reply.send(response);
}

async fn answer_about_access(services: &Services, node: B256, inquiry: Inquiry) -> Reply {
    if let (Some(provider), Inquiry::Ports { lease, change }) = (&services.provider, &inquiry) {
        return match provider.ingress.change_ports(node, *lease, change).await {
            Ok(()) => Reply::Noted,
            Err(no) if no.code == DeclineCode::Busy => Reply::NotNow(no.detail),
            Err(no) => Reply::Refused(no.detail),
        };
    }
    let (Ok(reply) | Err(reply)) = match (&services.routes, inquiry) {
        (_, Inquiry::Ports { .. }) => Err(Reply::Refused("this node sells no machines".to_owned())),
        (Some(routes), Inquiry::Route(route)) => routes.set(node, route, None, None).await,
        (Some(routes), Inquiry::Function { route, voucher }) => {
            routes.set(node, route, Some(voucher), None).await
        }
        (Some(routes), Inquiry::SharedRoute { route, voucher, sibling }) => {
            routes.set(node, route, voucher, Some(sibling)).await
        }
        (Some(routes), Inquiry::Challenge { domain }) => routes.challenge(node, &domain),
        (Some(routes), Inquiry::Replicas { label, set }) => routes.set_replicas(node, &label, set).await,
        (Some(routes), Inquiry::AwaitRequest { label }) => routes.await_request(node, &label).await,
        (Some(routes), Inquiry::RemoveRoute { label }) => routes.remove(node, &label),
        _ => Err(Reply::Refused("this node has no HTTP ingress".to_owned())),
    };
    reply
}

fn answer_to_ask(core: &Core, answer: Result<Signed<Accept>, Decline>) -> TradeResponse {
    core.counters.ask(&answer);
    answer.map_or_else(TradeResponse::Declined, TradeResponse::Accept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_peer_has_its_share_of_the_places_and_gets_them_back() {
        let (greedy, other) = (B256::repeat_byte(1), B256::repeat_byte(2));
        let lane = Lane::new("messages", 5, 4);
        let mut held: Vec<Place> = (0..100).filter_map(|_| lane.take(greedy)).collect();
        assert_eq!(held.len(), 4);
        let others = lane.take(other);
        assert!(others.is_some() && lane.take(other).is_none(), "there are five in all");
        held.pop();
        assert!(lane.take(greedy).is_some());
        held.clear();
        drop(others);
        assert!(lane.taken.lock().is_empty());
    }
}
