//! The first sale of somebody new: a Debian with nothing on it, a package, a funded wallet, one command and one confirmation.
//!
//! The provider is in a container, once as an ordinary user and once as the package's service. The chain and the buyer are on
//! this host.

use std::{path::PathBuf, time::Duration};

use anyhow::ensure;
use serde_json::{Value, json};
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit},
};

use crate::{
    command::{json, succeed, until},
    debian::{self, Debian, FOR_SYSTEMD, NETWORK_FILE, WITH_SYSTEMD},
    network::{Ended, Tale},
    story::{Story, complain},
    write_report,
};

/// Nothing is in it, and it does nothing.
const BARE: [&str; 3] = ["debian:bookworm-slim", "sleep", "3600"];
const OWNER: &str = "owner";
/// The package with what it recommends, as apt installs it by default, but without what those recommend in turn.
const INSTALL: &str = "apt-get update -qq && apt-get install -y -qq --no-install-recommends /packages/sublet_*.deb \
    $(dpkg-deb --field /packages/sublet_*.deb Recommends | tr -d ,) >/dev/null 2>&1";
const QUESTION: &str = "continue? [y/N]";
const SOON: Duration = Duration::from_secs(150);
/// A size that is no multiple of the offer's smallest machine, and its disk in sectors.
const SIZE: [&str; 4] = ["--memory", "640MiB", "--disk", "5GiB"];
const SECTORS: &str = "10485760";

/// The test: where the package is, and what has been done so far.
pub struct FirstSale {
    packages: PathBuf,
    story: Story,
    passed: Vec<&'static str>,
}

impl FirstSale {
    /// For the package in the folder `packages`.
    #[must_use]
    pub fn new(packages: PathBuf) -> Self {
        Self { packages, story: Story::default(), passed: Vec::new() }
    }

    async fn as_user(&mut self, net: &Devnet, debian: &Debian, buyer: &NodeProcess) -> anyhow::Result<()> {
        debian.root(&format!("useradd --create-home {OWNER} && {INSTALL}")).await?;
        let address = funded_wallet(net, async |save| debian.user(OWNER, save).await).await?;
        let line = format!("sublet provide --network {NETWORK_FILE} --wallet-key wallet.key");
        let typed = async { confirmed_once(&debian.user(OWNER, &on_terminal(&line)).await?) };
        self.story.step(&format!("$ {line}"), typed).await?;
        self.story.step("a buyer rents a size that nobody typed", rent(buyer, &address, "first")).await?;
        succeed(buyer.binary(), buyer.home().path(), &["close", "first", "--yes"]).await?;
        self.passed.push("one command and one confirmation lead to a sale on a bare Debian");
        Ok(())
    }

    async fn as_service(&mut self, net: &Devnet, debian: &Debian, buyer: &NodeProcess) -> anyhow::Result<()> {
        let is_up = async || Ok(debian.root("systemctl is-system-running --wait").await.ok());
        until("systemd is not up", SOON, is_up).await?;
        debian.root(INSTALL).await?;
        let address =
            funded_wallet(net, async |save| debian.root(&format!("cd /root; {save}")).await).await?;
        let line = format!(
            "sublet provide --service --network {NETWORK_FILE} --wallet-key /root/wallet.key --image tiny"
        );
        let typed = async { confirmed_once(&debian.root(&on_terminal(&line)).await?) };
        self.story.step(&format!("# {line}"), typed).await?;
        let boot = self.story.step("a buyer rents from the service", rent(buyer, &address, "second")).await?;
        let restarted = async {
            let main_pid = "systemctl show --value --property=MainPID sublet";
            let before = debian.root(main_pid).await?;
            let said = debian.root("sublet-service node restart").await?;
            let after = debian.root(main_pid).await?;
            ensure!(before != after && said.contains(after.trim()), "{before} became {after}: {said}");
            let look = async || Ok(boot_id(buyer, "second").await.ok());
            ensure!(
                until("the machine is not reached", SOON, look).await? == boot,
                "the machine was started anew"
            );
            let again: Value = serde_json::from_str(&debian.root(&format!("{line} --output json")).await?)?;
            ensure!(again["changed"] == false && again["service"] == true, "the same line changed: {again}");
            Ok(((), vec![said.trim().to_owned()]))
        };
        self.story.step("# sublet-service node restart, while the machine runs", restarted).await?;
        succeed(buyer.binary(), buyer.home().path(), &["close", "second", "--yes"]).await?;
        self.passed.push("root gets a service that sells and restarts beside its machine");
        Ok(())
    }
}

