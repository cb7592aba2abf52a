//! Metrics of peers, gossip and trade requests, brought to the network's own counters when a page is made.

use prometheus::{Gauge, IntCounter, IntCounterVec, IntGauge};
use sublet_engine::counters::Register;
use sublet_p2p::{BanCounters, GOSSIP_HISTORY, GossipCounters, P2pStatus, TradeCounters};

use super::{
    routers::RouterMetrics,
    sync::SyncMetrics,
    values::{float, raise_to, whole},
};
use crate::log;

/// The metrics.
pub(super) struct NetworkMetrics {
    peers: IntGauge,
    subscribers: IntGauge,
    gossip_received: IntCounter,
    gossip: IntCounterVec,
    gossip_expired: IntCounter,
    gossip_published: IntCounter,
    gossip_longest: Gauge,
    gossip_history: Gauge,
    trade_received: IntCounter,
    trade_sent: IntCounter,
    trade: IntCounterVec,
    sync: SyncMetrics,
    routers: RouterMetrics,
    library_warnings: IntCounter,
    blamed: IntCounterVec,
}

const GOSSIP_ORDERS_HELP: &str = "The outcome of each gossip message. `rejected`: the message itself is invalid, which lowers its \
    sender's score. `shed`: dropped because of a full queue or a rate limit. `late`: dropped after 2 s \
    in the queue.";

impl NetworkMetrics {
    pub(super) fn new(new: Register<'_>) -> prometheus::Result<Self> {
        let metrics = Self {
            peers: new.gauge("sublet_peers", "Connected peers.")?,
            subscribers: new
                .gauge("sublet_peers_subscribed", "Connected peers that subscribe to this node's order book.")?,
            gossip_received: new
                .counter("sublet_gossip_received_total", "Gossip messages not seen before.")?,
            gossip: new.counters(
                "sublet_gossip_orders_total",
                GOSSIP_ORDERS_HELP,
                &["result"],
            )?,
            gossip_expired: new.counter(
                "sublet_gossip_expired_total",
                "Orders accepted too late to be forwarded (also counted as accepted).",
            )?,
            gossip_published: new
                .counter("sublet_gossip_published_total", "Orders that this node published.")?,
            gossip_longest: float(
                new,
                "sublet_gossip_longest_validation_seconds",
                "The longest time from an order's arrival to its verdict in the last five to ten minutes. Checks time \
                 out after 2 s, and verdicts after 5 s.",
            )?,
            gossip_history: float(
                new,
                "sublet_gossip_history_seconds",
                "The minimum time after its arrival for which gossip can still forward an order. Orders validated \
                 later are not forwarded.",
            )?,
            trade_received: new.counter(
                "sublet_trade_requests_received_total",
                "Complete trade requests from peers.",
            )?,
            trade_sent: new
                .counter("sublet_trade_requests_sent_total", "Trade requests to peers.")?,
            trade: new.counters(
                "sublet_trade_requests_total",
                "Outcomes of trade requests. Incoming ones are `answered`, `shed` or `malformed`. Outgoing ones count \
                 only if they got no valid response, as `failed`.",
                &["direction", "result"],
            )?,
            sync: SyncMetrics::new(new)?,
            routers: RouterMetrics::new(new)?,
            library_warnings: new.counter(
                "sublet_library_warnings_total",
                "Warnings and errors from libraries, mostly about what peers send. The log shows only ten per minute \
                 of each kind.",
            )?,
            blamed: new.counters(
                "sublet_peers_blamed_total",
                "Peers banned for 10 minutes for a protocol violation that no honest peer commits. The log names the \
                 violation.",
                &["protocol"],
            )?,
        };
        metrics.show_network(&GossipCounters::default(), &TradeCounters::default());
        metrics.show_banned(&BanCounters::default());
        metrics.gossip_history.set(GOSSIP_HISTORY.as_secs_f64());
        Ok(metrics)
    }

    pub(super) fn show(&self, status: &P2pStatus) {
        self.show_peers(status);
        self.show_network(&status.counters, &status.trade);
        self.sync.show(&status.sync);
        self.routers.show(&status.reach);
        raise_to(&self.library_warnings, log::library_warnings());
        self.show_banned(&status.banned);
    }

    fn show_banned(&self, banned: &BanCounters) {
        let &BanCounters { gossip, trade, sync } = banned;
        for (protocol, value) in [("gossip", gossip), ("trade", trade), ("sync", sync)] {
            raise_to(&self.blamed.with_label_values(&[protocol]), value);
        }
    }

    fn show_peers(&self, status: &P2pStatus) {
        self.peers.set(whole(status.peers.len()));
        self.subscribers.set(whole(status.subscribers));
        self.gossip_longest.set(status.longest_validation.as_secs_f64());
    }

    fn show_network(&self, gossip: &GossipCounters, trade: &TradeCounters) {
        let &GossipCounters {
            received,
            accepted,
            rejected,
            ignored,
            duplicates,
            shed,
            late,
            unanswered,
            expired,
            published,
        } = gossip;
        for (result, value) in [
            ("accepted", accepted),
            ("rejected", rejected),
            ("ignored", ignored),
            ("duplicate", duplicates),
            ("shed", shed),
            ("late", late),
            ("unanswered", unanswered),
        ] {
            raise_to(&self.gossip.with_label_values(&[result]), value);
        }
        raise_to(&self.gossip_received, received);
        raise_to(&self.gossip_expired, expired);
        raise_to(&self.gossip_published, published);
        let &TradeCounters { received, answered, shed, malformed, sent, failed } = trade;
        for (direction, result, value) in [
            ("in", "answered", answered),
            ("in", "shed", shed),
            ("in", "malformed", malformed),
            ("out", "failed", failed),
        ] {
            raise_to(&self.trade.with_label_values(&[direction, result]), value);
        }
        raise_to(&self.trade_received, received);
        raise_to(&self.trade_sent, sent);
    }
}
