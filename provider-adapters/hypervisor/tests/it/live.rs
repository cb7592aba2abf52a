//! A machine goes over to another host while it runs; and stays whole where it is, whatever is cut off.

use std::time::Duration;

use sublet_adapter::{
    Adapter, Connection, Doors, LeaseOrder,
    conformance::{Bench as _, OWNER},
};
use sublet_adapter_hypervisor::{Hypervisor, HypervisorSection};
use sublet_market::Access;
use tokio::{
    io::{AsyncReadExt as _, duplex, sink},
    time::timeout,
};

use crate::bench::HypervisorBench;

/// Counts in the machine's memory, and writes down each number.
const COUNT: &str = "echo 'n=0; while :; do n=$((n+1)); echo $n; usleep 5000; done' >/tmp/count; \
                     sh /tmp/count >/data/count 2>/dev/null </dev/null &";
/// The first number that is not the next one, then the last, and which boot this is.
const LOOK: &str = "awk '$1 != NR { print \"wrong at \" NR; exit }' /data/count; tail -n 1 /data/count; \
                    cat /proc/sys/kernel/random/boot_id";
const SOON: Duration = Duration::from_secs(60);

/// How far the machine has counted, and its boot.
async fn counted(bench: &HypervisorBench, access: &Access) -> (u64, String) {
    let said = bench.ssh(access, LOOK).await.unwrap();
    let (number, boot) = said.split_once('\n').unwrap();
    (number.parse().unwrap_or_else(|_| panic!("{said}")), boot.to_owned())
}

async fn sends(host: &dyn Adapter, order: &LeaseOrder, Doors { disk, memory }: Doors) -> Result<(), String> {
    let live = host.mover().unwrap().live().unwrap();
    let all = async {
        live.copied(order.lease).await?;
        live.send_memory(order.lease, memory).await
    };
    tokio::select! {
        sent = all => sent.map(drop),
        copied = live.send_disk(order.lease, disk) => copied,
    }
    .map_err(|error| error.to_string())
}

/// An adapter, and the machine's lease there.
pub(crate) type Side<'a> = (&'a dyn Adapter, &'a LeaseOrder);

/// Makes the target expect a machine of the source's form.
pub(crate) async fn prepare(source: Side<'_>, target: Side<'_>) {
    target.0.mover().unwrap().expect(target.1).await.unwrap();
    let form = async |(host, order): Side<'_>| host.mover().unwrap().live().unwrap().form(order.lease).await;
    assert_eq!(form(source).await.unwrap(), form(target).await.unwrap());
}

