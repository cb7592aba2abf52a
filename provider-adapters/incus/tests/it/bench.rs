//! A bench for the tests: a project of its own on the server that `scripts/incus-up` has started.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::{
    Adapter, Owner,
    conformance::{Bench, OWNER},
};
use sublet_adapter_incus::{Incus, IncusConfig, IncusImage};
use sublet_market::Resources;
use tokio::process::Command;

/// As in `scripts/incus-up`.
pub(crate) const SERVER: &str = "/var/lib/sublet-test-lxd";
/// As in `scripts/incus-cluster-up`: the first of three members.
pub(crate) const RACK: &str = "/var/lib/sublet-test-rack/1";
/// As in `scripts/incus-remote-up`.
pub(crate) const REMOTE: &str = "/var/lib/sublet-test-incus";
/// A storage pool there that holds machines to the size of their disks.
pub(crate) const QUOTAS: &str = "quotas";

pub(crate) struct IncusBench {
    pub(crate) config: IncusConfig,
    pub(crate) server: &'static str,
    /// Holds the certificates.
    pub(crate) dir: tempfile::TempDir,
}

impl IncusBench {
    pub(crate) async fn new() -> Self {
        match std::env::var("INCUS_TEST_SERVER").ok().as_deref() {
            None => Self::on(SERVER).await,
            Some("remote") => {
                let mut bench = Self::remote(0).await;
                bench.config.reached_from = vec!["10.91.0.254".to_owned()];
                bench.with_network().await
            }
            Some(other) => panic!("INCUS_TEST_SERVER is {other:?}: set it to \"remote\", or unset it"),
        }
    }

    fn without_project(server: &'static str) -> Self {
        assert!(
            Path::new(server).exists(),
            "there is no server to test with: as root, run scripts/incus-up, incus-cluster-up and incus-remote-up"
        );
        let dir = tempfile::tempdir().unwrap();
        let unit = unit().checked_mul(2).unwrap();
        let image = IncusImage { alias: "tiny".into(), user: "root".into(), cloud_init: false };
        let mut config = IncusConfig::new(unit, BTreeMap::from([("tiny".to_owned(), image)]));
        config.server = format!("{server}/unix.socket");
        config.project = format!("test{}", dir.path().file_name().unwrap().display()).replace(".tmp", "-");
        config.network_address = Some("10.77.0.1/24".to_owned());
        config.stop_timeout = Duration::from_secs(5);
        Self { config, server, dir }
    }

    /// On a server's socket.
    pub(crate) async fn on(server: &'static str) -> Self {
        let bench = Self::without_project(server);
        let shared = ["-c", "features.images=false", "-c", "features.profiles=false"];
        lxc(server, &[&["project", "create", &bench.config.project], &shared[..]].concat()).await;
        bench.with_network().await
    }

    /// With the project and certificate that the guide's commands make. The network is not set up yet. Network 0 is shared
    /// and has a route; any other belongs to one test.
    pub(crate) async fn remote(network: u8) -> Self {
        let mut bench = Self::without_project(REMOTE);
        let (config, dir) = (&mut bench.config, bench.dir.path());
        config.server = "https://10.91.0.1:8443".to_owned();
        config.client_certificate = Some(dir.join("client.pem"));
        config.server_certificate = Some(dir.join("server.pem"));
        config.network = format!("sublet{network}");
        config.network_address = Some(format!("10.78.{network}.1/24"));
        let guide = std::fs::read_to_string(root().join("docs/providing/incus.md")).unwrap();
        let block = guide.split("```").find(|block| block.starts_with("sh\nincus project create")).unwrap();
        let script = block["sh".len()..]
            .replace("leases", &config.project)
            .replace("sublet0", &config.network)
            .replace("/var/lib/incus", REMOTE);
        let script = format!("exec </dev/null; PATH={REMOTE}/bin:$PATH{script}");
        let output = Command::new("sh").args(["-ec", &script]).current_dir(dir).output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
        bench
    }

