//! A whole network on one machine: a development chain, the contracts, and nodes that are processes of their
//! own. `sublet devnet`, the demo and the end-to-end tests stand on it.
//!
//! Nothing is shared between the nodes but sockets and the chain. [`Devnet::down`] ends all of it and removes
//! every machine, file and process; what happens when it is dropped, by an error or a panic, is the same, less
//! gently.

mod chain;
pub mod market;
pub(crate) mod playground;
pub(crate) mod prerequisites;
pub mod process;
mod remains;

use std::{collections::HashMap, path::PathBuf, time::Duration};

use alloy::signers::local::PrivateKeySigner;
use alloy_primitives::Address;
use sublet_base::home::Home;
use sublet_chain::{
    Call, Chain, ChainError, Deployment, TxReport,
    anvil::{Anvil, AnvilError},
};
use sublet_keys::NewWallet;
use sublet_market::lease::Params;

use self::remains::Remains;
use crate::offline::{
    network_file::{Network, NetworkError, NetworkFile},
    setup::{ProviderSetup, Setup, SetupError, init},
};

pub use sublet_embedded::Development;

pub use self::{
    chain::DevChain,
    process::{NodeProcess, ProcessError},
};
pub use crate::signals::stop_signal;

/// How long a node may take to end before it is killed.
const STOP_LIMIT: Duration = Duration::from_secs(20);

/// How many blocks must lie on an event before a node of a devnet acts on it.
pub const CONFIRMATIONS: u64 = 1;

/// Short enough to watch; on a real deployment HOLD is minutes.
pub const DEVNET_PARAMS: Params =
    Params { fee_bps: 100, hold: 60, notice: 5, half_life_days: 90, reject_bps: 2_500 };

