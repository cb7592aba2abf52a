//! Two releases on a market that the other one has deployed, as while a network is being updated: each rents of the other.
//!
//! Each node is used by its own command line, so that only what goes between the nodes has to fit.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use serde_json::Value;
use sublet::{
    devnet::{
        DEVNET_PARAMS, Devnet, NodeProcess,
        market::{BUYER_FUNDS, OVERCOMMIT, SELLER_FUNDS},
    },
    offline::setup::{Backend, ProviderSetup},
};
use sublet_adapter_hypervisor::Network;
use sublet_base::home::write_atomic;
use sublet_chain::{Chain, Deployment};
use sublet_market::{Resources, storage};

use crate::{
    command::{json, succeed, until},
    images,
    network::{Ended, Tale},
    story::Story,
    sublet_binary,
};

const BID: [&str; 9] =
    ["bid", "post", "--memory", "256MiB", "--max-rate", "0.003 CTK/s", "--for", "10m", "--wait"];

const CARD: [&str; 6] = ["--vcpu-price", "0.001/s", "--memory-price", "0.004/s", "--disk-price", "0"];

/// The test, with the program of another release.
pub struct Releases {
    other: PathBuf,
    story: Story,
}

impl Releases {
    /// Against the program `other`.
    #[must_use]
    pub fn new(other: PathBuf) -> Self {
        Self { other, story: Story::default() }
    }
}

impl Tale for Releases {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let ours = sublet_binary()?;
        let what = format!("{} deploys the market", version(&self.other).await?);
        self.story.step(&what, deploy(net, &self.other)).await?;
        // Both meet through it.
        net.add_node("hub", 0, None).await?;
        for (round, provider, buyer) in [("theirs", &self.other, &ours), ("ours", &ours, &self.other)] {
            let what = format!("{} rents of {}", version(buyer).await?, version(provider).await?);
            self.story.step(&what, trade(net, round, provider, buyer)).await?;
        }
        Ok(())
    }

    fn close(&mut self, _: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        told
    }
}

/// Moves a network without nodes to contracts that `program` deploys.
pub async fn deploy(net: &mut Devnet, program: &Path) -> anyhow::Result<((), Vec<String>)> {
    let deployer = net.wallet().await?;
    let (key, file) = (net.dir().join("deployer.key"), net.dir().join("deployment.json"));
    write_atomic(&key, &format!("{:x}", deployer.to_bytes()), 0o600)?;
    let arguments = [
        "chain".to_owned(),
        "deploy".to_owned(),
        "--force".to_owned(),
        format!("--rpc-url={}", net.chain.url()),
        format!("--key={}", key.display()),
        format!("--out={}", file.display()),
        format!("--hold={}s", DEVNET_PARAMS.hold),
        format!("--notice={}s", DEVNET_PARAMS.notice),
    ];
    succeed(program, &net.dir().join("deployer"), &arguments.each_ref().map(String::as_str)).await?;
    let theirs = Deployment::read(&file)?;
    ensure!(theirs.market != net.deployment.market, "it has deployed no Market");
    net.bank = Box::pin(Chain::connect(net.chain.url(), theirs.clone(), deployer)).await?;
    net.deployment = theirs;
    Ok(((), vec![format!("Market {}", net.deployment.market)]))
}

/// Version and commit, in words.
async fn version(program: &Path) -> anyhow::Result<String> {
    let versions: Value = json(program, Path::new("/nonexistent"), &["version"]).await?;
    let commit = versions["commit"].as_str().unwrap_or("a build without a commit");
    Ok(format!("{} ({commit})", versions["sublet"].as_str().context("it does not say its version")?))
}

async fn trade(
    net: &mut Devnet,
    round: &str,
    provider: &Path,
    buyer: &Path,
) -> anyhow::Result<((), Vec<String>)> {
    let capacity = Resources { vcpus: 1, memory_mib: 512, disk_gib: 4, ..Resources::default() };
    let backend = Backend::Hypervisor {
        images_dir: images()?,
        capacity,
        overcommit: OVERCOMMIT,
        accel: "tcg".into(),
        network: Network::None,
    };
    let setup = ProviderSetup { claim_every: "30s".into(), backend };
    let provider = join(net, &format!("{round}-provider"), provider, SELLER_FUNDS, Some(setup)).await?;
    let buyer = join(net, &format!("{round}-buyer"), buyer, BUYER_FUNDS, None).await?;
    if round == "ours" {
        offer_storage(&provider, &buyer).await?;
    }
    // The other release knows no rate cards, and rents the smallest machine.
    let price: &[&str] = if round == "ours" { &CARD } else { &["--price", "0.002 CTK/s"] };
    tell(&provider, &[&["offer", "post", "--memory", "256MiB"], price].concat()).await?;

    let seller = provider.address()?.to_string();
    let bid = [BID.as_slice(), &["--provider", &seller]].concat();
    let bid: Value = json(buyer.binary(), buyer.home().path(), &bid).await?;
    let lease = bid["id"].as_str().context("the bid has no id")?;
    let said = tell(&buyer, &["lease", "ssh", lease, "--", "uname", "-s"]).await?;
    ensure!(said.trim() == "Linux", "the machine said something else: {said}");
    tell(&buyer, &["lease", "close", lease, "--yes"]).await?;
    Ok(((), vec!["a machine, a login, and the end of the lease".to_owned()]))
}

/// Puts a far cheaper offer of storage into the other release's book, which its bid must pass over.
async fn offer_storage(provider: &NodeProcess, buyer: &NodeProcess) -> anyhow::Result<()> {
    tell(provider, &["offer", "post", "--storage", "1GiB", "--price", "0.01/month"]).await?;
    let is_known = async || {
        // A release that knows storage lists it apart.
        let apart = tell(buyer, &["-o", "json", "offer", "list", "--storage"]).await.unwrap_or_default();
        Ok((apart + &tell(buyer, &["-o", "json", "offer", "list"]).await?)
            .contains(storage::TRAIT)
            .then_some(()))
    };
    until("the offer of storage does not arrive", Duration::from_secs(120), is_known).await?;
    tell(buyer, &["offer", "list"]).await.map(drop)
}

/// A node of a release, with money in the Market.
async fn join(
    net: &mut Devnet,
    name: &str,
    program: &Path,
    funds: u128,
    provider: Option<ProviderSetup>,
) -> anyhow::Result<NodeProcess> {
    // An earlier release does not know the key that turns it off.
    net.trial_boot = true;
    net.programs.insert(name.to_owned(), program.to_owned());
    let node = net.add_node(name, funds, provider).await?;
    tell(&node, &["wallet", "deposit", "20"]).await?;
    Ok(node)
}

async fn tell(node: &NodeProcess, args: &[&str]) -> anyhow::Result<String> {
    succeed(node.binary(), node.home().path(), args).await
}
