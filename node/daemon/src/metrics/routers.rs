//! Metrics of routers and relays, brought to the network's own counters when a page is made.

use prometheus::{IntCounter, IntCounterVec, IntGaugeVec};
use sublet_engine::counters::Register;
use sublet_p2p::{ReachStatus, RelayCounters};

use super::values::{raise_to, whole};

/// The metrics.
pub(super) struct RouterMetrics {
    reachable: IntGaugeVec,
    guests: IntGaugeVec,
    requests: IntCounterVec,
    bytes: IntCounter,
    upgrades: IntCounterVec,
}

impl RouterMetrics {
    pub(super) fn new(new: Register<'_>) -> prometheus::Result<Self> {
        let metrics = Self {
            reachable: new.gauges(
                "sublet_reachable",
                "`direct` is 1 if peers connect to this node directly, and `relays` is the number of relays through \
                 which they reach it. If both are 0, the node is unreachable or no peer has reported yet.",
                &["how"],
            )?,
            guests: new.gauges(
                "sublet_relay_guests",
                "Peers currently reachable through this node (`reservations`), and connections relayed by it \
                 (`circuits`).",
                &["kind"],
            )?,
            requests: new.counters(
                "sublet_relay_requests_total",
                "Relay requests from peers. They are `refused` if they exceed the `p2p.relay` limits, are too \
                 frequent, or are for a peer that has no reservation here.",
                &["kind", "result"],
            )?,
            bytes: new.counter(
                "sublet_relay_bytes_total",
                "Traffic relayed for peers in both directions, limited by `p2p.relay.max_mbps`.",
            )?,
            upgrades: new.counters(
                "sublet_direct_upgrades_total",
                "Attempts to upgrade a relayed connection to a direct one (hole punching).",
                &["result"],
            )?,
        };
        metrics.show_all(false, 0, &RelayCounters::default(), [0, 0]);
        Ok(metrics)
    }

    pub(super) fn show(&self, reach: &ReachStatus) {
        let upgrades = [reach.punched, reach.not_punched];
        self.show_all(reach.reachable.is_yes(), reach.relays.len(), &reach.relay, upgrades);
    }

    fn show_all(&self, is_direct: bool, relays: usize, relay: &RelayCounters, [made, failed]: [u64; 2]) {
        let &RelayCounters {
            reservations,
            circuits,
            reservations_granted,
            reservations_refused,
            circuits_granted,
            circuits_refused,
            bytes,
        } = relay;
        raise_to(&self.bytes, bytes);
        self.reachable.with_label_values(&["direct"]).set(i64::from(is_direct));
        self.reachable.with_label_values(&["relays"]).set(whole(relays));
        self.guests.with_label_values(&["reservations"]).set(whole(reservations));
        self.guests.with_label_values(&["circuits"]).set(whole(circuits));
        for (kind, result, value) in [
            ("reservations", "granted", reservations_granted),
            ("reservations", "refused", reservations_refused),
            ("circuits", "granted", circuits_granted),
            ("circuits", "refused", circuits_refused),
        ] {
            raise_to(&self.requests.with_label_values(&[kind, result]), value);
        }
        raise_to(&self.upgrades.with_label_values(&["made"]), made);
        raise_to(&self.upgrades.with_label_values(&["failed"]), failed);
    }
}
