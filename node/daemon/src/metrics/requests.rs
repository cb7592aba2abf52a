//! What came to the listeners of HTTP.

use axum::http::StatusCode;
use prometheus::{IntCounter, IntCounterVec};
use sublet_core::counters::Register;

/// The listeners: the local API's, and the one that the configuration may name for metrics.
const LISTENERS: [&str; 4] = ["api", "chain", "metrics", "offers"];
const RESULTS: [&str; 3] = ["answered", "refused", "failed"];

/// The metrics.
pub(super) struct RequestMetrics {
    requests: IntCounterVec,
    dropped: IntCounterVec,
}

impl RequestMetrics {
    pub(super) fn new(new: Register<'_>) -> prometheus::Result<Self> {
        let requests = new.counters(
            "sublet_http_requests_total",
            "HTTP requests received. `refused` counts status 4xx, and `failed` 5xx.",
            &["listener", "result"],
        )?;
        let dropped = new.counters(
            "sublet_http_connections_dropped_total",
            "Connections that were closed because there were too many.",
            &["listener"],
        )?;
        let metrics = Self { requests, dropped };
        for listener in LISTENERS {
            metrics.of(listener);
        }
        Ok(metrics)
    }

    /// The counters of one listener.
    pub(super) fn of(&self, listener: &'static str) -> RequestCounters {
        RequestCounters {
            by_result: RESULTS.map(|result| self.requests.with_label_values(&[listener, result])),
            dropped: self.dropped.with_label_values(&[listener]),
        }
    }
}

/// The counters of one listener.
#[derive(Clone)]
pub struct RequestCounters {
    by_result: [IntCounter; RESULTS.len()],
    dropped: IntCounter,
}

impl RequestCounters {
    /// Counts an answer.
    pub fn answered(&self, status: StatusCode) {
        let [answered, refused, failed] = &self.by_result;
        let result = match status {
            status if status.is_server_error() => failed,
            status if status.is_client_error() => refused,
            _ => answered,
        };
        result.inc();
    }

    /// Counts a connection that had to go.
    pub fn dropped(&self) {
        self.dropped.inc();
    }

    #[cfg(test)]
    pub(crate) fn unregistered() -> Self {
        RequestMetrics::new(Register(&prometheus::Registry::new())).unwrap().of("api")
    }
}