/// Copies disk and memory to the target. Both machines are paused afterwards.
pub(crate) async fn transfer((source, first): Side<'_>, (target, order): Side<'_>) {
    let identity = source.mover().unwrap().live().unwrap().traveller(first.lease).await.unwrap();
    let receiver = target.mover().unwrap().live().unwrap();
    sends(source, first, receiver.stand_by(order, &identity).await.unwrap()).await.unwrap();
    receiver.arrived(order.lease).await.unwrap();
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn a_machine_goes_over_while_it_runs_and_counts_on() {
        let (here, there) = (HypervisorBench::new(), HypervisorBench::new());
        let (from, to) = (here.open(), there.open());
        let first = here.order("first host").await;
        let access = from.provision(&first).await.unwrap().access.unwrap();
        here.ssh(&access, COUNT).await.unwrap();
        let gives = from.mover().unwrap();
        let order = LeaseOrder { manifest: first.manifest.clone(), ..there.order("second host").await };
        prepare((&*from, &first), (&*to, &order)).await;

        // Its taker is lost at the last moment: it goes on, as if nothing had been.
        let before = counted(&here, &access).await;
        transfer((&*from, &first), (&*to, &order)).await;
        assert!(to.resume(order.lease).await.is_err(), "nobody has let it go");
        gives.live().unwrap().stay(first.lease).await.unwrap();
        let after = counted(&here, &access).await;
        assert!(after.0 > before.0 && after.1 == before.1, "{before:?} {after:?}");

        transfer((&*from, &first), (&*to, &order)).await;
        gives.fence(first.lease, true).await.unwrap();
        let moved = to.provision(&order).await.unwrap().access.unwrap();
        assert_eq!(moved.host_key, access.host_key);
        let there = counted(&here, &moved).await;
        assert!(there.0 > after.0 && there.1 == after.1, "{after:?} {there:?}");
        assert!(counted(&here, &moved).await.0 > there.0, "it goes on counting");
        assert!(
            from.provision(&first).await.unwrap_err().to_string().contains("has moved to another provider")
        );
        to.deprovision(order.lease).await.unwrap();
        from.deprovision(first.lease).await.unwrap();
    }

    #[tokio::test]
    async fn a_machine_goes_between_user_mode_and_taps_and_only_offloads_keep_it_from_going_back() {
        let open = |enabled, offloads| {
            let bench = HypervisorBench::new();
            let mut section = HypervisorSection::from(bench.config.clone());
            section.tap.enabled = enabled;
            section.tap.offloads = offloads;
            (Hypervisor::from_section(section, OWNER, 0).unwrap(), bench)
        };
        let hosts = [open(true, false), open(false, false), open(true, true), open(true, true)];
        let (first, tenant) = &hosts[0];
        let order = tenant.order("traveller").await;
        let access = first.provision(&order).await.unwrap().access.unwrap();
        tenant.ssh(&access, COUNT).await.unwrap();
        let mut before = counted(tenant, &access).await;
        let form =
            async |host: &Hypervisor| host.mover().unwrap().live().unwrap().form(order.lease).await.unwrap();
        let portable = form(first).await;
        for [(from, _), (to, _)] in hosts.array_windows() {
            to.mover().unwrap().expect(&order).await.unwrap();
            let (here, there) = (form(from).await, form(to).await);
            let other = to.mover().unwrap().live().unwrap().other_form(&there);
            assert!(here == there || Some(&here) == other.as_ref(), "{here:?} {there:?}");
            transfer((from, &order), (to, &order)).await;
            from.mover().unwrap().fence(order.lease, true).await.unwrap();
            let moved = to.provision(&order).await.unwrap().access.unwrap();
            let after = counted(tenant, &moved).await;
            assert!(after.0 > before.0 && after.1 == before.1, "{before:?} {after:?}");
            before = after;
            from.deprovision(order.lease).await.unwrap();
        }
        let (last, _) = &hosts[3];
        assert!(form(last).await.difference(&portable).unwrap().contains("with network offloads"));
        last.deprovision(order.lease).await.unwrap();
    }

    #[tokio::test]
    async fn a_machine_runs_on_whose_way_is_cut_off() {
        let (here, there) = (HypervisorBench::new(), HypervisorBench::new());
        let (from, to) = (here.open(), there.open());
        let first = here.order("first host").await;
        let access = from.provision(&first).await.unwrap().access.unwrap();
        here.ssh(&access, COUNT).await.unwrap();
        let leaves = from.mover().unwrap().live().unwrap();
        // Nobody greets: the machine is not kept waiting for it.
        let (near, far) = duplex(1_000);
        drop(far);
        assert!(leaves.send_disk(first.lease, Box::new(near)).await.is_err());
        // The memory's stream ends in the middle.
        let order = LeaseOrder { manifest: first.manifest.clone(), ..there.order("second host").await };
        to.mover().unwrap().expect(&order).await.unwrap();
        let who = leaves.traveller(first.lease).await.unwrap();
        let doors = to.mover().unwrap().live().unwrap().stand_by(&order, &who).await.unwrap();
        let (near, far) = duplex(1_000);
        let broken: Connection = Box::new(near);
        let reads = async {
            let _ = tokio::io::copy(&mut far.take(3 << 20), &mut sink()).await;
            std::future::pending::<()>().await;
        };
        let cut = tokio::select! {
            cut = timeout(SOON, sends(&*from, &first, Doors { memory: broken, ..doors })) => cut.unwrap(),
            () = reads => unreachable!(),
        };
        assert!(cut.is_err());
        leaves.stay(first.lease).await.unwrap();
        let before = counted(&here, &access).await;
        assert!(counted(&here, &access).await.0 > before.0);
        to.deprovision(order.lease).await.unwrap();
        from.deprovision(first.lease).await.unwrap();
    }

    mod alone {
        use super::*;

        #[tokio::test]
        async fn a_busy_machine_arrives_with_every_byte_of_its_memory() {
            /// One process that never sleeps, and writes more pages again and again than the last round has room for.
            const WRITE: &str = "dd if=/dev/urandom of=/dev/null bs=12M </dev/null >/dev/null 2>&1 &";
            const PAGE_BYTES: usize = 4096;
            let (here, there) = (HypervisorBench::new(), HypervisorBench::new());
            let (from, to) = (here.open(), there.open());
            let first = here.order("first host").await;
            let access = from.provision(&first).await.unwrap().access.unwrap();
            here.ssh(&access, WRITE).await.unwrap();
            let leaves = from.mover().unwrap().live().unwrap();
            let order = LeaseOrder { manifest: first.manifest.clone(), ..there.order("second host").await };
            prepare((&*from, &first), (&*to, &order)).await;
            let mut lost = Vec::new();
            for _ in 0..3 {
                transfer((&*from, &first), (&*to, &order)).await;
                // Both stand still.
                let mib = first.unit.memory_mib;
                let (left, come) = (here.memory(first.lease, mib), there.memory(order.lease, mib));
                assert!(left.iter().any(|byte| *byte != 0));
                lost.push(
                    left.chunks(PAGE_BYTES).zip(come.chunks(PAGE_BYTES)).filter(|(a, b)| a != b).count(),
                );
                leaves.stay(first.lease).await.unwrap();
            }
            assert_eq!(lost, [0; 3], "pages that differ");
            to.deprovision(order.lease).await.unwrap();
            from.deprovision(first.lease).await.unwrap();
        }
    }
}
