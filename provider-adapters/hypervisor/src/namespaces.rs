//! Whether this host lets machines have namespaces of their own, found out by trying all of it once; and what each gets.

use std::{
    env,
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use alloy_primitives::B256;
use sublet_adapter::{AdapterError, support::random_bytes};
use sublet_market::Resources;
use tokio::{process::Command, time::timeout};

use crate::{
    arguments::extra_translated_mib,
    config::{Accel, HypervisorConfig},
    console,
    devices::{Bridge, Network},
    egress::{Egress, Host},
    folder::DISK,
    ipv6,
    launch::{self, NFT, Plan},
    limits::Limits,
    process::Process,
    programs, qemu, reach, router,
    sandbox::BWRAP,
    shared::Shared,
    space,
    state::{Record, StateDir},
    subnet::Subnet,
    tap::Tap,
    tun,
    uplink::{self, SLIRP},
};

/// The Debian packages of what isolates machines.
const PROGRAMS: [(&str, &str); 5] = [
    (SLIRP, "slirp4netns"),
    (BWRAP, "bubblewrap"),
    (NFT, "nftables"),
    ("unshare", "util-linux"),
    ("nsenter", "util-linux"),
];
/// All of it takes a quarter of a second, and much longer on a host that has too much to do.
const PROBE_WITHIN: Duration = Duration::from_secs(60);

impl Shared {
    /// Whether machines get namespaces here, decided once.
    pub(crate) async fn confines(&self) -> Result<bool, AdapterError> {
        let decide = || async {
            if !self.config.sandbox {
                return Ok(false);
            }
            let mut tap_fault = None;
            if self.taps.config.enabled {
                let tap = Some(self.wanted_tap(&[]));
                tap_fault = fault_with(&self.config.keeper_binary, self.config.bridge_in_use(), tap).await;
                if tap_fault.is_none() {
                    self.taps.allowed.get_or_init(|| ());
                    return Ok(true);
                }
            }
            let Some(why) = fault(&self.config).await else {
                if let Some(why) = tap_fault {
                    tracing::warn!(%why, "machines get no tap, but QEMU's slower user-mode network");
                }
                return Ok(true);
            };
            if self.config.network != Network::None {
                let network = self.config.network.as_str();
                return Err(AdapterError::configuration(
                    format!("network is {network:?}, but this host cannot give it to machines: {why}"),
                    "mend that, or set network = \"none\"",
                ));
            }
            tracing::warn!(%why, "machines run without namespaces of their own: only QEMU's seccomp filter confines them");
            Ok(false)
        };
        self.confines.get_or_try_init(decide).await.copied()
    }

    /// The tap of a machine with these UDP ports that is started now, if it gets one.
    pub(crate) async fn new_tap(&self, udp_ports: &[u16]) -> Result<Option<Tap>, AdapterError> {
        let is_allowed = self.confines().await? && self.taps.allowed.get().is_some();
        Ok(is_allowed.then(|| self.wanted_tap(udp_ports)))
    }

    fn wanted_tap(&self, udp_ports: &[u16]) -> Tap {
        let wants_ipv6 = self.taps.config.ipv6.unwrap_or(self.config.blocked_networks.is_empty());
        Tap {
            offloads: self.taps.config.offloads,
            ipv6: wants_ipv6 && self.config.network == Network::Internet && ipv6::is_supported(),
            is_restricted: self.config.network.restricts(udp_ports),
        }
    }

    /// The tap of a machine that runs, if it has one.
    pub(crate) fn tap_of(&self, lease: B256, process: &Process) -> Option<Tap> {
        Tap::of(&self.state.lease_dir(lease), process)
    }

    /// How a machine is held.
    pub(crate) fn plan(&self, record: &Record, tap: Option<Tap>) -> Plan {
        let total = record.total();
        let blocked6 = &self.taps.config.blocked_ipv6_networks;
        let mut egress = record.confined.then(|| egress(&self.config, &total, tap, blocked6));
        if let Some(egress) = egress.as_mut().filter(|_| record.isolated) {
            egress.network = Network::None;
        }
        let place = self.bridge_of(record).filter(|_| record.confined);
        let place = place.and_then(|bridge| Some(bridge.place(record.address?)));
        if let Some(egress) = egress.as_mut().filter(|egress| egress.network == Network::Bridge) {
            // One that is older than the bridge goes out as before.
            egress.network = if place.is_some() { Network::Bridge } else { Network::Internet };
        }
        // It may have more of an earlier configuration.
        let kept = space::count(&self.state.lease_dir(record.lease).join(DISK));
        let is_emulated = self.accel.get() != Some(&Accel::Kvm);
        let extra_mib = if is_emulated { extra_translated_mib(total.memory_mib.into()) } else { 0 };
        let limits =
            Limits::of(&total, &record.cpus, self.config.snapshots.max(kept)).with_translated(extra_mib);
        Plan { limits, egress, place, is_trial: false }
    }

    /// The bridge that a machine is connected to, if any.
    pub(crate) fn bridge_of(&self, record: &Record) -> Option<&Bridge> {
        self.config.bridge_in_use().filter(|_| record.address.is_some())
    }

    /// Gives a machine in a namespace its ways out; waits for the namespace.
    pub(crate) async fn link_out(&self, record: &Record, process: &Process) -> io::Result<()> {
        let (dir, tap) = (self.state.lease_dir(record.lease), self.tap_of(record.lease, process));
        uplink::ensure(&dir, process, tap.is_some_and(|tap| tap.ipv6)).await?;
        if tap.is_some() {
            router::ensure(&self.config.keeper_binary, &dir, process)?;
        }
        match self.bridge_of(record) {
            Some(bridge) => bridge.join(process).await,
            None => Ok(()),
        }
    }

    /// Cuts a machine off from every network, or gives it back what it had.
    pub(crate) async fn isolate(&self, lease: B256, isolated: bool) -> Result<(), AdapterError> {
        let _guard = self.locks.lock(lease).await;
        let mut record = self.known(lease).await?;
        record.isolated = isolated;
        self.save(&record).await?;
        let Some(process) = self.process(lease).await? else { return Ok(()) };
        // One without a namespace has no network.
        let Some(egress) = self.plan(&record, self.tap_of(lease, &process)).egress else { return Ok(()) };
        let apply = move |_: &StateDir| {
            launch::apply(
                reach::in_namespace(process.pid()).arg(NFT).envs(programs::path()),
                &egress.new_rules(),
            )
        };
        self.blocking("change a machine's network", apply).await
    }
}

fn egress(config: &HypervisorConfig, total: &Resources, tap: Option<Tap>, blocked6: &[String]) -> Egress {
    let mut blocked = config.blocked_networks.clone();
    // Behind a cloud's address translation no interface has it, so it is not among those that the watchdog follows.
    blocked.extend(config.public_host().parse::<Subnet>());
    let blocked6 = blocked6.iter().chain(&config.ssh_host).filter_map(|text| ipv6::network(text)).collect();
    Egress {
        network: config.network,
        tap,
        mbps: total.net_mbps,
        blocked,
        blocked6,
        allowed: config.allowed_networks.clone(),
        blocked_ports: config.blocked_ports.clone(),
        host: Host::now(tap),
    }
}

/// Why machines can have no namespaces of their own on this host, and so no network; `None` when they can. `watchdog` is the
/// node's program.
pub async fn namespaces_fault(watchdog: &Path) -> Option<String> {
    fault_with(watchdog, None, None).await
}

/// The same for the network of a configuration.
pub(crate) async fn fault(config: &HypervisorConfig) -> Option<String> {
    fault_with(&config.keeper_binary, config.bridge_in_use(), None).await
}

async fn fault_with(watchdog: &Path, bridge: Option<&Bridge>, tap: Option<Tap>) -> Option<String> {
    for (program, package) in PROGRAMS {
        if let Err(error) = programs::run(Path::new(program)).await {
            return Some(format!(
                "{program} cannot be started ({error}); as root: apt-get install -y --no-install-recommends {package}"
            ));
        }
    }
    if let Some(why) = tun::fault() {
        return Some(why);
    }
    let dir = match probe_dir() {
        Ok(dir) => dir,
        Err(error) => return Some(format!("no folder to try it in: {error}")),
    };
    let tried = timeout(PROBE_WITHIN, try_in(watchdog, bridge, tap, &dir)).await;
    let tried = tried.unwrap_or_else(|late| Err(late.into()));
    let _ = fs::remove_dir_all(&dir);
    tried.err().map(|error| error.to_string())
}

fn probe_dir() -> io::Result<PathBuf> {
    let name = format!("sublet-probe-{}", hex::encode(random_bytes::<8>().map_err(io::Error::other)?));
    // Some programs compare it with what the kernel tells.
    let dir = env::temp_dir().canonicalize()?.join(name);
    DirBuilder::new().mode(0o700).create(&dir)?;
    Ok(dir)
}

/// Starts a program as if it were a machine.
async fn try_in(watchdog: &Path, bridge: Option<&Bridge>, tap: Option<Tap>, dir: &Path) -> io::Result<()> {
    let total = Resources { vcpus: 1, memory_mib: 64, net_mbps: 1, ..Resources::default() };
    let config = HypervisorConfig::new(PathBuf::new(), PathBuf::new(), total);
    let egress = Egress { network: Network::Internet, ..egress(&config, &total, tap, &[]) };
    let place = bridge.map(Bridge::trial_place);
    let plan = Plan { limits: Limits::of(&total, &[], 0), egress: Some(egress), place, is_trial: true };
    let (_reader, writer) = io::pipe()?;
    let mut command = launch::command(watchdog, &plan, &["true".into()])?;
    command.current_dir(dir).stdout(writer).stderr(qemu::new_log(dir)?).stdin(Stdio::null());
    let mut command = Command::from(command);
    let mut child = command.kill_on_drop(true).spawn()?;
    drop(command);
    let process = child.id().and_then(|pid| Process::of(pid).ok());
    let process = process.ok_or_else(|| io::Error::other("it has ended at once"))?;
    let link = tokio::select! {
        biased;
        _ = child.wait() => Ok(()),
        link = async {
            uplink::ensure(dir, &process, tap.is_some_and(|tap| tap.ipv6)).await?;
            match bridge {
                Some(bridge) => bridge.join(&process).await,
                None => Ok(()),
            }
        } => link,
    };
    if link.is_err() {
        // It has ended already, or waits for nothing.
        let _ = child.start_kill();
    }
    if child.wait().await?.success() {
        return Ok(());
    }
    link?;
    let said = console::tail(&dir.join(qemu::LOG), 3).unwrap_or_default().join(" | ");
    if tap.is_some() {
        return Err(io::Error::other(said));
    }
    let hint = "user namespaces may be forbidden: see user.max_user_namespaces of sysctl, and on Ubuntu the AppArmor \
                profile in docs/operating/systemd.md";
    Err(io::Error::other(format!("{said} ({hint})")))
}
