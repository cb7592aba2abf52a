//! Unpacks what a release wrote (`tests/fixtures/releases`) and runs its chain and its homes.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use serde::Deserialize;
use serde_json::Value;
use sublet::devnet::NodeProcess;
use sublet_base::{home::Home, port::free_port};
use sublet_chain::anvil::{Anvil, AnvilConfig};
use sublet_tests::{
    command::{Outcome, run},
    images, sublet_binary,
};
use tempfile::TempDir;
use tokio::process::Command;

const BLOCK_TIME: Duration = Duration::from_millis(250);

/// `reported.json`: the setting in which the data was written, and what the release's binary said of it.
#[derive(Deserialize)]
pub(super) struct Reported {
    work_dir: String,
    ports: BTreeMap<String, u16>,
    chain_time: u64,
    pub(super) active_lease: String,
    pub(super) reports: Vec<Report>,
}

/// The JSON output of one command.
#[derive(Clone, Deserialize)]
pub(super) struct Report {
    pub(super) home: String,
    pub(super) args: Vec<String>,
    pub(super) output: Value,
}

/// A release's data in a temporary folder, with its chain running. Dropping it ends all nodes and machines.
pub(super) struct Fixture {
    pub(super) reported: Reported,
    pub(super) anvil: Anvil,
    nodes: Vec<NodeProcess>,
    dir: TempDir,
}

impl Fixture {
    pub(super) async fn unpack(commit: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/releases").join(commit);
        let mut tar = Command::new("tar");
        tar.arg("-xpf").arg(archive.join("data.tar.xz")).arg("-C").arg(dir.path());
        let unpacked = run(tar).await.unwrap();
        assert_eq!(unpacked.code, Some(0), "{unpacked:?}");
        let reported: Reported =
            serde_json::from_slice(&fs::read(dir.path().join("reported.json")).unwrap()).unwrap();
        // Without the timestamp anvil continues at the host's time, when every lease has run out.
        let state = dir.path().join("chain.json").display().to_string();
        let extra =
            vec!["--load-state".into(), state, "--timestamp".into(), (reported.chain_time + 5).to_string()];
        let config = AnvilConfig { block_time: Some(BLOCK_TIME), extra, ..AnvilConfig::default() };
        let fixture = Self { reported, anvil: Anvil::start(config).await.unwrap(), nodes: Vec::new(), dir };
        fixture.relocate();
        fixture.add_boot_files();
        fixture
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Replaces the recorded folder and ports with this test's own.
    fn relocate(&self) {
        let Reported { work_dir, ports, .. } = &self.reported;
        let mut changes = vec![
            (work_dir.clone(), self.dir.path().display().to_string()),
            (format!("http://127.0.0.1:{}", ports["chain"]), self.anvil.url().to_owned()),
        ];
        // The second step keeps a new port from being taken for a recorded one.
        let homes = ["provider", "buyer"];
        changes.extend(homes.map(|home| (format!("/tcp/{}", ports[home]), format!("/tcp/<{home}>"))));
        changes.extend(homes.map(|home| (format!("<{home}>"), free_port().unwrap().to_string())));
        for home in homes {
            for file in ["node.toml", "peers.json"].map(|file| self.path(home).join(file)) {
                let text = fs::read_to_string(&file).unwrap();
                fs::write(file, changes.iter().fold(text, |text, (old, new)| text.replace(old, new)))
                    .unwrap();
            }
        }
    }

    /// Puts the current kernel and initrd wherever the archive leaves the release's own out.
    fn add_boot_files(&self) {
        let tiny = images().unwrap().join("tiny");
        let folders = ["images", "provider/machines"].map(|folder| fs::read_dir(self.path(folder)).unwrap());
        for folder in folders.into_iter().flatten().map(|entry| entry.unwrap().path()) {
            let description = fs::read_to_string(folder.join("image.toml")).unwrap_or_default();
            if description.contains("\"kernel\"") {
                for file in ["kernel", "initrd"] {
                    // A symbolic link would lead out of a machine's sandbox.
                    let (from, to) = (tiny.join(file), folder.join(file));
                    fs::hard_link(&from, &to).or_else(|_| fs::copy(&from, &to).map(drop)).unwrap();
                }
            }
        }
    }

    /// Starts the node of a home with the current binary.
    pub(super) async fn start(&mut self, home: &str) -> NodeProcess {
        let node =
            NodeProcess::spawn(home, &sublet_binary().unwrap(), Home::new(self.path(home)), None).unwrap();
        self.nodes.push(node.clone());
        node.wait_until_up().await.unwrap();
        node
    }

    /// Runs a command of the current binary on a home, in the folder that has the release's other files.
    pub(super) async fn ask(&self, home: &str, args: &[&str]) -> Outcome {
        let mut command = Command::new(sublet_binary().unwrap());
        command.current_dir(self.dir.path()).arg("--home").arg(self.path(home)).args(args);
        run(command).await.unwrap()
    }

    /// The JSON output of a command that must succeed.
    pub(super) async fn told(&self, home: &str, args: &[&str]) -> Value {
        let outcome = self.ask(home, &[&["--output", "json"], args].concat()).await;
        assert_eq!(outcome.code, Some(0), "{home}: {args:?}: {outcome:?}");
        serde_json::from_str(&outcome.stdout).unwrap()
    }

    /// What the release printed for a command.
    pub(super) fn recorded(&self, home: &str, args: &[&str]) -> &Value {
        let mut reports = self.reported.reports.iter();
        &reports.find(|report| report.home == home && report.args == args).unwrap().output
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        // A running node would start its machines again.
        self.nodes.iter().for_each(NodeProcess::kill);
        let nodes = &self.nodes;
        let remove = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            nodes.iter().flat_map(|node| runtime.block_on(node.remove_machines())).collect::<Vec<_>>()
        };
        // On a thread of its own, because the test's runtime cannot be blocked from inside.
        let problems = thread::scope(|scope| scope.spawn(remove).join().unwrap());
        assert!(problems.is_empty() || thread::panicking(), "{problems:?}");
    }
}
