//! What a tenant gets of a machine, and what it does not get: seen from inside a real one. `make machine-test` runs all that
//! is here.

pub(crate) mod net;

mod debian_suite {
    mod packages;
}

mod long_suite {
    mod disks;
    mod egress;
    mod limits;
    mod meters;
}

use std::{fs, process::Stdio, time::Duration};

use alloy_primitives::{Address, B256};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use sublet::offline::setup::{Setup, init};
use sublet_adapter::{Adapter as _, LeaseOrder, conformance::OWNER};
use sublet_adapter_hypervisor::{AccelChoice, Hypervisor, HypervisorConfig, HypervisorSection, TapConfig};
use sublet_base::{home::Home, ssh};
use sublet_market::{Access, Manifest, Resources};
use sublet_tests::{images, outside::on_host, sublet_binary};
use tempfile::TempDir;
use tokio::{io::AsyncWriteExt as _, process::Command, time::timeout};

pub(crate) const MEMORY_MIB: u32 = 256;
/// Whatever becomes of a test, its machine is not there for longer.
pub(crate) const AT_MOST: Duration = Duration::from_secs(600);

/// Whether this is a provider's host on an internet of its own. If not, runs the calling test there, and fails as it does.
///
/// Call it on the test's own thread, which the test harness names after the test.
pub(crate) fn is_host() -> bool {
    let thread = std::thread::current();
    // A name that matches no test would run nothing, and pass.
    let test = thread.name().filter(|name| name.contains("::")).expect("this is not the thread of a test");
    let Some(mut again) = on_host(["--exact", test, "--nocapture"]).unwrap() else { return true };
    let done = again.status().unwrap();
    assert!(done.success(), "{test} failed as a provider's host, see above; it needs user namespaces");
    false
}

/// The settings of a host whose machines have QEMU's user-mode network, as those of a host that allows no taps.
pub(crate) fn user_mode() -> TapConfig {
    let mut tap = TapConfig::default();
    tap.enabled = false;
    tap
}

/// A machine and its tenant, without a market around them.
pub(crate) struct Machine {
    dir: TempDir,
    config: HypervisorConfig,
    pub(crate) host: Hypervisor,
    pub(crate) lease: B256,
    pub(crate) access: Access,
    order: LeaseOrder,
}

impl Machine {
    pub(crate) async fn start() -> Self {
        Self::start_with(|_, _| {}).await
    }

    /// On a host and by an order that are a little different.
    pub(crate) async fn start_with(change: impl FnOnce(&mut HypervisorConfig, &mut LeaseOrder)) -> Self {
        Self::start_on(TapConfig::default(), change).await
    }

    /// The same with other settings for taps.
    pub(crate) async fn start_on(
        tap: TapConfig,
        change: impl FnOnce(&mut HypervisorConfig, &mut LeaseOrder),
    ) -> Self {
        let dir = tempfile::tempdir().unwrap();
        init(&Home::new(dir.path().join("tenant")), &Setup::default()).unwrap();
        let unit = Resources { vcpus: 1, memory_mib: MEMORY_MIB, disk_gib: 1, ..Resources::default() };
        let capacity = Resources { net_mbps: 1000, ..unit };
        let mut config = HypervisorConfig::new(dir.path().join("machines"), images().unwrap(), capacity);
        config.accel = AccelChoice::Tcg;
        config.boot_timeout = Duration::from_secs(120);
        config.keeper_binary = sublet_binary().unwrap();

        let key = fs::read_to_string(Home::new(dir.path().join("tenant")).ssh_public_key()).unwrap();
        let manifest = Manifest {
            salt: B256::ZERO,
            image: "tiny".into(),
            ssh_authorized_keys: vec![key.trim().to_owned()],
            ..Manifest::default()
        };
        let lease = B256::repeat_byte(0xa7);
        let mut order = LeaseOrder {
            lease,
            unit,
            units: 1,
            manifest,
            cost: 0,
            provider: Address::ZERO,
            traits: Default::default(),
        };
        change(&mut config, &mut order);
        let mut section = HypervisorSection::from(config.clone());
        section.tap = tap;
        let host = Hypervisor::from_section(section, OWNER, 0).unwrap();
        let access = host.provision(&order).await.unwrap().access.unwrap();
        host.stop_after(lease, AT_MOST).await.unwrap();
        Self { dir, config, host, lease, access, order }
    }

    /// What a command in the machine prints.
    pub(crate) async fn ssh(&self, command: &str, input: &[u8]) -> Result<String, String> {
        let home = Home::new(self.dir.path().join("tenant"));
        let client = ssh::command(&home, &ssh::known_hosts(self.lease), &self.access).unwrap();
        let mut client = Command::from(client);
        client.arg(command);
        client.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut client = client.spawn().unwrap();
        // Who was turned away does not read it all.
        let _ = client.stdin.take().unwrap().write_all(input).await;
        let output = timeout(AT_MOST, client.wait_with_output()).await.unwrap().unwrap();
        let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    /// All processes that belong to the machine, by name: of its keeper, its sandbox, QEMU and its uplink.
    pub(crate) fn processes(&self) -> Vec<(String, i32)> {
        let dir = self.dir.path().canonicalize().unwrap();
        let dir = dir.join("machines").join(format!("{:x}", self.lease));
        let pid = fs::read_to_string(dir.join("launcher")).unwrap();
        let mut found = Vec::new();
        for entry in fs::read_dir("/proc").unwrap().flatten() {
            let Some(number) = entry.file_name().to_str().and_then(|name| name.parse::<i32>().ok()) else {
                continue;
            };
            let arguments = fs::read_to_string(entry.path().join("cmdline")).unwrap_or_default();
            let mut words = arguments.split('\0');
            let name = words.next().unwrap_or_default().rsplit('/').next().unwrap_or_default().to_owned();
            let is_here = fs::read_link(entry.path().join("cwd")).is_ok_and(|cwd| cwd == dir);
            let is_uplink = name == "slirp4netns" && words.any(|word| word == pid);
            if !name.is_empty() && (is_here || is_uplink) {
                found.push((name, number));
            }
        }
        found
    }

    /// The one of them whose name begins so.
    pub(crate) fn process(&self, program: &str) -> i32 {
        let processes = self.processes();
        let found = processes.iter().find(|(name, _)| name.starts_with(program));
        found.unwrap_or_else(|| panic!("no {program} in {processes:?}")).1
    }

    pub(crate) async fn end(self) {
        self.host.deprovision(self.lease).await.unwrap();
        assert_eq!(self.processes_left(), Vec::<(String, i32)>::new());
    }

    /// With an empty name where that cannot be read any more.
    fn processes_left(&self) -> Vec<(String, i32)> {
        let Ok(dir) = self.dir.path().canonicalize() else { return Vec::new() };
        let dir = dir.join("machines");
        let mut found = Vec::new();
        for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
            if fs::read_link(entry.path().join("cwd")).is_ok_and(|cwd| cwd.starts_with(&dir)) {
                let number = entry.file_name().to_string_lossy().parse().unwrap_or(0);
                found.push((fs::read_to_string(entry.path().join("comm")).unwrap_or_default(), number));
            }
        }
        found
    }
}

/// After a test that failed: its folder goes, and with it all by which the machine would end.
impl Drop for Machine {
    fn drop(&mut self) {
        for (_, pid) in self.processes_left().into_iter().filter(|(_, pid)| *pid > 0) {
            let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
        }
    }
}
