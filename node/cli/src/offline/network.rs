//! `sublet network`, and where `sublet init` and `up` take a network file from.

use std::path::{Path, PathBuf};

use alloy_primitives::Address;
use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use libp2p::PeerId;
use serde::Serialize;
use sublet_api::types::Status;
use sublet_base::reach::Reach;
use sublet_chain::{
    ChainError, ChainOptions, Check, DeployOptions, Deployment, FAUCET_GAS_WEI, check_deployment, gas_money,
};
use sublet_daemon::config::{BridgeConfig, Config};
use sublet_keys::{Stored, passphrase::Passphrase};

use super::{
    background::{self, NodeArgs},
    chain::{deploy_into, note_faults},
    join::{WalletArgs, listen_or_free, make_home, passphrase_of},
    network_file::{self, Network, NetworkFile},
    network_source::{self, load},
    network_update::Update,
    public_faucet::PublicFaucet,
    reach::{reach_of_peer, reach_of_url},
    setup::Setup,
};
use crate::{context::Context, errors::Shown, output::note, table::Facts, values};

/// Network files: what others join this market with.
#[derive(Debug, Subcommand)]
pub(crate) enum NetworkCommand {
    /// Create a signed network file for `sublet up --network`.
    ///
    /// The file describes this home's market, and is signed with the node's identity. Without a home, this first
    /// creates a new market: wallet, contracts and first peer.
    Create(Box<Create>),
    /// Serve a faucet web page.
    ///
    /// It gives new users limited amounts of tokens and gas from this home's wallet.
    Faucet(PublicFaucet),
    /// Verify a network file's signature and show its contents.
    Show(Source),
    /// Verify a network file against the chain.
    ///
    /// Every endpoint must serve the file's contracts, with code that matches this binary or a release.
    Verify(Source),
    /// Switch this home to a newer file of its market, with added or replaced contracts.
    ///
    /// The node must be stopped. If it would leave something in replaced contracts, this lists it and changes nothing.
    Update(Update),
    /// Export the network file that this home joined with, to invite others.
    Export {
        /// The file to write.
        #[arg(value_name = "FILE", default_value = "network.json")]
        out: PathBuf,
    },
}

/// What the file is to say beside what the home knows.
#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The market's name, such as testnet-1.
    #[arg(long, value_name = "NAME")]
    name: String,
    /// Public JSON-RPC endpoint (repeatable, in order of preference).
    #[arg(long, value_name = "URL", required = true)]
    rpc_url: Vec<String>,
    /// Bootstrap peer (repeatable); by default the running node.
    #[arg(long, value_name = "MULTIADDR", value_parser = values::peer_address)]
    bootstrap: Vec<String>,
    /// Listen address of the first peer, when creating a new market.
    #[arg(long, value_name = "MULTIADDR", value_parser = values::listen_address)]
    listen: Vec<String>,
    /// Token of a new market: an ERC-20 with at most 18 decimals, such as USDC; by default a new CloudToken.
    #[arg(long, value_name = "ADDRESS")]
    token: Option<Address>,
    /// URL of a faucet where new users get tokens and gas.
    #[arg(long, value_name = "URL")]
    faucet: Option<String>,
    /// URL of a block explorer that shows transactions at /tx/HASH.
    #[arg(long, value_name = "URL")]
    explorer: Option<String>,
    /// URL of a peer's `[offer_feed]`, from which the console without a node gets the offers (repeatable).
    #[arg(long, value_name = "URL")]
    offer_feed: Vec<String>,
    /// CID of the console that runs without a node.
    #[arg(long, value_name = "CID")]
    console: Option<String>,
    /// TOML file with a `[bridge]` section, which names the routes to other chains.
    #[arg(long, value_name = "FILE")]
    bridge: Option<PathBuf>,
    /// The file to write.
    #[arg(long, value_name = "FILE", default_value = "network.json")]
    out: PathBuf,
    #[command(flatten)]
    wallet: WalletArgs,
    #[command(flatten)]
    node: NodeArgs,
}

/// Where a network file is, and whose it must be.
#[derive(Debug, Args)]
pub(crate) struct Source {
    /// Path or HTTP(S) URL of the file, or the name of one installed on this host.
    #[arg(value_name = "FILE|URL|NAME")]
    from: String,
    /// Peer id of the trusted publisher.
    #[arg(long, value_name = "PEERID")]
    publisher: Option<PeerId>,
}

impl NetworkCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Create(command) => command.run(context).await,
            Self::Faucet(command) => command.run(context).await,
            Self::Show(source) => {
                context.output.print(&load(&source.from, source.publisher).await?, describe)
            }
            Self::Verify(source) => verify(context, &source).await,
            Self::Update(command) => Box::pin(command.run(context)).await,
            Self::Export { out } => {
                context.home.require()?;
                let none = "this home has not joined by a network file: `sublet network create` writes one of its own";
                let file = network_source::of_home(context, none)?;
                file.write(&out)?;
                context.output.print(&file, |file| written(file, &out))
            }
        }
    }
}