/// What can go wrong with a devnet.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // Each variant is the error of the part it names.
pub enum DevnetError {
    #[error(transparent)]
    Anvil(#[from] AnvilError),
    #[error(transparent)]
    Embedded(#[from] sublet_embedded::Error),
    #[error(transparent)]
    Chain(#[from] ChainError),
    #[error(transparent)]
    Setup(#[from] SetupError),
    #[error(transparent)]
    Process(#[from] ProcessError),
    #[error("the devnet's network file cannot be made: {0}")]
    Network(#[from] NetworkError),
    #[error("cannot write {path}: {source}")]
    Io { path: PathBuf, source: std::io::Error },
    #[error("there is no node '{0}' in this network")]
    NoSuchNode(String),
    #[error("not everything was removed: {0}; find it with `ps` and remove it by hand")]
    LeftBehind(String),
}

/// How a further node shall be.
#[derive(Debug, Clone, Default)]
pub struct NewNode {
    /// Tokens for its wallet's own address, in base units.
    pub ctk: u128,
    /// What it sells from, if it sells.
    pub provider: Option<ProviderSetup>,
    /// Its key.
    pub wallet: NewWallet,
    /// Whose account it trades with, if not its own.
    pub maker: Option<Address>,
}

/// Where and how the network runs.
#[derive(Debug, Clone)]
pub struct DevnetOptions {
    /// Homes, logs and the deployment file go here; must not exist yet.
    pub dir: PathBuf,
    /// The `sublet` binary that the nodes run.
    pub binary: PathBuf,
    /// The market's parameters.
    pub params: Params,
}

/// A running network.
pub struct Devnet<C = Anvil> {
    /// The development chain.
    pub chain: C,
    /// The contracts.
    pub deployment: Deployment,
    /// The transactions that made them.
    pub deploy_reports: Vec<TxReport>,
    /// The deployer's view of the chain; it holds the token's supply.
    pub bank: Chain,
    /// The RPC that new nodes are told of; the chain's own to begin with.
    pub rpc_url: String,
    /// Programs that start single nodes, by the nodes' names, in place of the binary: in networks of their own.
    pub programs: HashMap<String, PathBuf>,
    /// Whether new providers try their images. Off at first, because emulated boots would delay the start.
    pub trial_boot: bool,
    binary: PathBuf,
    // After the chain: whatever the order of the drops, nodes are ended by this one.
    remains: Remains,
}

impl<C: DevChain> Devnet<C> {
    /// A network without nodes, on a chain on which `deployer` has just deployed the contracts.
    async fn on(
        chain: C,
        deployer: PrivateKeySigner,
        (deployment, deploy_reports): (Deployment, Vec<TxReport>),
        binary: PathBuf,
        remains: Remains,
    ) -> Result<Self, DevnetError> {
        deployment.write(&remains.dir.join("deployment.json"))?;
        // The home of whoever starts this may be on another market.
        deployment.unit().adopt();
        let bank = Box::pin(Chain::connect(chain.url(), deployment.clone(), deployer)).await?;
        let rpc_url = chain.url().to_owned();
        Ok(Self {
            chain,
            deployment,
            deploy_reports,
            bank,
            rpc_url,
            programs: HashMap::new(),
            trial_boot: false,
            binary,
            remains,
        })
    }

    /// Makes a home under the devnet's directory, funds its wallet, and starts its node.
    pub async fn add_node(
        &mut self,
        name: &str,
        ctk: u128,
        provider: Option<ProviderSetup>,
    ) -> Result<NodeProcess, DevnetError> {
        self.add_node_with(name, NewNode { ctk, provider, ..NewNode::default() }).await
    }

    /// [`Devnet::add_node`] with a wallet of the caller's choice.
    pub async fn add_node_with(&mut self, name: &str, new: NewNode) -> Result<NodeProcess, DevnetError> {
        let NewNode { ctk, provider, wallet, maker } = new;
        let home = Home::new(self.remains.dir.join(name));
        let bootstrap = match self.remains.nodes.first() {
            Some(first) => first.status().await?.listen,
            None => Vec::new(),
        };
        let address = init(&home, &Setup { provider, wallet, maker, ..self.setup(bootstrap) })?;
        self.fund(address, ctk).await?;
        let program = self.programs.get(name).unwrap_or(&self.binary);
        let node = NodeProcess::start(name, program, home).await?;
        if self.remains.nodes.is_empty() {
            self.publish(&node).await?;
        }
        self.remains.nodes.push(node.clone());
        Ok(node)
    }

    /// The settings that all its nodes have.
    fn setup(&self, bootstrap: Vec<String>) -> Setup {
        Setup {
            rpc_url: self.rpc_url.clone(),
            deployment: Some(self.deployment.clone()),
            listen: vec!["/ip4/127.0.0.1/tcp/0".into()],
            bootstrap,
            poll: "250ms".into(),
            confirmations: CONFIRMATIONS,
            trial_boot: self.trial_boot,
            ..Setup::default()
        }
    }

    fn node(&self, name: &str) -> Result<&NodeProcess, DevnetError> {
        self.nodes()
            .iter()
            .find(|node| node.name() == name)
            .ok_or_else(|| DevnetError::NoSuchNode(name.into()))
    }

    /// Writes the file by which other homes join, now that there is a first peer.
    async fn publish(&self, first: &NodeProcess) -> Result<(), DevnetError> {
        let network = Network {
            name: "devnet".to_owned(),
            rpc_urls: vec![self.rpc_url.clone()],
            bootstrap: first.status().await?.listen,
            deployment: self.deployment.clone(),
            faucet: None,
            explorer: None,
            offer_feeds: Vec::new(),
            console: None,
            bridge: None,
        };
        let identity = first.home().node_identity().map_err(SetupError::from)?;
        NetworkFile::sign(network, &identity)?.write(&self.network_file())?;
        Ok(())
    }

    /// What `sublet init --network` takes to join; there once the first node is up.
    #[must_use]
    pub fn network_file(&self) -> PathBuf {
        self.remains.dir.join("network.json")
    }

    /// Ends the node `name`, as a power cut would, and starts it again; it may take a moment to answer.
    /// `failpoint` names the place where it is to end, as [`sublet_base::failpoint`] has it.
    pub fn restart(&mut self, name: &str, failpoint: Option<&str>) -> Result<NodeProcess, DevnetError> {
        let Some(place) = self.remains.nodes.iter_mut().find(|node| node.name() == name) else {
            return Err(DevnetError::NoSuchNode(name.to_owned()));
        };
        place.kill();
        *place = NodeProcess::spawn(name, place.binary(), place.home().clone(), failpoint)?;
        Ok(place.clone())
    }

    /// Starts the node `name` again with an edited `node.toml`, and waits until it answers.
    pub async fn reconfigure(
        &mut self,
        name: &str,
        edit: impl FnOnce(String) -> String,
    ) -> Result<NodeProcess, DevnetError> {
        let path = self.node(name)?.home().config();
        let edited = std::fs::read_to_string(&path).and_then(|text| std::fs::write(&path, edit(text)));
        edited.map_err(|source| DevnetError::Io { path, source })?;
        let node = self.restart(name, None)?;
        node.wait_until_up().await?;
        Ok(node)
    }

    /// Gives gas money and tokens to an address.
    pub async fn fund(&self, address: Address, ctk: u128) -> Result<(), DevnetError> {
        self.chain.give_gas(address).await?;
        if ctk > 0 {
            Box::pin(self.bank.execute(Call::Transfer { to: address, amount: ctk })).await?;
        }
        Ok(())
    }

    /// Where homes, logs and the deployment file are.
    pub fn dir(&self) -> &std::path::Path {
        &self.remains.dir
    }

    /// The nodes, in the order of their start.
    pub fn nodes(&self) -> &[NodeProcess] {
        &self.remains.nodes
    }

    /// Stops nodes and machines, then the chain, and removes the directory. Everything is tried, whatever fails.
    pub async fn down(mut self) -> Result<(), DevnetError> {
        for node in &self.remains.nodes {
            node.stop(STOP_LIMIT).await;
        }
        let mut trouble = Vec::new();
        for node in &self.remains.nodes {
            trouble.extend(node.remove_machines().await);
            trouble.extend(node.remove_kept_disks().await);
        }
        self.chain.stop().await;
        // What the adapter could not remove is killed here; only what is there after that is left behind.
        self.remains.clear().map_err(|error| {
            trouble.push(error.to_string());
            DevnetError::LeftBehind(trouble.join("; "))
        })
    }
}
