//! A bench with real machines for the tests: the guest image (built once, then cached), a state folder of its own, a
//! real ssh client.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::{Adapter, LeaseOrder, Owner, conformance::Bench};
use sublet_adapter_hypervisor::{AccelChoice, Hypervisor, HypervisorConfig};
use sublet_market::{Access, Resources};
use tempfile::TempDir;
use tokio::process::Command;

pub(crate) const IMAGE: &str = "tiny";

/// One host with software emulation and room for two machines. Dropping it ends whatever machines are left.
pub(crate) struct HypervisorBench {
    dir: TempDir,
    pub(crate) config: HypervisorConfig,
    pub(crate) warm_starts: usize,
}

impl HypervisorBench {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut config = HypervisorConfig::new(dir.path().join("state"), images_dir(), capacity());
        config.accel = AccelChoice::Tcg;
        config.keeper_binary = env!("CARGO_BIN_EXE_machine-watchdog").into();
        // Other tests may use every core at the same time.
        config.boot_timeout = std::time::Duration::from_secs(120);
        Self { dir, config, warm_starts: 0 }
    }

    pub(crate) fn lease_dir(&self, lease: B256) -> PathBuf {
        self.config.state_dir.join(hex(lease))
    }

    /// A new key pair: the private half's file and the line for `authorized_keys`.
    pub(crate) async fn ssh_key(&self) -> (PathBuf, String) {
        let path = self.dir.path().join("id_ed25519");
        if !path.exists() {
            let mut keygen = Command::new("ssh-keygen");
            keygen.args(["-q", "-t", "ed25519", "-N", "", "-C", "tenant", "-f"]).arg(&path);
            let done = keygen.status().await;
            let done =
                done.expect("ssh-keygen cannot be started; as root: apt-get install -y openssh-client");
            assert!(done.success());
        }
        let line = fs::read_to_string(path.with_extension("pub")).unwrap();
        (path, line.trim().to_owned())
    }

    /// Runs a command in the guest, refusing every host key but the one that the adapter told.
    pub(crate) async fn ssh(&self, access: &Access, command: &str) -> Result<String, String> {
        self.client("ssh", access, &[command]).await
    }

    /// Does what a batch of sftp's commands says.
    pub(crate) async fn sftp(&self, access: &Access, batch: &str) -> Result<String, String> {
        let file = self.dir.path().join("batch");
        fs::write(&file, batch).unwrap();
        self.client("sftp", access, &[&format!("-b{}", file.display())]).await
    }

    async fn client(&self, program: &str, access: &Access, last: &[&str]) -> Result<String, String> {
        let (key, _) = self.ssh_key().await;
        let known_hosts = self.dir.path().join(format!("known_hosts_{}", access.port));
        fs::write(&known_hosts, format!("[{}]:{} {}\n", access.host, access.port, access.host_key)).unwrap();
        let option = |name: &str, value: &str| ["-o".to_owned(), format!("{name}={value}")];
        let place = format!("{}@{}", access.user, access.host);
        // sftp takes its options before the place only, ssh the command after it.
        let none: &[&str] = &[];
        let (before, after) = if program == "sftp" { (last, none) } else { (none, last) };
        let output = Command::new(program)
            .args(["-F", "/dev/null", "-i"])
            .arg(key)
            .args(option("Port", &access.port.to_string()))
            .args(option("StrictHostKeyChecking", "yes"))
            .args(option("UserKnownHostsFile", &known_hosts.display().to_string()))
            .args(option("BatchMode", "yes"))
            .args(option("ConnectTimeout", "60"))
            .args(before)
            .arg(place)
            .args(after)
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output()
            .await
            .expect("ssh or sftp cannot be started; as root: apt-get install -y openssh-client");
        if output.status.success() {
            return Ok(String::from_utf8(output.stdout).unwrap().trim().to_owned());
        }
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }

    /// An order whose tenant is the bench itself.
    pub(crate) async fn order(&self, name: &str) -> LeaseOrder {
        let mut order = sublet_adapter::conformance::order(self, name);
        order.manifest.ssh_authorized_keys = vec![self.ssh_key().await.1];
        order
    }

    /// The numbers of all machines that work in a lease's folder.
    pub(crate) fn processes(&self, lease: B256) -> Vec<i32> {
        self.sorted(lease).0
    }

    /// The numbers of the processes there that look after the machine. They have no step, unlike its router.
    pub(crate) fn watchdogs(&self, lease: B256) -> Vec<i32> {
        let arguments = |pid: &i32| fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        self.sorted(lease).1.into_iter().filter(|pid| arguments(pid).ends_with("keep-machine\0")).collect()
    }

    /// All that a machine of so many MiB has in its memory, read out of its QEMU.
    pub(crate) fn memory(&self, lease: B256, mib: u32) -> Vec<u8> {
        let bytes = u64::from(mib) << 20;
        let read = |pid: i32, what| fs::read_to_string(format!("/proc/{pid}/{what}")).unwrap_or_default();
        let mut processes = processes_in(&self.lease_dir(lease)).into_iter();
        let qemu = processes.find(|pid| read(*pid, "comm").starts_with("qemu")).unwrap();
        let maps = read(qemu, "maps");
        let start = maps.lines().find_map(|line| {
            let (from, to) = line.split_once(" rw-p ")?.0.split_once('-')?;
            let [from, to] = [from, to].map(|address| u64::from_str_radix(address, 16).unwrap());
            ((to - from) >> 20 == u64::from(mib)).then_some(from)
        });
        let mut memory = vec![0; bytes.try_into().unwrap()];
        fs::File::open(format!("/proc/{qemu}/mem"))
            .unwrap()
            .read_exact_at(&mut memory, start.unwrap())
            .unwrap();
        memory
    }

    fn sorted(&self, lease: B256) -> (Vec<i32>, Vec<i32>) {
        let arguments = |pid: &i32| fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        // One that has ended has none.
        let processes =
            processes_in(&self.lease_dir(lease)).into_iter().filter(|pid| !arguments(pid).is_empty());
        let (machines, others): (Vec<_>, Vec<_>) =
            processes.partition(|pid| arguments(pid).contains("guest=sublet-"));
        // Of a machine in a sandbox, its outermost process counts.
        (machines.into_iter().filter(|pid| is_outside(*pid)).collect(), others)
    }
}

