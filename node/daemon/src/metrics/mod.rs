//! Metrics: what this node does, for a Prometheus server to collect.
//!
//! The parts of the node count events as they happen, beside what they count ([`Counters`] in the engines);
//! whatever can be read off the node's state is read when somebody asks for the page, on which libp2p's
//! own metrics stand as well. [`http`] serves it, and says whether the node is up and ready.
//!
//! `docs/reference/metrics.md` is generated from the names and help texts. Base units only, counters end in `_total`,
//! nothing is a rate, everything that can be counted starts at 0, and every label has values from a list of ours.

mod book;
mod disk;
pub mod http;
mod money;
mod network;
mod openmetrics;
mod page;
mod readiness;
#[cfg(test)]
mod reference;
pub mod requests;
mod samples;
mod state;
mod workloads;

use std::sync::Arc;

use prometheus::Registry;
use sublet_core::counters::{Counters, Register};

use self::{
    requests::{RequestCounters, RequestMetrics},
    state::State,
};

/// All metrics of the node but libp2p's own.
pub struct Metrics {
    registry: Registry,
    /// What the engines count.
    counters: Arc<Counters>,
    state: State,
    requests: RequestMetrics,
}

impl Metrics {
    /// All at 0.
    ///
    /// # Errors
    /// Two metrics have the same name, which is a bug.
    pub fn new() -> prometheus::Result<Self> {
        let registry = Registry::new();
        #[cfg(target_os = "linux")]
        registry.register(Box::new(prometheus::process_collector::ProcessCollector::for_self()))?;
        let new = Register(&registry);
        let build =
            new.gauges("sublet_build_info", "Always 1; the label is the running version.", &["version"])?;
        build.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        let counters = Arc::new(Counters::new(&registry)?);
        let state = State::new(&registry)?;
        let requests = RequestMetrics::new(new)?;
        Ok(Self { registry, counters, state, requests })
    }

    /// Where the engines count.
    #[must_use]
    pub fn counters(&self) -> Arc<Counters> {
        Arc::clone(&self.counters)
    }

    /// Where a listener counts: `api`, `chain` or `metrics`.
    #[must_use]
    pub fn requests_of(&self, listener: &'static str) -> RequestCounters {
        self.requests.of(listener)
    }
}

#[cfg(test)]
mod tests {
    use prometheus::TextEncoder;
    use sublet_market::{Decline, DeclineCode};
    use sublet_runtime::JobEnd;

    use super::*;

    fn page(metrics: &Metrics) -> String {
        TextEncoder::new().encode_to_string(&metrics.registry.gather()).unwrap()
    }

    /// The names of metrics of ours in a text.
    fn names(text: &str) -> impl Iterator<Item = &str> {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        words.filter(|word| word.starts_with("sublet_") && !word.ends_with('_'))
    }

    #[test]
    fn alerts_and_dashboard_ask_for_metrics_that_there_are() {
        let metrics = Metrics::new().unwrap();
        metrics.counters.expect_steps("provider", ["provision"]);
        let page = page(&metrics);
        let known: std::collections::BTreeSet<_> = names(&page).collect();
        let alerts = include_str!("../../../../configs/monitoring/alerts.yml");
        let dashboard = include_str!("../../../../configs/monitoring/grafana.json");
        let asked: Vec<_> = names(alerts).chain(names(dashboard)).collect();
        assert!(asked.len() > 40);
        for name in asked {
            assert!(known.contains(name), "there is no {name}");
        }
    }

    #[test]
    fn everything_starts_at_zero_and_is_counted() {
        let metrics = Metrics::new().unwrap();
        metrics.counters.expect_steps("buyer", ["seek"]);
        let before = page(&metrics);
        for line in [
            "sublet_asks_total{result=\"accepted\"} 0",
            "sublet_asks_total{result=\"backoff\"} 0",
            "sublet_transactions_total{call=\"settle\",result=\"gas_money\"} 0",
            "sublet_engine_steps_total{engine=\"buyer\",result=\"failed\",step=\"seek\"} 0",
            "sublet_gossip_orders_total{result=\"rejected\"} 0",
            "sublet_promises{phase=\"leased\"} 0",
        ] {
            assert!(before.lines().any(|found| found == line), "{line} is missing in:\n{before}");
        }
        metrics.counters.ask::<()>(&Err(Decline::new(DeclineCode::Backoff, "")));
        metrics.counters.step("buyer", "seek", JobEnd::Failed);
        let after = page(&metrics);
        assert!(after.contains("sublet_asks_total{result=\"backoff\"} 1\n"));
        assert!(after.contains("engine=\"buyer\",result=\"failed\",step=\"seek\"} 1\n"));
        assert_eq!(before.lines().count(), after.lines().count(), "no series may come up later");
    }
}
