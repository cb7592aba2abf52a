//! A market on an internet of its own, and a laptop behind a router that shares no file with any node.

use std::{
    cell::RefCell,
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use alloy_primitives::B256;
use anyhow::{Context as _, ensure};
use serde::Serialize;
use serde_json::{Value, json};
use sublet::{
    devnet::{
        Devnet, NodeProcess,
        market::{BUYER_FUNDS, SELLER_FUNDS, deposit, with_slow_boots},
    },
    offline::setup::{Backend, ProviderSetup},
};
use sublet_adapter_hypervisor::Network;
use sublet_base::{home::Home, ssh};
use sublet_market::Access;
use sublet_tests::{
    command::{self, Outcome, until},
    reach::{Router, Sites, isolated},
    report::Report,
    sublet_binary,
};
use tempfile::TempDir;
use tokio::process::Command;

use super::REPORT;
use crate::{
    containers::market::{FAST_UNDER_EMULATION, offer},
    support::{
        SOON, ask, copy_image, devnet_with_blocks, host, post_offer, reconfigured, unit, until_offers,
    },
};

pub(super) const LAPTOP: &str = "laptop";
/// What most homes have.
pub(super) const HOME_ROUTER: Router = Router::PortRestricted;
/// What a machine costs, in base units a second: 0.72 CTK/h.
pub(super) const PRICE: u64 = 200_000_000_000_000;
/// For a script that hangs, where machines have the image `tiny`, and where they have `docker`.
pub(super) const TINY_LIMIT: Duration = Duration::from_secs(480);
pub(super) const DOCKER_LIMIT: Duration = Duration::from_secs(1_800);

const FUNCTIONS: &str = include_str!("functions.sh");
/// The laptop's disk takes the place of the folder with all nodes' homes. So no path of one side leads anywhere on the other.
const MOUNT_DISK: &str = r#"mount --bind "$0" "$HOME" && cd "$HOME/work" && exec "$@""#;
/// The relay and bootstrap peer of all, which also sells storage.
const HUB_SECTIONS: &str = "\n[p2p.relay]\nserve = \"always\"\n\n[provider.storage]\n";
/// Lines of each log that a failed case prints.
const LOG_LINES: usize = 40;

/// Whether this process has an internet of its own. If not, runs the calling test in one that has, and fails as it does.
///
/// Call it on the test's own thread, which the test harness names after the test.
pub(crate) fn is_isolated() -> bool {
    let thread = std::thread::current();
    // A name that matches no test would run nothing, and pass.
    let test = thread.name().filter(|name| name.contains("::")).expect("this is not the thread of a test");
    let Some(mut again) = isolated(["--exact", test, "--nocapture"]).unwrap() else { return true };
    assert!(again.status().unwrap().success(), "{test} has failed, see above");
    false
}

/// The JSON of a command on a node's own host. No word of `line` has a space.
pub(super) async fn on_host(node: &NodeProcess, line: &str) -> anyhow::Result<Value> {
    let words: Vec<&str> = line.split_whitespace().collect();
    command::json(node.binary(), node.home().path(), &words).await
}

/// Makes an invitation with these arguments, and returns the line that adds it as the context `name`.
pub(super) async fn context_add(name: &str, node: &NodeProcess, arguments: &str) -> String {
    let invitation = on_host(node, &format!("context invite {arguments}")).await.unwrap();
    format!("sublet context add {name} {}\n", invitation["code"].as_str().unwrap())
}

/// Waits until a node has a place on a relay.
pub(super) async fn until_relayed(node: &NodeProcess) {
    let has_relay = async || {
        let said = ask(node, &["-o", "json", "node", "reach"]).await.stdout;
        Ok(serde_json::from_str::<Value>(&said).ok().filter(|reach| reach["relays"][0].is_string()))
    };
    until(&format!("{} finds no relay", node.name()), SOON, has_relay).await.unwrap();
}

pub(super) struct World {
    pub(super) net: Devnet,
    pub(super) sites: Sites,
    /// For each script.
    limit: Duration,
    report: RefCell<Report>,
    root: TempDir,
}

impl World {
    /// The laptop, these further computers behind their routers, and the node `hub`.
    pub(super) async fn start(others: &[(&'static str, Router)], limit: Duration) -> Self {
        let sites = Sites::new(&[&[(LAPTOP, HOME_ROUTER)][..], others].concat()).unwrap();
        let (root, mut net) = Box::pin(devnet_with_blocks(Duration::from_secs(1))).await;
        sites.publish_chain(&mut net).unwrap();
        let mut world = Self { net, sites, limit, report: RefCell::new(Report::new(REPORT)), root };
        for folder in ["work", "tmp"] {
            fs::create_dir_all(world.disk().join(folder)).unwrap();
        }
        world.add_node("hub", SELLER_FUNDS, None).await;
        let hub = reconfigured(&mut world.net, "hub", |text| text + HUB_SECTIONS).await;
        on_host(&hub, "offer post --storage 8GiB --price 0.01/month").await.unwrap();
        world
    }

    async fn add_node(&mut self, name: &str, funds: u128, provider: Option<ProviderSetup>) -> NodeProcess {
        self.sites.place(&mut self.net, name).unwrap();
        let node = Box::pin(self.net.add_node(name, funds, provider)).await.unwrap();
        deposit(&node, funds).await.unwrap();
        node
    }

    /// A provider of four machines with the image `tiny`, or two with `docker`. `sections` are added to its `node.toml`.
    pub(super) async fn add_provider(
        &mut self,
        name: &str,
        image: &str,
        price: u64,
        sections: &str,
    ) -> NodeProcess {
        let mut setup = host(4, 2_048, 32);
        if let Backend::Hypervisor { network, images_dir, .. } = &mut setup.backend {
            *network = Network::Internet;
            *images_dir = self.net.dir().join(format!("images-{name}"));
            copy_image(image, &images_dir.join(image), |text| text.replace("quiet", FAST_UNDER_EMULATION));
        }
        self.add_node(name, SELLER_FUNDS, Some(setup)).await;
        let table = "[provider.hypervisor]\n";
        let allowed = format!("{table}allowed_networks = [\"{}\"]\n", Sites::NETWORK);
        let edit = |text: String| with_slow_boots(&text).replace(table, &allowed) + sections;
        let node = reconfigured(&mut self.net, name, edit).await;
        let mut offer = offer(price);
        if image == "tiny" {
            offer.terms.unit = unit(256);
            offer.terms.units = 4;
        }
        post_offer(&node, &offer).await;
        node
    }

    /// A buyer's node behind its router, with its funds in the Market, once it has the offer of the only provider.
    pub(super) async fn add_server(&mut self, name: &str) -> NodeProcess {
        let node = self.add_node(name, BUYER_FUNDS, None).await;
        until_relayed(&node).await;
        until_offers(&node, 1).await;
        node
    }

    pub(super) fn hub(&self) -> &NodeProcess {
        &self.net.nodes()[0]
    }

    /// The user's home folder, as this process sees it. Scripts start in its folder `work`.
    pub(super) fn disk(&self) -> PathBuf {
        self.root.path().join(LAPTOP)
    }

    /// Sublet's home on the laptop.
    pub(super) fn home(&self) -> Home {
        Home::new(self.disk().join(".sublet"))
    }

    /// Runs a script on the laptop, and returns what it prints. `functions.sh` comes first.
    pub(super) async fn shell(&self, script: &str) -> anyhow::Result<String> {
        self.shell_at(LAPTOP, script).await
    }

    /// The same while the laptop is in the network of another computer.
    pub(super) async fn shell_at(&self, site: &str, script: &str) -> anyhow::Result<String> {
        let home = self.net.dir();
        let programs = sublet_binary()?.with_file_name("");
        let mut shell = Command::from(self.sites.command(site, "sh"));
        shell.args(["-c", MOUNT_DISK]).arg(self.disk());
        shell.args(["timeout", "--verbose", "--kill-after=30"]).arg(self.limit.as_secs().to_string());
        shell.args(["bash", "-c"]).arg(format!("{FUNCTIONS}{script}"));
        shell.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH")?));
        shell.env("HOME", home).env("SUBLET_HOME", home.join(".sublet")).env("TMPDIR", home.join("tmp"));
        shell.env("SUBLET_ALLOW_ROOT", "1").env("LC_ALL", "C").env_remove("SUBLET_CONTEXT");
        shell.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
        println!("{site}$ {script}");
        let began = Instant::now();
        let done = shell.spawn()?.wait_with_output().await?;
        let printed = String::from_utf8_lossy(&done.stdout).trim().to_owned();
        println!("{printed}\n[{}, {:.1?}]", done.status, began.elapsed());
        ensure!(done.status.success(), "its script has ended with {}", done.status);
        Ok(printed)
    }

    /// Adds a case's row to the report, and returns whether it has passed. `outcome` has nothing, or an object with figures.
    pub(super) async fn record(&self, name: &str, outcome: anyhow::Result<impl Serialize>) -> bool {
        let has_passed = outcome.is_ok();
        let observed = match outcome {
            Ok(figures) => json!(figures),
            Err(error) => {
                Box::pin(self.print_logs()).await;
                json!({ "error": format!("{error:#}") })
            }
        };
        self.report.borrow_mut().add(name, has_passed, observed);
        has_passed
    }

    /// A case that is a script on the laptop.
    pub(super) async fn check(&self, name: &str, script: &str) -> bool {
        let outcome = self.shell(script).await;
        self.record(name, outcome.map(drop)).await
    }

    /// The same, without which the test cannot go on.
    pub(super) async fn require(&self, name: &str, script: &str) {
        assert!(self.check(name, script).await, "the other cases need this one: {name}");
    }

    pub(super) async fn provider_of(&self, lease: B256) -> anyhow::Result<&NodeProcess> {
        let provider = self.net.bank.lease(lease).await?.provider;
        let found = self.net.nodes().iter().find(|node| node.address().is_ok_and(|own| own == provider));
        found.with_context(|| format!("no node provides {lease}"))
    }

    /// Runs a line in a machine with an ssh key, from its provider's host. So neither the laptop nor the buyer's node takes part.
    pub(super) async fn in_machine(&self, lease: B256, key: &Path, line: &str) -> anyhow::Result<Outcome> {
        let provider = self.provider_of(lease).await?;
        let mut shown = on_host(provider, &format!("lease show {lease}")).await?;
        let access: Access = serde_json::from_value(shown["access"].take()).context("it has no machine")?;
        let folder = tempfile::tempdir()?;
        let home = Home::new(folder.path());
        fs::copy(key, home.ssh_key())?;
        let login = ssh::command(&home, "known_hosts", &access)?;
        let mut there = Command::from(self.sites.command(provider.name(), login.get_program()));
        there.args(login.get_args()).args(["-oBatchMode=yes", line]).current_dir(home.path());
        command::run(there).await
    }

    /// Where the laptop keeps the homes of the rented node `cloud`, each under its number.
    fn rented_folder(&self) -> PathBuf {
        self.home().contexts().join(".rented/cloud")
    }

    /// The ssh key of that context's first or later node.
    pub(super) fn rented_key(&self, number: u64) -> PathBuf {
        Home::new(self.rented_folder().join(format!("{number}/home"))).ssh_key()
    }

    /// Those of the nodes here, on the laptop, and in the machine of `cloud`.
    async fn print_logs(&self) {
        let mut tails = Command::new("find");
        tails.arg(self.root.path()).args(["-name", "node.log", "-exec", "tail", "-v", "-n"]);
        tails.arg(LOG_LINES.to_string()).args(["{}", "+"]);
        if let Ok(tails) = command::run(tails).await {
            eprintln!("{}", tails.stdout);
        }
        let Ok(record) = fs::read(self.rented_folder().join("rented.json")) else { return };
        let journal = async {
            let node = serde_json::from_slice::<Value>(&record)?["node"].take();
            let lease: B256 = serde_json::from_value(node["lease"].clone())?;
            let key = self.rented_key(node["number"].as_u64().unwrap_or_default());
            let line = format!("uptime; free -m; journalctl -u 'sublet*' -n {} --no-pager", 4 * LOG_LINES);
            self.in_machine(lease, &key, &line).await
        };
        match journal.await {
            Ok(Outcome { stdout, stderr, .. }) => eprintln!("==> the rented node <==\n{stdout}{stderr}"),
            Err(error) => eprintln!("the rented node's log cannot be read: {error:#}"),
        }
    }

    pub(super) async fn finish(self) {
        self.report.into_inner().assert_passed();
        self.net.down().await.unwrap();
    }
}
