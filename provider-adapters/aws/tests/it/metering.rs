//! What is read from CloudWatch: the usage of old machines, and egress against its allowance.

use serde_json::json;
use sublet_adapter::{LeaseOrder, conformance::Bench};
use sublet_market::Traits;
use sublet_moto::Fault;

use crate::bench::AwsBench;

const GIB: u64 = 1 << 30;

async fn report(bench: &AwsBench, instance: &str, metric: &str, value: u64, hours_ago: u32) {
    let datum = json!({ "metric": metric, "of": instance, "value": value, "hours_ago": hours_ago });
    bench.moto.arrange(&datum).await.unwrap();
}

#[tokio::test]
async fn a_machine_older_than_63_days_still_has_its_usage() {
    let bench = AwsBench::new().await;
    let (adapter, order) = (bench.open(), bench.order("old"));
    let id = adapter.provision(&order).await.unwrap().id;
    bench.moto.arrange(&json!({ "age": id, "days": 70 })).await.unwrap();
    report(&bench, &id, "NetworkOut", 4_096, 69 * 24).await;
    report(&bench, &id, "CPUUtilization", 50, 69 * 24).await;
    let used = adapter.usage(order.lease).await.unwrap();
    // Half of two processors for an hour.
    assert_eq!((used.cpu_ms, used.net_sent_bytes), (3_600_000, 4_096));
}

#[tokio::test]
async fn only_a_lease_above_its_offers_egress_allowance_is_given_up() {
    let bench = AwsBench::new().await;
    let limited = LeaseOrder { traits: Traits::new(["egress=2GiB/day"]).unwrap(), ..bench.order("limited") };
    let id = bench.open().provision(&limited).await.unwrap().id;
    let unlimited = bench.open().provision(&bench.order("unlimited")).await.unwrap().id;
    report(&bench, &unlimited, "NetworkOut", 100 * GIB, 1).await;
    report(&bench, &id, "NetworkOut", 2 * GIB, 25).await;
    report(&bench, &id, "NetworkOut", 2 * GIB, 23).await;
    assert_eq!(bench.open().leaving().await.unwrap(), [], "yesterday's traffic does not count");

    report(&bench, &id, "NetworkOut", GIB / 2, 1).await;
    let adapter = bench.open();
    bench.moto.fault(&Fault::new("GetMetricData", "InternalServiceError", 500)).await.unwrap();
    assert_eq!(adapter.leaving().await.unwrap(), [], "a failure ends nothing and hides no spot notice");
    let why = "its machine has sent 2560 MiB within a day, and its offer allows 2GiB/day";
    assert_eq!(adapter.leaving().await.unwrap(), [(limited.lease, why.to_owned())]);

    bench.moto.take_requests().await.unwrap();
    assert_eq!(adapter.leaving().await.unwrap().len(), 1);
    assert!(bench.moto.take_requests().await.unwrap().is_empty(), "each query is billed");
}
