//! Starts the network, says how to use it, and takes it down.

use std::{io, path::Path};

use anyhow::Context as _;
use serde_json::json;
use sublet_chain::anvil::{ANVIL_ENV, Anvil};

use super::Devnet;
use crate::{
    context::Context,
    devnet::{
        DEVNET_PARAMS, DevChain, Development, Devnet as Network, DevnetOptions, NodeProcess, market::IMAGE,
        playground, prerequisites, stop_signal,
    },
    output::note,
    table::Facts,
};

impl Devnet {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let dir = match self.dir {
            Some(dir) => std::path::absolute(dir)?,
            None => std::env::temp_dir().join(format!("sublet-devnet-{}", std::process::id())),
        };
        anyhow::ensure!(!dir.exists(), "{} already exists: choose another --dir", dir.display());
        let binary = std::env::current_exe().context("cannot find the path of this binary")?;
        let images = std::path::absolute(self.images)?;
        let on_anvil = self.anvil || std::env::var_os(ANVIL_ENV).is_some();
        prerequisites::check_programs(on_anvil)?;
        if !prerequisites::has_image(&images) {
            note!("building the guest image {}, once…", images.join(IMAGE).display());
            prerequisites::build_image(&images)?;
        }
        let options = DevnetOptions { dir, binary, params: DEVNET_PARAMS };
        if on_anvil {
            Box::pin(until_stopped::<Anvil>(context, options, &images)).await
        } else {
            Box::pin(until_stopped::<Development>(context, options, &images)).await
        }
    }
}

async fn until_stopped<C: DevChain>(
    context: &Context,
    options: DevnetOptions,
    images: &Path,
) -> anyhow::Result<()> {
    let mut stopped = stop_signal().context("cannot listen for signals")?;
    note("starting a chain and deploying the contracts…");
    let mut net = tokio::select! {
        started = playground::start_chain::<C>(options) => started?,
        () = &mut stopped => return Err(Stopped.into()),
    };
    let ended = tokio::select! {
        ended = show(context, &mut net, images) => ended,
        () = &mut stopped => Err(Stopped.into()),
    };
    let ended = match ended {
        Ok(()) => {
            stopped.await;
            Ok(())
        }
        // The reader has seen enough.
        Err(error) if is_broken_pipe(&error) => Ok(()),
        Err(error) => Err(error),
    };
    note("taking the network down…");
    // Down first, then the errors: the first is the reason, the second what it led to.
    let down = net.down().await;
    ended?;
    Ok(down?)
}

/// A signal came before the network was up.
#[derive(Debug, thiserror::Error)]
#[error("interrupted before the network was up; everything was removed")]
struct Stopped;

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}

/// Starts the nodes and says how to play with them.
async fn show(context: &Context, net: &mut Network<impl DevChain>, images: &Path) -> anyhow::Result<()> {
    note("starting five providers and the buyer…");
    let buyer = playground::start_nodes(net, images).await?;
    let publisher = playground::publisher(net)?;
    let homes: Vec<_> = net.nodes().iter().map(|node| node.home().path().display().to_string()).collect();
    let data = json!({
        "rpc_url": net.chain.url(),
        "deployment": net.deployment,
        "homes": homes,
        "buyer": buyer.home().path(),
        "network": net.network_file(),
        "publisher": publisher,
        "params": { "hold": DEVNET_PARAMS.hold, "notice": DEVNET_PARAMS.notice },
    });
    Ok(context.output.write(&data, |_| instructions(net, &buyer, Some(&publisher), "rent --name web1"))?)
}

/// What to type next.
pub fn how_to_play(net: &Network<impl DevChain>, buyer: &NodeProcess) -> String {
    instructions(net, buyer, None, "rent --name web1 --memory 256M --for 10m")
}

/// The network's facts, with its file if that has a `publisher`, and first commands; `rent` is one that an offer of this network fits.
fn instructions(
    net: &Network<impl DevChain>,
    buyer: &NodeProcess,
    publisher: Option<&str>,
    rent: &str,
) -> String {
    let facts = Facts::of("chain", net.chain.url())
        .row("market", net.deployment.market)
        .rows("network", publisher.map(|_| net.network_file().display().to_string()))
        .rows("publisher", publisher)
        .rows("home", net.nodes().iter().map(|node| node.home().path().display()));
    format!(
        "{facts}\n\nHOLD is {} s and NOTICE {} s on this devnet; a real market has minutes.\nIn another terminal:\n  \
         export SUBLET_HOME={}\n  alias sublet={}\n  sublet offer list\n  sublet {rent}\n  \
         sublet ssh web1\n  sublet close web1\n  sublet status\n\
         Join with a home of your own:\n  {} --home DIR up --network {}\n\
         Ctrl-C here ends everything.",
        DEVNET_PARAMS.hold,
        DEVNET_PARAMS.notice,
        buyer.home().path().display(),
        buyer.binary().display(),
        buyer.binary().display(),
        net.network_file().display(),
    )
}
