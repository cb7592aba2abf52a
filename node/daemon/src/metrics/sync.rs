//! Metrics of comparing books with peers, brought to the network's own counters when a page is made.

use prometheus::IntCounterVec;
use sublet_engine::counters::Register;
use sublet_p2p::SyncCounters;

use super::values::raise_to;

/// The metrics.
pub(super) struct SyncMetrics {
    sessions: IntCounterVec,
    orders: IntCounterVec,
    bytes: IntCounterVec,
    requests: IntCounterVec,
}

impl SyncMetrics {
    pub(super) fn new(new: Register<'_>) -> prometheus::Result<Self> {
        let metrics = Self {
            sessions: new.counters(
                "sublet_sync_sessions_total",
                "Comparisons of this node's book with a peer's.",
                &["result"],
            )?,
            orders: new.counters(
                "sublet_sync_orders_total",
                "Valid orders fetched by sync, and those that the book accepted.",
                &["result"],
            )?,
            bytes: new.counters(
                "sublet_sync_bytes_total",
                "Bytes of this node's sync requests (`out`) and of their responses (`in`).",
                &["direction"],
            )?,
            requests: new.counters(
                "sublet_sync_requests_total",
                "Requests from peers to compare books or fetch orders. They are `refused` if there are too many, or \
                 if they are for another book.",
                &["result"],
            )?,
        };
        metrics.show(&SyncCounters::default());
        Ok(metrics)
    }

    pub(super) fn show(&self, counters: &SyncCounters) {
        let &SyncCounters {
            completed,
            failed,
            fetched,
            accepted,
            sent_bytes,
            received_bytes,
            served,
            refused,
            blamed: _,
        } = counters;
        for (family, label, value) in [
            (&self.sessions, "completed", completed),
            (&self.sessions, "failed", failed),
            (&self.orders, "fetched", fetched),
            (&self.orders, "accepted", accepted),
            (&self.bytes, "out", sent_bytes),
            (&self.bytes, "in", received_bytes),
            (&self.requests, "served", served),
            (&self.requests, "refused", refused),
        ] {
            raise_to(&family.with_label_values(&[label]), value);
        }
    }
}
