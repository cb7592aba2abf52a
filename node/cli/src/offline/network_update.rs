//! `sublet network update`

use std::path::PathBuf;

use clap::Args;
use libp2p::PeerId;
use serde_json::json;
use sublet_chain::{Chain, Deployment, Leftover};
use sublet_daemon::{config::Config, switch::Switch};
use sublet_store::Store;

use super::{
    network_file::NetworkFile,
    network_source::{load_to_join, of_home},
    reader::chain_options,
    unlock,
};
use crate::{
    context::Context,
    errors::{Refused, refuse},
};

/// The contracts to use from now on.
#[derive(Debug, Args)]
pub(crate) struct Update {
    /// Path, HTTP(S) URL or name of the newer network file; by default the home keeps its files.
    #[arg(value_name = "FILE|URL|NAME")]
    from: Option<String>,
    /// Peer id of the trusted publisher; by default that of the file that this home joined with.
    #[arg(long, value_name = "PEERID", requires = "from")]
    publisher: Option<PeerId>,
    /// Take a deployment file instead of a network file.
    #[arg(long, value_name = "FILE", conflicts_with = "from")]
    deployment: Option<PathBuf>,
    /// Return to the contracts that the home's deployment file names as replaced.
    #[arg(long, conflicts_with_all = ["from", "deployment"])]
    back: bool,
    /// Switch even if something is left in the old contracts. The node no longer serves, claims or shows it.
    #[arg(long)]
    abandon: bool,
}

impl Update {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let config = Config::load(&context.home)?;
        if context.node_if_running().await?.is_some() {
            let stop = context.command("node stop");
            refuse!("the node is running: stop it with `{stop}`; its machines go on");
        }
        let own = Deployment::read(&config.chain.deployment)?;
        let (wanted, network) = self.wanted(context, &own).await?;
        require_successor(&wanted, &own)?;
        let urls = config.chain.rpc_urls();
        let chain =
            Box::pin(Chain::connect_with(&urls, wanted.clone(), sublet_keys::throwaway()?, chain_options()))
                .await?;
        // It stays locked, so no node starts meanwhile.
        let store = Store::open(&context.home.store())?;
        let mut abandoned: Vec<String> = Vec::new();
        if let Some(switch) = Switch::to(&chain, &store, &own)? {
            let key = unlock::address(context).await?;
            let left = Box::pin(switch.leftovers(config.wallet.maker.unwrap_or(key), key)).await?;
            abandoned = left.iter().map(Leftover::to_string).collect();
            if !abandoned.is_empty() && !self.abandon {
                refuse!(
                    "nothing is changed, because this would be left in the old contracts: {}. End that with the node on the old \
                     contracts and repeat this command, or give it up with --abandon",
                    abandoned.join("; ")
                );
            }
            switch.finish()?;
        }
        if wanted != own {
            wanted.write(&config.chain.deployment)?;
        }
        if let Some(network) = network {
            network.write(&NetworkFile::of_home(&context.home))?;
        }
        let data = json!({ "deployment": wanted, "file": config.chain.deployment, "abandoned": abandoned });
        context.output.print(&data, |_| {
            let lines = abandoned.iter().map(|one| format!("abandoned: {one}\n"));
            let (file, start) = (config.chain.deployment.display(), context.command("node start"));
            format!(
                "{}the node uses the contracts in {file} from its next start: `{start}`",
                lines.collect::<String>()
            )
        })
    }

    /// The deployment that is asked for, and the network file that it is from.
    async fn wanted(
        &self,
        context: &Context,
        own: &Deployment,
    ) -> anyhow::Result<(Deployment, Option<NetworkFile>)> {
        if let Some(path) = &self.deployment {
            return Ok((Deployment::read(path)?, None));
        }
        if self.back {
            let before = own.before_replacement();
            if before == *own {
                refuse!(
                    "the home's deployment file names no replaced contracts: give the file that has the old ones"
                );
            }
            return Ok((before, None));
        }
        let Some(from) = &self.from else { return Ok((own.clone(), None)) };
        let joined = || of_home(context, "").ok()?.publisher.parse().ok();
        let file = load_to_join(from, self.publisher.or_else(joined)).await?;
        Ok((file.network.deployment.clone(), Some(file)))
    }
}

fn require_successor(wanted: &Deployment, own: &Deployment) -> Result<(), Refused> {
    if !wanted.is_same_market(own) {
        refuse!("the file is of another market: join that with a new --home");
    }
    let lacking = wanted.lacks(own);
    if !lacking.is_empty() {
        refuse!(
            "the file lacks contracts that this home has ({}): get a current one from the market's operator",
            lacking.join(", ")
        );
    }
    Ok(())
}