    /// The adapter with all rights on the server.
    pub(crate) fn admin(&self) -> Incus {
        let client_certificate = (self.server == REMOTE).then(|| Path::new(REMOTE).join("admin.pem"));
        Incus::new(IncusConfig { client_certificate, ..self.config.clone() }, OWNER).unwrap()
    }

    pub(crate) async fn with_network(self) -> Self {
        // On a new server several tests make the network at once: who comes second tries again, as a node does.
        let mut tries = 0;
        while let Err(error) = self.admin().check().await {
            assert!(error.is_retryable() && tries < 10, "{error:?}");
            tries += 1;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        self.open().check().await.unwrap();
        self
    }

    /// Runs the command line client on the bench's project.
    pub(crate) async fn lxc(&self, arguments: &[&str]) -> String {
        lxc(self.server, &[&["--project", &self.config.project], arguments].concat()).await
    }

    /// The adapter with what it has beside the trait.
    pub(crate) fn incus(&self) -> Incus {
        Incus::new(self.config.clone(), OWNER).unwrap()
    }

    /// The server's name for a lease's machine.
    pub(crate) async fn name(&self, lease: B256) -> String {
        let filter = format!("user.sublet.lease={lease}");
        self.lxc(&["list", &filter, "--format", "csv", "-c", "n"]).await.trim().to_owned()
    }
}

impl Drop for IncusBench {
    fn drop(&mut self) {
        let project = ["--project", &self.config.project];
        let lxc = |arguments: &[&str]| client(self.server).args(arguments).output();
        // What a failed test has left would be in the way of the next one.
        if let Ok(left) = lxc(&[&["list", "--format", "csv", "-c", "n"], &project[..]].concat()) {
            for name in String::from_utf8_lossy(&left.stdout).lines() {
                let _ = lxc(&[&["delete", "--force", name], &project[..]].concat());
            }
        }
        let _ = lxc(&["project", "delete", &self.config.project]);
        if self.config.network != "sublet0" {
            let _ = lxc(&["network", "delete", &self.config.network]);
            let _ = lxc(&["network", "acl", "delete", &self.config.network]);
        }
    }
}

/// The checkout.
pub(crate) fn root() -> PathBuf {
    Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../..")
}

fn client(server: &str) -> std::process::Command {
    let program = if server == REMOTE { &format!("{REMOTE}/bin/incus") } else { "lxc" };
    let mut command = std::process::Command::new(program);
    command.env("LXD_DIR", server).stdin(std::process::Stdio::null());
    command
}

/// Leaves a row for `reports/cluster.json`.
pub(crate) fn report(name: &str, got: String) {
    let dir = root().join("reports/cluster");
    std::fs::create_dir_all(&dir).unwrap();
    let row = serde_json::json!({ "name": name, "got": got });
    std::fs::write(dir.join(format!("{}.json", name.replace(' ', "-"))), row.to_string()).unwrap();
}

/// Runs the command line client.
pub(crate) async fn lxc(server: &str, arguments: &[&str]) -> String {
    let output = Command::from(client(server)).args(arguments).output().await.unwrap();
    assert!(output.status.success(), "lxc {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[async_trait]
impl Bench for IncusBench {
    fn open_as(&self, owner: Owner) -> Arc<dyn Adapter> {
        Arc::new(Incus::new(self.config.clone(), owner).unwrap())
    }

    async fn crash(&self, lease: B256) {
        let name = self.name(lease).await;
        self.lxc(&["stop", "--force", &name]).await;
    }

    async fn leftovers(&self, lease: B256) -> Vec<String> {
        let name = self.name(lease).await;
        if name.is_empty() { Vec::new() } else { vec![format!("instance {name}")] }
    }

    fn image(&self) -> String {
        "tiny".to_owned()
    }

    fn unit(&self) -> Resources {
        unit()
    }
}

pub(crate) fn unit() -> Resources {
    Resources { vcpus: 1, memory_mib: 128, disk_gib: 1, ..Resources::default() }
}
