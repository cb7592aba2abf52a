//! `sublet chain extend`

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use alloy_primitives::Address;
use anyhow::Context as _;
use clap::Args;
use libp2p::identity::Keypair;
use serde_json::json;
use sublet_chain::{ChainOptions, Deployment, TxReport, extend, replace_faulty};
use sublet_keys::WalletSigner;

use super::{check_feed, signer};
use crate::{
    context::Context,
    errors::refuse,
    offline::{
        network_file::{Network, NetworkFile},
        network_source::read,
        unlock::PassphraseArgs,
    },
    output::note,
};

/// What to extend.
#[derive(Debug, Args)]
pub(crate) struct Extend {
    /// JSON-RPC endpoint of the chain.
    #[arg(long, default_value = "http://127.0.0.1:8545", value_name = "URL", help_heading = "Chain")]
    rpc_url: String,
    /// Key file (mode 0600) that pays for gas; by default the home's wallet.
    #[arg(long, value_name = "FILE", help_heading = "Wallet")]
    key: Option<PathBuf>,
    #[command(flatten)]
    passphrase: PassphraseArgs,
    /// Contract that gives the token's price in US dollars, with Chainlink's AggregatorV3Interface.
    #[arg(long, value_name = "ADDRESS", help_heading = "Chain")]
    price_feed: Option<Address>,
    /// Deployment file to extend.
    #[arg(long, default_value = "deployment.json", value_name = "FILE", help_heading = "Chain")]
    deployment: PathBuf,
    /// Also replace the contracts that have known faults, and those that depend on them.
    ///
    /// Nothing moves out of the old contracts, and nodes of release 0.2.0 refuse the new ones.
    #[arg(long, help_heading = "Chain")]
    replace: bool,
    /// Network file that this home has published, to be signed again with the new contracts.
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    network: Option<PathBuf>,
}

impl Extend {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let before = Deployment::read(&self.deployment)?;
        let mut deployment = before.clone();
        // A wrong file or home shows before any gas is spent.
        let published =
            self.network.as_deref().map(|path| Published::read(context, path, &before)).transpose()?;
        if let Some(feed) = self.price_feed {
            check_feed(&self.rpc_url, feed).await?;
            deployment.require_current()?;
            deployment.set_price_feed(feed);
        }
        let signer = signer(context, self.key.as_deref(), self.passphrase).await?;
        let reports = if self.replace {
            Box::pin(replace(&self.rpc_url, signer, &mut deployment, &self.deployment)).await?
        } else {
            let extended = extend(&self.rpc_url, signer, ChainOptions::default(), &mut deployment).await;
            // What is deployed is named, also when the next one has failed.
            deployment.write(&self.deployment)?;
            extended?
        };
        if let Some(published) = published {
            published.write(&deployment)?;
        }
        let data = json!({ "deployment": deployment, "transactions": reports, "file": self.deployment });
        context.output.print(&data, |_| {
            let file = self.network.as_ref().unwrap_or(&self.deployment).display();
            let replaced: Vec<String> = deployment.replaces(&before.companions).into_keys().collect();
            if !replaced.is_empty() {
                let flag = if self.network.is_some() { "" } else { "--deployment " };
                return members_steps(&replaced, &format!("{flag}{file}"));
            }
            if reports.is_empty() && self.price_feed.is_some() {
                return format!("{file} names the price feed: give it to every node");
            }
            if reports.is_empty() {
                let sound = if self.replace { ", and none needs replacing" } else { "" };
                return format!("{file} names all contracts that this binary knows{sound}");
            }
            format!("{file} names {} more contracts: give it to every node", reports.len())
        })
    }
}

/// Writes `file` only once all new contracts are there. Until then, a file beside it records those that are paid for.
async fn replace(
    rpc_url: &str,
    signer: WalletSigner,
    deployment: &mut Deployment,
    file: &Path,
) -> anyhow::Result<Vec<TxReport>> {
    let progress = file.with_added_extension("progress");
    let replaced =
        replace_faulty(rpc_url, signer, ChainOptions::default(), deployment, progress.clone()).await;
    if replaced.is_err() && progress.exists() {
        note!("the same command resumes from {}", progress.display());
    }
    let (mended, reports) = replaced?;
    mended.write(file)?;
    *deployment = mended;
    match std::fs::remove_file(&progress) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
        _ => Ok(reports),
    }
}

/// `source` is what `network update` takes.
fn members_steps(replaced: &[String], source: &str) -> String {
    format!(
        "replaced: {}\n\
         Give the new file to every member. Each of them, and you too:\n  \
         1. installs this release, because 0.2.0 refuses the new contracts;\n  \
         2. stops its node, and runs `sublet network update {source}`;\n  \
         3. ends what that lists as left in the old contracts, and repeats it;\n  \
         4. starts its node.\n\
         Until then, a member shares these contracts only with those who have not switched either: see \
         docs/operating/updates.md",
        replaced.join(", ")
    )
}

/// A network file that this home can sign again.
struct Published<'a> {
    path: &'a Path,
    network: Network,
    identity: Keypair,
}

impl<'a> Published<'a> {
    fn read(context: &Context, path: &'a Path, deployment: &Deployment) -> anyhow::Result<Self> {
        context.home.require()?;
        let name = path.display();
        let text = read(path).with_context(|| format!("cannot read the network file {name}"))?;
        let file =
            NetworkFile::read(&text, None).with_context(|| format!("the network file {name} is not used"))?;
        let identity = context.home.node_identity()?;
        if file.publisher != identity.public().to_peer_id().to_string() {
            refuse!("{name} is signed by {}: use that node's home", file.publisher);
        }
        if !file.network.deployment.is_same_market(deployment) {
            refuse!("{name} is of another market: give its deployment file with --deployment");
        }
        Ok(Self { path, network: file.network, identity })
    }

    fn write(self, deployment: &Deployment) -> anyhow::Result<()> {
        let network = Network { deployment: deployment.clone(), ..self.network };
        Ok(NetworkFile::sign(network, &self.identity)?.write(self.path)?)
    }
}