impl Create {
    async fn run(self, context: &Context) -> anyhow::Result<()> {
        let bridge = self.bridge.as_deref().map(read_bridge).transpose()?;
        let typed = if context.home.has_node() { None } else { self.settle(context).await? };
        let config = Config::load(&context.home)?;
        if !config.chain.deployment.exists() {
            self.found(context, &config, typed.clone()).await?;
            if self.bootstrap.is_empty() {
                note("starting the node, which is the first peer…");
                background::start(context, &self.node, &self.wallet.passphrase, typed).await?;
            }
        }
        let bootstrap = if self.bootstrap.is_empty() {
            let status: Status = context.client()?.status().await.context(
                "without --bootstrap the running node is the first peer, and it does not answer: start it, or name a peer",
            )?;
            widest(status.listen)
        } else {
            self.bootstrap
        };
        let deployment = Deployment::read(&config.chain.deployment)?;
        deployment.require_current()?;
        if self.token.is_some_and(|token| token != deployment.token) {
            let (symbol, token) = (&deployment.symbol, deployment.token);
            bail!(
                "this home's market is paid in {symbol} ({token}): leave out --token, or make a new market with another --home"
            );
        }
        if bridge.is_none() && config.bridge.is_some() {
            note(
                "note: the file gets no routes, because those of node.toml may have private endpoints: pass --bridge FILE",
            );
        }
        let (name, rpc_urls) = (self.name, self.rpc_url);
        let network = Network {
            name,
            rpc_urls,
            bootstrap: bootstrap.into_iter().take(network_file::MAX_ENTRIES).collect(),
            deployment,
            faucet: self.faucet,
            explorer: self.explorer,
            offer_feeds: self.offer_feed,
            console: self.console.map(|cid| cid.trim_start_matches("ipfs://").to_owned()),
            bridge,
        };
        let file = NetworkFile::sign(network, &context.home.node_identity()?)
            .context("the network file is not written")?;
        file.write(&self.out)?;
        if let Some(local) = local_part(&file.network) {
            note!("warning: the file works only on this computer, because others cannot reach {local}");
        }
        context.output.print(&file, |file| written(file, &self.out))
    }

    /// Makes the home of a market that does not exist yet, and returns the passphrase that was typed for it.
    async fn settle(&self, context: &Context) -> anyhow::Result<Option<Passphrase>> {
        let wallet = self.wallet.wallet(context.sdk).await?;
        let typed = passphrase_of(&wallet);
        let mut rpc_urls = self.rpc_url.iter().cloned();
        let setup = Setup {
            rpc_url: rpc_urls.next().unwrap_or_default(),
            fallback_rpc_urls: rpc_urls.collect(),
            listen: listen_or_free(&self.listen),
            wallet,
            passphrase_file: self.wallet.passphrase.passphrase_file.clone(),
            ..Setup::default()
        };
        make_home(context, setup).await?;
        Ok(typed)
    }

