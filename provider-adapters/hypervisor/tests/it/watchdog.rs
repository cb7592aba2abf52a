//! What a machine's watchdog does while no node runs.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use crate::bench::{HypervisorBench, kill};
use sublet_adapter::{InstanceState, conformance::Bench};
use tokio::time::{sleep, timeout};

/// Nothing here takes longer than a guest's shutdown on a loaded host.
const SOON: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);
/// More than a log may have.
const FLOOD: usize = 3 << 20;

async fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let waiting = async {
        while !is_so() {
            sleep(POLL).await;
        }
    };
    timeout(SOON, waiting).await.unwrap_or_else(|_| panic!("{what}: not within {} s", SOON.as_secs()));
}

#[tokio::test]
async fn a_machine_stops_when_its_time_is_over_though_no_node_is_there() {
    let bench = HypervisorBench::new();
    let paid = bench.order("paid").await;
    let unpaid = bench.order("unpaid").await;
    {
        let node = bench.open();
        let (a, b) = tokio::join!(node.provision(&paid), node.provision(&unpaid));
        assert!(a.unwrap().is_running() && b.unwrap().is_running());
        node.stop_after(paid.lease, Duration::from_secs(2)).await.unwrap();
        node.stop_after(paid.lease, Duration::from_secs(3600)).await.unwrap();
        node.stop_after(unpaid.lease, Duration::from_secs(3)).await.unwrap();
    }
    until("the unpaid machine has ended", || bench.processes(unpaid.lease).is_empty()).await;
    assert_eq!(bench.processes(paid.lease).len(), 1, "what was topped up runs on");
    until("nothing is left beside it", || bench.watchdogs(unpaid.lease).is_empty()).await;

    let node = bench.open();
    let seen = node.describe(unpaid.lease).await.unwrap().unwrap();
    assert_eq!(seen.state, InstanceState::Stopped);
    let log = node.logs(unpaid.lease, 20).await.unwrap();
    assert!(log.iter().any(|line| line.contains("power button")), "it was asked politely: {log:?}");
    assert!(node.provision(&unpaid).await.unwrap().is_running(), "it was paid for after all");
    for lease in [paid.lease, unpaid.lease] {
        node.deprovision(lease).await.unwrap();
        assert_eq!(bench.leftovers(lease).await, Vec::<String>::new());
    }
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn logs_stay_short_though_no_node_is_there_and_a_lost_watchdog_is_replaced() {
        let mut bench = HypervisorBench::new();
        let qemu = bench.config.state_dir.with_file_name("qemu");
        let script =
            format!("#!/bin/sh\nyes complaint | head -c {FLOOD} >&2\nexec qemu-system-x86_64 \"$@\"\n");
        fs::write(&qemu, script).unwrap();
        fs::set_permissions(&qemu, fs::Permissions::from_mode(0o755)).unwrap();
        bench.config.qemu_binary = qemu;
        let order = bench.order("loud").await;
        let node = bench.open();
        assert!(node.provision(&order).await.unwrap().is_running());
        let dir = bench.lease_dir(order.lease);
        let is_short = |log: &str| fs::metadata(dir.join(log)).unwrap().len() <= 1 << 20;
        until("qemu's log is cut", || is_short("qemu.log")).await;

        let lost = bench.watchdogs(order.lease);
        assert_eq!(lost.len(), 1);
        kill(lost[0]);
        until("it is gone", || bench.watchdogs(order.lease).is_empty()).await;
        let mut console = OpenOptions::new().append(true).open(dir.join("console.log")).unwrap();
        console.write_all(&vec![b'y'; FLOOD]).unwrap();
        node.describe(order.lease).await.unwrap();
        until("the console is cut", || is_short("console.log")).await;
        node.deprovision(order.lease).await.unwrap();
        assert_eq!(bench.leftovers(order.lease).await, Vec::<String>::new());
    }
}
