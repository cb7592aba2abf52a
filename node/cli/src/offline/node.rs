//! `sublet node`

use clap::Subcommand;
use sublet_api::types::{BookDigest, Status};
use sublet_daemon::{
    config::{Config, Override},
    node, precautions,
};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing_subscriber::EnvFilter;

use super::{
    background::{self, Background, NodeArgs},
    unlock::PassphraseArgs,
};
use crate::{context::Context, output::facts};

/// Run the node, or show its state.
#[derive(Debug, Subcommand)]
pub(crate) enum Node {
    /// Run the node until Ctrl-C or SIGTERM. Machines of running leases go on without it.
    Run {
        #[command(flatten)]
        node: NodeArgs,
        /// Override a key of node.toml, for example chain.rpc_url=http://host:8545; may be given several
        /// times. Stronger than the environment variable of the same key, here SUBLET__CHAIN__RPC_URL.
        #[arg(long, value_name = "KEY=VALUE", value_parser = Override::from_flag)]
        set: Vec<Override>,
        /// Leave the terminal, and keep the log small: what `node start` asks for.
        #[arg(long, hide = true)]
        detached: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Start the node in the background, and return when it answers. Its log is node.log in the home.
    Start {
        #[command(flatten)]
        node: NodeArgs,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Stop the node, however it was started. Machines of running leases go on without it.
    Stop,
    /// Show the log of a node that runs in the background.
    Logs {
        /// Go on with what comes, until Ctrl-C.
        #[arg(long, short)]
        follow: bool,
        /// How many lines of what is there.
        #[arg(long, short = 'n', default_value_t = 100, value_name = "N")]
        lines: usize,
    },
    /// Show peers, order book and chain time of the running node.
    Status,
    /// Show whether others reach the running node, how it knows, and what to do if they do not (exit code 4).
    Reach,
    /// Show one number for all orders in the running node's book: nodes with the same number know the same
    /// orders.
    BookDigest,
}

impl Node {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Run { node, set, detached, passphrase } => {
                precautions::refuse_root(node.allow_root)?;
                Box::pin(run(context, &node.log, &set, detached, &passphrase)).await
            }
            Self::Start { node, passphrase } => {
                let started = background::start(context, &node, &passphrase, None).await?;
                context.output.print(&started, Background::describe)
            }
            Self::Stop => background::stop(context).await,
            Self::Logs { follow, lines } => background::logs(context, lines, follow).await,
            Self::Status => {
                let status: Status = context.client()?.status().await?;
                context.output.print(&status, text)
            }
            Self::Reach => crate::commands::reach::run(context).await,
            Self::BookDigest => {
                let book: BookDigest = context.client()?.book_digest().await?;
                context.output.print(&book, |book| {
                    format!("{} of {} offers and {} bids", book.digest, book.offers, book.bids)
                })
            }
        }
    }
}

async fn run(
    context: &Context,
    log: &str,
    set: &[Override],
    detached: bool,
    passphrase: &PassphraseArgs,
) -> anyhow::Result<()> {
    let filter =
        EnvFilter::try_new(log).map_err(|e| anyhow::anyhow!("--log '{log}': {e}; for example info"))?;
    sublet_daemon::log::start(filter);
    let config = Config::load_with(&context.home, set)?;
    // Before the signals are taken over: Ctrl-C at the prompt ends the program.
    let wallet = passphrase.unlock(context, &config.wallet).await?;
    tokio::spawn(sublet_daemon::log::own_up());
    if detached {
        tokio::spawn(background::detached(context.home.clone()));
    }
    // Until the end of the process: by it `node stop` finds the node.
    let _claimed = background::claim(&context.home)?;
    let stop = CancellationToken::new();
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let signalled = stop.clone();
    tokio::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        tracing::info!("stopping");
        signalled.cancel();
    });
    let output = context.output;
    node::run(&context.home, config, wallet, stop, |started| {
        let said = output.print(started, |started| {
            format!("node {} is up; peers reach it at {}", started.address, started.listen.join(", "))
        });
        if let Err(error) = said {
            tracing::warn!(%error, "cannot write to stdout");
        }
    })
    .await?;
    Ok(())
}

fn text(status: &Status) -> String {
    facts(&[
        ("address", status.address.to_string()),
        ("peer id", status.peer_id.clone()),
        ("reached at", status.listen.join(", ")),
        ("peers", status.peers.len().to_string()),
        ("chain", format!("{} (Market {})", status.chain_id, status.market)),
        ("chain time", crate::values::time(status.chain_time)),
        ("book", format!("{} offers, {} bids", status.book.offers, status.book.bids)),
        ("sells", if status.provider { "yes" } else { "no" }.to_owned()),
    ])
}