    /// Deploys the contracts from the home's wallet, which then holds the whole supply of a new token.
    async fn found(
        &self,
        context: &Context,
        config: &Config,
        typed: Option<Passphrase>,
    ) -> anyhow::Result<()> {
        let signer = match typed {
            None => self.wallet.passphrase.unlock(context, &config.wallet).await?,
            typed => Stored::find(&context.home, &config.wallet)?.open(typed, context.sdk).await?,
        };
        let (url, address) = (&config.chain.rpc_url, signer.address());
        match gas_money(url, address, FAUCET_GAS_WEI).await {
            // Elsewhere the wallet needs some, and the deployment says how much and where.
            Ok(()) | Err(ChainError::NotADevnet { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        note!("deploying the contracts to {url}…");
        let options = DeployOptions { token: self.token, ..DeployOptions::default() };
        let deployed = deploy_into(&config.chain.deployment, url, signer, options).await;
        let (deployment, _) = deployed.context("no market yet; the same command goes on from here")?;
        deployment.unit().adopt();
        if self.token.is_none() {
            note!("the wallet {address} holds all {} that there are", deployment.symbol);
        }
        Ok(())
    }
}

fn read_bridge(path: &Path) -> anyhow::Result<BridgeConfig> {
    #[derive(serde::Deserialize)]
    struct File {
        bridge: BridgeConfig,
    }
    let file = toml::from_str::<File>(&values::read_text(path, network_file::MAX_BYTES)?);
    let bridge = file.with_context(|| format!("cannot read [bridge] in {}", path.display()))?.bridge;
    match bridge.fault() {
        Some(fault) => bail!("[bridge] in {} {fault}", path.display()),
        None => Ok(bridge),
    }
}

fn is_local_peer(address: &str) -> bool {
    reach_of_peer(address) <= Reach::Host
}

/// Without the addresses that only this computer reaches, unless there are no others.
fn widest(mut addresses: Vec<String>) -> Vec<String> {
    if !addresses.iter().all(|address| is_local_peer(address)) {
        addresses.retain(|address| !is_local_peer(address));
    }
    addresses
}

/// What of a network only this computer reaches, and the remedy.
fn local_part(network: &Network) -> Option<&'static str> {
    if network.rpc_urls.iter().all(|url| reach_of_url(url) <= Reach::Host) {
        return Some("its chain: name another endpoint with --rpc-url");
    }
    network
        .bootstrap
        .iter()
        .all(|address| is_local_peer(address))
        .then_some("its peers: name one with --bootstrap")
}

fn written(file: &NetworkFile, out: &Path) -> String {
    let path = out.display();
    format!("{}\n\njoin it:  sublet up --network {path} --publisher {}", describe(file), file.publisher)
}

fn describe(NetworkFile { network, publisher, .. }: &NetworkFile) -> Facts {
    let bridged = network.bridge.iter().flat_map(|bridge| &bridge.chains);
    Facts::of("network", &network.name)
        .row("publisher", publisher)
        .row("chain", format!("{} at {}", network.deployment.chain_id, network.rpc_urls.join(", ")))
        .row("market", format!("{} in {}", network.deployment.market, network.deployment.symbol))
        .row("peers", network.bootstrap.join(", "))
        .rows("faucet", &network.faucet)
        .rows("explorer", &network.explorer)
        .rows("offer feed", &network.offer_feeds)
        .rows("console", network.console.iter().map(|cid| format!("ipfs://{cid}")))
        .rows("bridge to", bridged.map(|(name, chain)| format!("{name} (chain {})", chain.chain_id)))
}

/// What one endpoint says of the market.
#[derive(Debug, Serialize)]
struct Endpoint {
    rpc_url: String,
    /// Why nothing could be compared.
    error: Option<String>,
    checks: Vec<Check>,
}

async fn verify(context: &Context, source: &Source) -> anyhow::Result<()> {
    let file = load(&source.from, source.publisher).await?;
    let timeout = ChainOptions::default().request_timeout;
    let mut endpoints = Vec::new();
    for rpc_url in &file.network.rpc_urls {
        let rpc_url = rpc_url.clone();
        endpoints.push(match check_deployment(&rpc_url, &file.network.deployment, timeout).await {
            Ok(checks) => Endpoint { rpc_url, error: None, checks },
            Err(error) => Endpoint { rpc_url, error: Some(error.to_string()), checks: Vec::new() },
        });
    }
    let holds = |endpoint: &Endpoint| endpoint.error.is_none() && endpoint.checks.iter().all(Check::holds);
    let bad = endpoints.iter().filter(|endpoint| !holds(endpoint)).count();
    context.output.print(&endpoints, |endpoints| {
        let line = |endpoint: &Endpoint| {
            let found = match (&endpoint.error, endpoint.checks.iter().find(|check| !check.holds())) {
                (Some(error), _) => error.clone(),
                (None, None) => format!("{} checks hold", endpoint.checks.len()),
                (None, Some(check)) => {
                    format!("{} is {}, not {}", check.what, check.seen, check.expected)
                }
            };
            format!("{}  {found}", endpoint.rpc_url)
        };
        let lines: Vec<String> = endpoints.iter().map(line).collect();
        format!("signed by {}\n{}", file.publisher, lines.join("\n"))
    })?;
    if let Some(endpoint) = endpoints.iter().max_by_key(|endpoint| endpoint.checks.len()) {
        note_faults(&endpoint.checks);
    }
    if bad == 0 {
        return Ok(());
    }
    let all = endpoints.len();
    Err(Shown(format!("{bad} of {all} endpoints do not serve this market: ask its publisher for a new file"))
        .into())
}

#[cfg(test)]
mod tests {
    use super::{super::network_file::tests::network, *};

    const HERE: &str = "/ip4/127.0.0.1/tcp/1";
    const THERE: &str = "/ip4/192.168.1.2/tcp/1";

    #[test]
    fn a_file_names_a_loopback_peer_only_if_there_is_no_other() {
        let kept = |all: &[&str]| widest(all.iter().map(ToString::to_string).collect());
        assert_eq!(kept(&[HERE, THERE, "/ip6/::1/tcp/1"]), [THERE]);
        assert_eq!(kept(&[HERE]), [HERE]);
    }

    #[test]
    fn a_file_that_others_cannot_use_is_noticed() {
        let local = |url: &str, peer: &str| {
            local_part(&Network { rpc_urls: vec![url.into()], bootstrap: vec![peer.into()], ..network() })
        };
        for url in ["http://127.0.0.1:8545", "http://localhost", "http://[::1]:1", "http://0.0.0.0:8545"] {
            assert!(local(url, THERE).unwrap().contains("--rpc-url"), "{url}");
        }
        assert!(local("https://rpc.example.org", HERE).unwrap().contains("--bootstrap"));
        assert_eq!(
            [THERE, "/dns4/peer.example.org/tcp/1"].map(|peer| local("http://10.0.0.1", peer)),
            [None; 2]
        );
    }
}
