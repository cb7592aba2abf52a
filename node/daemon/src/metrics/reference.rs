//! Generates `docs/reference/metrics.md` from the registry.

use std::collections::{BTreeMap, BTreeSet};

use prometheus::proto::MetricFamily;

use super::Metrics;
use crate::generated::{assert_current, paragraph, table, title};

const INTRODUCTION: &str = "These are the metrics that a node serves at `/metrics`. \
    [Monitoring](../operating/monitoring.md) explains how to scrape them. Every `sublet_…` series exists from start-up, \
    and label values come from fixed lists. Counters reset to 0 when the node starts, so use `rate()` and `increase()`. \
    Balances (`sublet_wallet_…`) are shown only with the metrics token. `ctk` in a name stands for the market's token.";

const PROCESS: &str =
    "`process_…` has the process's CPU time, memory, threads and open files, from the `prometheus` crate.";

const LIBP2P: &str = "`libp2p_…` has libp2p's own metrics: connections (`libp2p_swarm_…`), bytes \
    (`libp2p_bandwidth_bytes_total`), mesh and scores (`libp2p_gossipsub_…`), routing (`libp2p_kad_…`), \
    `libp2p_identify_…` and `libp2p_ping_…`. The node converts them from OpenMetrics to the Prometheus text format, and \
    omits series labelled with addresses that other peers choose. `libp2p_gossipsub_heartbeat_duration` is in milliseconds.";

/// The page's headings, each with the first words of its metrics' names after `sublet_`.
const AREAS: [(&str, &[&str]); 6] = [
    (
        "The market",
        &["asks", "book", "engine", "leases", "offers", "promises", "purchases", "quotes", "wallet"],
    ),
    ("Machines", &["capacity", "held", "machines", "tunnel"]),
    ("Workloads", &["function", "functions", "job", "jobs", "volume", "volumes"]),
    ("The chain", &["chain", "transactions"]),
    ("The network", &["direct", "gossip", "library", "peers", "reachable", "relay", "sync", "trade"]),
    ("The host", &["build", "disk", "http", "store"]),
];

/// Labels whose values depend on the release or on the node's role.
const UNLISTED: [&str; 2] = ["step", "version"];

fn area(family: &MetricFamily) -> &'static str {
    let word = family.name().split('_').nth(1).unwrap();
    let found = AREAS.iter().find(|(_, words)| words.contains(&word));
    found.unwrap_or_else(|| panic!("add \"{word}\" to AREAS")).0
}

fn labels(family: &MetricFamily) -> String {
    let mut labels = BTreeMap::<&str, BTreeSet<String>>::new();
    for pair in family.get_metric().iter().flat_map(|metric| metric.get_label()) {
        labels.entry(pair.name()).or_default().insert(format!("`{}`", pair.value()));
    }
    let each = labels.into_iter().map(|(name, values)| {
        if UNLISTED.contains(&name) {
            format!("`{name}`")
        } else {
            format!("`{name}`: {}", Vec::from_iter(values).join(", "))
        }
    });
    each.collect::<Vec<_>>().join("; ")
}

fn row(family: &MetricFamily) -> [String; 4] {
    let kind = format!("{:?}", family.get_field_type()).to_lowercase();
    [format!("`{}`", family.name()), kind, labels(family), family.help().to_owned()]
}

#[test]
fn the_metrics_reference_is_current() {
    let metrics = Metrics::new().unwrap();
    // The registry shows only metrics that have a series, and the engines create these.
    for engine in ["buyer", "provider"] {
        metrics.counters.expect_steps(engine, ["any"]);
    }
    let mut families = metrics.registry.gather();
    families.retain(|family| family.name().starts_with("sublet_"));

    let mut page = title("Metrics", "the registry in node/daemon/src/metrics") + &paragraph(INTRODUCTION);
    for (heading, _) in AREAS {
        let rows = families.iter().filter(|family| area(family) == heading).map(row);
        page += &format!("\n## {heading}\n{}", table(["metric", "type", "labels", "meaning"], rows));
    }
    page += &format!("\n## Others\n{}{}", paragraph(PROCESS), paragraph(LIBP2P));
    assert_current("reference/metrics.md", &page);
}