impl Tale for FirstSale {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await?;
        deposit(&buyer, BUYER_FUNDS).await?;
        let _doors = debian::open(net, &buyer).await?;
        let debian = Debian::start(&self.packages, net, &["--init"], &BARE).await?;
        let done = self.as_user(net, &debian, &buyer).await;
        with_log(done, &debian, &format!("tail -n 40 /home/{OWNER}/.sublet/node.log")).await?;
        drop(debian);
        let debian = Debian::start(&self.packages, net, &FOR_SYSTEMD, &WITH_SYSTEMD).await?;
        let done = self.as_service(net, &debian, &buyer).await;
        with_log(done, &debian, "journalctl --no-pager -n 40").await
    }

    fn close(&mut self, _: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        let report = json!({ "verdict": if told.is_ok() { "ok" } else { "failed" }, "passed": self.passed });
        let written = write_report("first-sale", &report);
        told.and_then(|ended| written.map(|_| ended))
    }
}

async fn with_log(done: anyhow::Result<()>, debian: &Debian, show: &str) -> anyhow::Result<()> {
    if done.is_err() {
        complain(&debian.root(show).await.unwrap_or_else(|error| format!("{error:#}")));
    }
    done
}

/// Has `run` write the key of a wallet with tokens and gas into `wallet.key`, and returns its address.
async fn funded_wallet(
    net: &Devnet,
    run: impl AsyncFn(&str) -> anyhow::Result<String>,
) -> anyhow::Result<String> {
    let wallet = net.wallet().await?;
    net.fund(wallet.address(), SELLER_FUNDS).await?;
    run(&format!("umask 077; echo {:x} >wallet.key", wallet.to_bytes())).await?;
    Ok(wallet.address().to_string())
}

/// A command on a terminal on which one line is typed: `y`.
fn on_terminal(line: &str) -> String {
    format!("echo y | script --quiet --return --command '{line}' /dev/null")
}

fn confirmed_once(screen: &str) -> anyhow::Result<((), Vec<String>)> {
    ensure!(screen.matches(QUESTION).count() == 1 && screen.contains("selling as"), "{screen}");
    Ok(((), screen.lines().map(|line| line.trim_end().to_owned()).collect()))
}

/// Rents a machine of [`SIZE`], and returns its boot id.
async fn rent(buyer: &NodeProcess, provider: &str, name: &str) -> anyhow::Result<(String, Vec<String>)> {
    let (binary, home) = (buyer.binary(), buyer.home().path());
    until("the offer does not reach the buyer", SOON, async || {
        let offers: Vec<Value> = json(binary, home, &["offer", "list"]).await?;
        let is_its =
            |offer: &Value| offer["provider"].as_str().is_some_and(|it| it.eq_ignore_ascii_case(provider));
        Ok(offers.iter().any(is_its).then_some(()))
    })
    .await?;
    let rent = ["rent", "--name", name, "--provider", provider, "--image", "tiny", "--for", "20m", "--yes"];
    succeed(binary, home, &[rent.as_slice(), &SIZE].concat()).await?;
    let sectors = succeed(binary, home, &["ssh", name, "--", "cat /sys/block/vda/size"]).await?;
    ensure!(sectors.trim() == SECTORS, "the machine's disk has {sectors} sectors");
    Ok((boot_id(buyer, name).await?, vec![format!("it has {}", SIZE.join(" "))]))
}

async fn boot_id(buyer: &NodeProcess, name: &str) -> anyhow::Result<String> {
    succeed(buyer.binary(), buyer.home().path(), &["ssh", name, "--", "cat /proc/sys/kernel/random/boot_id"])
        .await
}
