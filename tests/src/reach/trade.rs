//! One whole trade between two homes: real nodes, a chain on the public side, a machine behind the provider's router.

use std::{
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use alloy_primitives::B256;
use anyhow::Context as _;
use serde::Serialize;
use serde_json::Value;
use sublet::{
    devnet::{
        DEVNET_PARAMS, Devnet, DevnetOptions,
        market::{BUYER_FUNDS, OVERCOMMIT, SELLER_FUNDS},
    },
    offline::setup::{Backend, ProviderSetup, Setup, init},
};
use sublet_adapter_hypervisor::Network;
use sublet_base::home::Home;
use sublet_market::{Resources, amount::format_amount};
use tokio::process::{Child, Command};

use super::{
    internet::{CHAIN, Internet, inside},
    peer,
};
use crate::{
    command::{self, Outcome, until},
    images, sublet_binary,
};

/// A boot under emulation, a few blocks, and a place on a relay.
const SOON: Duration = Duration::from_secs(90);

/// Hosts behind a port-restricted and a symmetric router: the hardest pair.
const PROVIDER: usize = 2;
const BUYER: usize = 7;

/// What came of it.
#[derive(Debug, Serialize)]
pub(super) struct Trade {
    lease: B256,
    /// From the bid to the machine that is paid for.
    pub(super) active_after_ms: u128,
    /// The first command in the machine by ssh, through the tunnel and a relay: from what the buyer types to its end.
    pub(super) first_ssh_ms: u128,
    /// What `sublet node reach` says at the provider.
    provider: Value,
}

/// A node on a host behind a router. It ends when dropped.
struct Homestead {
    host: usize,
    binary: PathBuf,
    home: Home,
    _node: Child,
}

impl Homestead {
    async fn start(
        net: &Devnet,
        host: usize,
        relays: &[String],
        ctk: u128,
        provider: Option<ProviderSetup>,
    ) -> anyhow::Result<Self> {
        let home = Home::new(net.dir().join(format!("host{host}")));
        let deployment = Some(net.deployment.clone());
        let (rpc_url, bootstrap, poll) = (CHAIN.to_owned(), relays.to_vec(), "250ms".to_owned());
        let setup =
            Setup { rpc_url, deployment, bootstrap, poll, confirmations: 1, provider, ..Setup::default() };
        net.fund(init(&home, &setup)?, ctk).await?;
        let binary = sublet_binary()?;
        let log = std::fs::File::create(home.path().join("node.log"))?;
        let mut node: Command = inside(host, &binary).into();
        node.args(["node", "run", "--home"]).arg(home.path()).env("SUBLET_ALLOW_ROOT", "1");
        let node = node.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).kill_on_drop(true).spawn()?;
        let started = Self { host, binary, home, _node: node };
        until("the node does not start", SOON, async || Ok(started.json(&["node", "status"]).await.ok()))
            .await
            .with_context(|| started.log())?;
        started.json(&["wallet", "deposit", &format_amount(ctk)]).await?;
        Ok(started)
    }

    fn path(&self) -> &Path {
        self.home.path()
    }

    async fn run(&self, args: &[&str]) -> anyhow::Result<Outcome> {
        let mut command: Command = inside(self.host, &self.binary).into();
        command.arg("--home").arg(self.path()).args(args);
        command::run(command).await
    }

    /// What a command prints as JSON.
    async fn json(&self, args: &[&str]) -> anyhow::Result<Value> {
        let done = self.run(&[&["--output", "json"][..], args].concat()).await?;
        anyhow::ensure!(done.code == Some(0), "`sublet {}`: {}", args.join(" "), done.stderr.trim());
        Ok(serde_json::from_str(&done.stdout)?)
    }

    fn log(&self) -> String {
        let text = std::fs::read_to_string(self.path().join("node.log")).unwrap_or_default();
        let lines: Vec<_> = text.lines().rev().take(15).collect();
        lines.into_iter().rev().collect::<Vec<_>>().join("\n")
    }
}

/// From the offer to the machine, and what the buyer is told of it.
pub(super) async fn run(internet: &Internet) -> anyhow::Result<Trade> {
    let dir = std::env::temp_dir().join(format!("sublet-reach-{}", std::process::id()));
    // Process ids are this run's own, and so may be found again.
    let _ = std::fs::remove_dir_all(&dir);
    let options = DevnetOptions { dir, binary: sublet_binary()?, params: DEVNET_PARAMS };
    let net = Devnet::start(options).await?;
    internet.publish_chain(net.chain.url())?;
    let traded = trade(&net).await;
    net.down().await?;
    traded
}

async fn trade(net: &Devnet) -> anyhow::Result<Trade> {
    let relays = peer::relays(4001, net.deployment.domain()).await?;
    let at: Vec<String> = relays.iter().map(|relay| relay.address.to_string()).collect();
    let capacity = Resources { vcpus: 1, memory_mib: 512, disk_gib: 4, ..Resources::default() };
    let backend = Backend::Hypervisor {
        images_dir: images()?,
        capacity,
        overcommit: OVERCOMMIT,
        accel: "tcg".into(),
        network: Network::None,
    };
    let selling = ProviderSetup { claim_every: "30s".into(), backend };
    let provider = Homestead::start(net, PROVIDER, &at, SELLER_FUNDS, Some(selling)).await?;
    let buyer = Homestead::start(net, BUYER, &at, BUYER_FUNDS, None).await?;
    let reach = async || Ok(provider.json(&["node", "reach"]).await.ok());
    let reach = until("the provider is not reached", SOON, reach).await.with_context(|| provider.log())?;
    let offer =
        ["offer", "post", "--vcpus", "1", "--memory", "256MiB", "--disk", "1GiB", "--price", "0.002 CTK/s"];
    provider.json(&offer).await?;
    until("the offer is not heard", SOON, async || {
        let offers = buyer.json(&["offer", "list"]).await?;
        Ok(offers.as_array().is_some_and(|offers| !offers.is_empty()).then_some(()))
    })
    .await?;
    let start = Instant::now();
    let bid = ["bid", "post", "--memory", "256MiB", "--max-rate", "0.003 CTK/s", "--for", "10m"];
    let bid = buyer.json(&bid).await?;
    let lease: B256 = serde_json::from_value(bid["id"].clone())?;
    until("the buyer is not told of its machine", SOON, async || {
        let Ok(shown) = buyer.json(&["lease", "show", &lease.to_string()]).await else { return Ok(None) };
        // The provider's word on where the machine is has come, whether this buyer can use it or not.
        let is_told = !shown["access"].is_null()
            || [&shown["trouble"], &shown["warning"]]
                .iter()
                .any(|text| text.to_string().contains("the machine"));
        Ok((shown["state"] == "active" && is_told).then_some(()))
    })
    .await
    .with_context(|| format!("buyer:\n{}\nprovider:\n{}", buyer.log(), provider.log()))?;
    let active_after_ms = start.elapsed().as_millis();
    let start = Instant::now();
    let said = buyer.run(&["lease", "exec", &lease.to_string(), "--", "hostname"]).await?;
    anyhow::ensure!(said.code == Some(0), "no login through a relay: {}", said.stderr);
    anyhow::ensure!(
        said.stderr.contains("over a relay"),
        "it does not say that it is relayed: {}",
        said.stderr
    );
    Ok(Trade { lease, active_after_ms, first_ssh_ms: start.elapsed().as_millis(), provider: reach })
}
