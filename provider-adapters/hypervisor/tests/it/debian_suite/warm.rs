//! Machines that start from a memory snapshot of a whole Debian.

use std::{
    fs,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant, UNIX_EPOCH},
};

use sublet_adapter::{Adapter, Datagrams, LeaseOrder, conformance::Bench as _, write_datagram};
use sublet_market::{Access, MachineSpec, Manifest, Resources};

use super::debian;
use crate::{bench::HypervisorBench, live};

/// Each line must differ between two clones.
const SECRETS: &str = "cat /etc/machine-id /etc/ssh/ssh_host_ed25519_key.pub /etc/hostname; \
                       md5sum </var/lib/systemd/random-seed; head -c 16 /dev/urandom | md5sum";

struct Host {
    bench: HypervisorBench,
    adapter: Arc<dyn Adapter>,
    image: &'static str,
}

impl Host {
    /// With a finished template, whose folder it returns.
    async fn start(image: &'static str) -> (Self, PathBuf) {
        let mut bench = debian::bench(image);
        bench.config.capacity = Resources { disk_iops: 0, ..debian::UNIT.checked_mul(2).unwrap() };
        bench.warm_starts = 1;
        let host = Self { adapter: bench.open(), bench, image };
        let first = host.order("first").await;
        host.adapter.prepare(&first).await.unwrap();
        host.adapter.deprovision(first.lease).await.unwrap();
        let began = Instant::now();
        loop {
            let all = fs::read_dir(host.bench.config.state_dir.join(".warm")).into_iter().flatten().flatten();
            if let Some(kept) =
                all.into_iter().find(|it| it.file_name().to_string_lossy().starts_with(".kept-"))
            {
                return (host, kept.path());
            }
            assert!(began.elapsed() < Duration::from_secs(500), "no template is made");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    async fn order(&self, name: &str) -> LeaseOrder {
        let order = self.bench.order(name).await;
        let manifest =
            Manifest { image: self.image.to_owned(), hostname: Some(name.to_owned()), ..order.manifest };
        LeaseOrder { unit: debian::UNIT, manifest, ..order }
    }

    async fn is_warm(&self, order: &LeaseOrder) -> bool {
        self.adapter
            .logs(order.lease, 1_000)
            .await
            .unwrap()
            .concat()
            .contains("started from a memory snapshot")
    }

    async fn ssh(&self, access: &Access, command: &str) -> String {
        self.bench.ssh(access, command).await.unwrap()
    }
}

async fn clones_share_no_secret(host: &Host) {
    // A clone that kept the template's clock would be behind by this much.
    tokio::time::sleep(Duration::from_secs(8)).await;
    let (one, other) = (host.order("one").await, host.order("other").await);
    let (access, others) =
        tokio::join!(debian::boot(&*host.adapter, &one), debian::boot(&*host.adapter, &other));
    assert!(host.is_warm(&one).await && host.is_warm(&other).await);
    let (ours, theirs) = tokio::join!(host.ssh(&access, SECRETS), host.ssh(&others, SECRETS));
    assert_eq!(
        ours.lines().zip(theirs.lines()).filter(|(ours, theirs)| ours != theirs).count(),
        5,
        "{ours}\n{theirs}"
    );
    let clock: u64 = host.ssh(&access, "date +%s").await.parse().unwrap();
    assert!(clock.abs_diff(UNIX_EPOCH.elapsed().unwrap().as_secs()) < 5, "its clock says {clock}");
    let keys =
        host.ssh(&access, "cat /root/.ssh/authorized_keys /home/*/.ssh/authorized_keys | sort -u").await;
    assert_eq!(keys, one.manifest.ssh_authorized_keys[0]);
    host.adapter.deprovision(other.lease).await.unwrap();

    let settled = "while [ -e /run/sublet-warm ]; do sleep 1; done; systemctl is-system-running; cloud-init status --wait | tail -n 1; \
                   getent hosts one | cut -d' ' -f1; logger marked; sleep 1; journalctl -b | grep -c 'one root.*marked'";
    assert_eq!(host.ssh(&access, settled).await, "running\nstatus: done\n127.0.1.1\n1");
    host.ssh(&access, "echo own >/etc/hostname && sync").await;
    host.bench.crash(one.lease).await;
    let again = host.ssh(&debian::boot(&*host.adapter, &one).await, "hostname; cat /etc/machine-id").await;
    assert_eq!(again, format!("own\n{}", ours.lines().next().unwrap()), "a boot must not set it up anew");
    host.adapter.deprovision(one.lease).await.unwrap();
}

#[tokio::test]
async fn a_clone_migrates_while_it_runs_and_boots_on_a_host_without_a_template() {
    const IDENTITY: &str = "hostname; cat /etc/machine-id /root/note";
    const BOOT: &str = "cat /proc/sys/kernel/random/boot_id";
    let (host, _) = Host::start("debian-12").await;
    let (there, first) = (debian::bench(host.image), host.order("traveller").await);
    let access = debian::boot(&*host.adapter, &first).await;
    assert!(host.is_warm(&first).await);
    let identity = host.ssh(&access, &format!("echo kept >/root/note; {IDENTITY}")).await;
    let boot = host.ssh(&access, BOOT).await;

    let to = there.open();
    let order = LeaseOrder { lease: there.order("arrived").await.lease, ..first.clone() };
    let (source, target) = ((&*host.adapter, &first), (&*to, &order));
    live::prepare(source, target).await;
    live::transfer(source, target).await;
    host.adapter.mover().unwrap().fence(first.lease, true).await.unwrap();
    let moved = debian::boot(&*to, &order).await;
    host.adapter.deprovision(first.lease).await.unwrap();
    let settled = format!("while [ -e /run/sublet-warm ]; do sleep 1; done; sync; {BOOT}");
    assert_eq!(host.ssh(&moved, &settled).await, boot);

    there.crash(order.lease).await;
    assert_eq!(host.ssh(&debian::boot(&*to, &order).await, IDENTITY).await, identity);
    to.deprovision(order.lease).await.unwrap();
}

#[tokio::test]
async fn clones_of_debian_12_share_no_secret_and_a_damaged_snapshot_falls_back_to_a_boot() {
    let (host, template) = Host::start("debian-12").await;
    clones_share_no_secret(&host).await;

    let mut cold = host.order("cold").await;
    let mut spec = MachineSpec::from(cold.manifest.clone());
    spec.cold_boot = true;
    cold.manifest = spec.into_manifest(cold.manifest.salt);
    // A warm start is over when this returns.
    host.adapter.prepare(&cold).await.unwrap();
    assert!(!host.is_warm(&cold).await);
    host.adapter.deprovision(cold.lease).await.unwrap();

    fs::File::options().write(true).open(template.join("memory")).unwrap().set_len(1 << 24).unwrap();
    let order = host.order("booted").await;
    assert_eq!(host.ssh(&debian::boot(&*host.adapter, &order).await, "hostname").await, "booted");
    assert!(!host.is_warm(&order).await && !template.exists());
}

#[tokio::test]
async fn clones_of_debian_13_share_no_secret_and_one_whose_node_dies_boots() {
    let (host, _) = Host::start("debian-13").await;
    clones_share_no_secret(&host).await;

    let (order, dying, node) =
        (host.order("orphan").await, host.bench.open(), tokio::runtime::Runtime::new().unwrap());
    let started = order.clone();
    node.spawn(async move { dying.provision(&started).await });
    while host.bench.processes(order.lease).is_empty() {
        tokio::task::yield_now().await;
    }
    tokio::task::spawn_blocking(|| drop(node)).await.unwrap();
    assert!(host.bench.lease_dir(order.lease).join("restoring").exists());
    let said =
        host.ssh(&debian::boot(&*host.adapter, &order).await, "hostname; wc -c </etc/machine-id").await;
    assert_eq!(said, "orphan\n33");
}

#[tokio::test]
async fn one_template_serves_machines_with_and_without_udp_ports_and_each_is_confined_as_after_a_boot() {
    const NETWORK: &str = "while [ -e /run/sublet-warm ]; do sleep 1; done; \
                           ip route show default | cut -d' ' -f3; resolvectl dns | grep -o '10[.0-9]*'; true";
    const ECHO: &str = "systemd-socket-activate --datagram --listen 0.0.0.0:7 python3 -c \
                        'import socket; own = socket.socket(fileno=3); own.sendto(*own.recvfrom(9))' >/dev/null 2>&1 & \
                        until grep -q :0007 /proc/net/udp; do sleep 1; done";
    let (host, _) = Host::start("debian-13").await;
    let plain = host.order("plain").await;
    let mut with_port = host.order("udp").await;
    with_port.manifest.udp_ports = vec![7];
    for (order, network) in [(&plain, ""), (&with_port, "10.0.2.2\n10.0.2.3")] {
        let access = debian::boot(&*host.adapter, order).await;
        assert!(host.is_warm(order).await, "{network}");
        assert_eq!(host.ssh(&access, NETWORK).await, network);
        host.ssh(&access, ECHO).await;
    }
    let mut port = host.adapter.connect_udp(with_port.lease, 7).await.unwrap();
    write_datagram(&mut port, b"ping").await.unwrap();
    let mut answers = Datagrams::new(port);
    let answer = tokio::time::timeout(Duration::from_secs(120), answers.next()).await.unwrap().unwrap();
    assert_eq!(answer, Some(&b"ping"[..]));
}

async fn user_data_is_carried_out(image: &'static str) {
    let (host, _) = Host::start(image).await;
    debian::is_its_tenants_own(&host.bench, &*host.adapter, image).await;
}

#[tokio::test]
async fn a_clone_of_debian_12_gets_its_user_data_files_and_variables() {
    user_data_is_carried_out("debian-12").await;
}

#[tokio::test]
async fn a_clone_of_debian_13_gets_its_user_data_files_and_variables() {
    user_data_is_carried_out("debian-13").await;
}