impl Drop for HypervisorBench {
    fn drop(&mut self) {
        for folder in fs::read_dir(&self.config.state_dir).into_iter().flatten().flatten() {
            processes_in(&folder.path()).into_iter().for_each(kill);
        }
    }
}

#[async_trait]
impl Bench for HypervisorBench {
    fn open_as(&self, owner: Owner) -> Arc<dyn Adapter> {
        Arc::new(Hypervisor::with_warm_starts(self.config.clone(), owner, self.warm_starts).unwrap())
    }

    async fn crash(&self, lease: B256) {
        let processes = self.processes(lease);
        assert_eq!(processes.len(), 1, "one machine per lease");
        processes.iter().copied().for_each(kill);
        while !self.processes(lease).is_empty() {
            tokio::task::yield_now().await;
        }
    }

    async fn leftovers(&self, lease: B256) -> Vec<String> {
        let processes = processes_in(&self.lease_dir(lease));
        let mut left: Vec<String> = processes.iter().map(|pid| format!("process {pid}")).collect();
        for entry in fs::read_dir(&self.config.state_dir).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.contains(&hex(lease)) {
                left.push(format!("file {name}"));
            }
        }
        left
    }

    fn image(&self) -> String {
        IMAGE.to_owned()
    }

    fn unit(&self) -> Resources {
        Resources { vcpus: 1, memory_mib: 128, disk_gib: 2, ..Resources::default() }
    }
}

/// Room for exactly two of the bench's units.
pub(crate) fn capacity() -> Resources {
    Resources { vcpus: 2, memory_mib: 256, disk_gib: 4, disk_iops: 2000, ..Resources::default() }
}

/// `SUBLET_IMAGES`, or a cache in the home folder; the image in it is brought up to date by its build script.
pub(crate) fn images_dir() -> PathBuf {
    let cache = || {
        PathBuf::from(std::env::var_os("HOME").expect("HOME or SUBLET_IMAGES")).join(".cache/sublet/images")
    };
    let dir = std::env::var_os("SUBLET_IMAGES").map_or_else(cache, PathBuf::from);
    let script = repository().join("guest/build.sh");
    let built = std::process::Command::new("bash").arg(script).arg(dir.join(IMAGE)).output().unwrap();
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    dir
}

/// The root of the checkout.
pub(crate) fn repository() -> PathBuf {
    PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("run this through cargo")).join("../..")
}

fn processes_in(dir: &Path) -> Vec<i32> {
    let Ok(dir) = dir.canonicalize() else { return Vec::new() };
    let pids = fs::read_dir("/proc").unwrap().flatten();
    let pids = pids.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    pids.filter(|pid| fs::read_link(format!("/proc/{pid}/cwd")).is_ok_and(|cwd| cwd == dir)).collect()
}

/// Whether a process is in no process namespace below ours.
fn is_outside(pid: i32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let numbers = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
    numbers.is_some_and(|numbers| numbers.split_whitespace().count() == 1)
}

pub(crate) fn kill(pid: i32) {
    // Found a moment ago in a folder that only machines of this bench work in.
    let _ = std::process::Command::new("sh").args(["-c", &format!("kill -9 {pid}")]).status();
}

fn hex(lease: B256) -> String {
    format!("{lease:x}")
}
