//! `sublet node`

use clap::Subcommand;
use sublet_api::types::Status;
use sublet_daemon::{
    config::{Config, Override},
    node, precautions,
};
use tokio_util::sync::CancellationToken;

use super::{
    background::{self, NodeArgs},
    restart,
    unlock::PassphraseArgs,
};
use crate::{context::Context, errors::Exited, signals::Signals, table::Facts};

/// Run the node, or show its state.
#[derive(Debug, Subcommand)]
pub(crate) enum Node {
    /// Run the node in the foreground.
    ///
    /// It runs until Ctrl-C or SIGTERM. Leased machines keep running after it stops.
    Run {
        #[command(flatten)]
        node: NodeArgs,
        /// Override a key of node.toml (repeatable).
        ///
        /// An example is chain.rpc_url=http://host:8545. This takes precedence over the key's environment variable,
        /// here SUBLET__CHAIN__RPC_URL.
        #[arg(long, value_name = "KEY=VALUE", value_parser = Override::from_flag)]
        set: Vec<Override>,
        /// Detach from the terminal and limit the log's size; used by `node start`.
        #[arg(long, hide = true)]
        detached: bool,
        /// Stop when standard input closes; used by commands that need a node for their duration.
        #[arg(long, hide = true)]
        until_eof: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Start the node in the background.
    ///
    /// Returns once the node responds. Its log is node.log in the home.
    Start {
        #[command(flatten)]
        node: NodeArgs,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Stop the node, however it was started.
    ///
    /// Leased machines keep running.
    Stop,
    /// Restart the node, so that it reads node.toml again or runs a new version.
    ///
    /// Leased machines keep running. A node in the background keeps its flags, and systemd starts a service's node again.
    /// If none runs, one is started in the background. A node is not stopped if node.toml has an error.
    Restart {
        #[command(flatten)]
        node: NodeArgs,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Show the log of a node that runs in the background.
    Logs {
        /// Follow the log until Ctrl-C.
        #[arg(long, short)]
        follow: bool,
        /// Number of existing lines to show.
        #[arg(long, short = 'n', default_value_t = 100, value_name = "N")]
        lines: usize,
    },
    /// Show the running node's peers, order book and chain time.
    Status,
    /// Check whether other peers can reach this node.
    ///
    /// Shows the evidence. If the node is unreachable, suggests a fix and exits with code 4.
    Reach,
    /// Show a digest of the running node's order book.
    ///
    /// Nodes with the same digest have the same orders.
    BookDigest,
}

impl Node {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Run { node, set, detached, until_eof, passphrase } => {
                precautions::refuse_root(node.allow_root)?;
                Box::pin(run(context, &node.log, &set, detached, until_eof, &passphrase)).await
            }
            Self::Start { node, passphrase } => {
                let started = background::start(context, &node, &passphrase, None).await?;
                context.output.print(&started, |started| started.describe(context))
            }
            Self::Stop => background::stop(context).await,
            Self::Restart { node, passphrase } => restart::run(context, &node, &passphrase).await,
            Self::Logs { follow, lines } => background::logs(context, lines, follow).await,
            Self::Status => context.output.print(&context.client()?.status().await?, text),
            Self::Reach => crate::commands::reach::run(context).await,
            Self::BookDigest => {
                let book = context.client()?.book_digest().await?;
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
    until_eof: bool,
    passphrase: &PassphraseArgs,
) -> anyhow::Result<()> {
    let filter = sublet_daemon::log::filter(log)
        .map_err(|e| anyhow::anyhow!("--log '{log}': {e}; for example info"))?;
    sublet_daemon::log::start(filter);
    let config = Config::load_with(&context.home, set)?;
    // Before the signals are taken over: Ctrl-C at the prompt ends the program.
    let wallet = passphrase.unlock(context, &config.wallet).await?;
    tokio::spawn(sublet_daemon::log::own_up());
    if detached {
        tokio::spawn(background::detached(context.home.clone()));
    }
    let stop = CancellationToken::new();
    let restarts = restart::listen(&stop)?;
    // Until the end of the process: by it `node stop` finds the node.
    let _claimed = background::claim(&context.home)?;
    let mut signals = Signals::new()?;
    let signalled = stop.clone();
    tokio::spawn(async move {
        signals.next().await;
        tracing::info!("stopping");
        signalled.cancel();
    });
    if until_eof {
        let closed = stop.clone();
        // A thread of its own: at its end the runtime would wait for this read.
        std::thread::spawn(move || {
            let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
            closed.cancel();
        });
    }
    let output = context.output;
    Box::pin(node::run(&context.home, config, wallet, context.sdk, stop, |started| {
        let said = output.print(started, |started| {
            format!("node {} is up; peers reach it at {}", started.address, started.listen.join(", "))
        });
        if let Err(error) = said {
            tracing::warn!(%error, "cannot write to stdout");
        }
    }))
    .await?;
    if restarts.is_cancelled() { Err(Exited(restart::EXIT_CODE).into()) } else { Ok(()) }
}

fn text(status: &Status) -> Facts {
    Facts::of("address", status.address)
        .row("peer id", &status.peer_id)
        .row("reached at", status.listen.join(", "))
        .row("peers", status.peers.len())
        .row("chain", format!("{} (Market {})", status.chain_id, status.market))
        .row("chain time", crate::values::time(status.chain_time))
        .row("book", format!("{} offers, {} bids", status.book.offers, status.book.bids))
        .row("sells", if status.provider { "yes" } else { "no" })
}
