//! What brings a private market back: a new host, or a new copy of its chain.

use std::{
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

use anyhow::Context as _;
use clap::Args;
use serde_json::json;
use sublet_base::wall;
use sublet_daemon::identity;
use sublet_embedded::Files;

use super::found::{require_private, until_trading};
use crate::{
    ask,
    context::Context,
    errors::refuse,
    offline::{
        background::{self, NodeArgs},
        restart,
        unlock::PassphraseArgs,
    },
    output::note,
};

/// The node waits 15 s for other members, and then for their blocks.
const TAKEOVER_LIMIT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(250);

/// With which key the market is continued.
#[derive(Debug, Args)]
pub(crate) struct Continue {
    /// The founder.key of the market's first host.
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    #[command(flatten)]
    passphrase: PassphraseArgs,
    #[command(flatten)]
    node: NodeArgs,
}

impl Continue {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        require_private(&context.home)?;
        let (files, own) = (Files::of(&context.home), identity::node(&context.home)?);
        files.prepare_takeover(&self.key)?;
        note("restarting the node, which asks the other members for their blocks…");
        if let Err(error) = restart::restart(context, &self.node, &self.passphrase, None).await {
            // A later start must not take the market over by surprise.
            let _ = fs::remove_file(files.takeover_marker());
            return Err(error);
        }
        let deadline = Instant::now() + TAKEOVER_LIMIT;
        while files.takeover_marker().exists() {
            if Instant::now() > deadline || background::running(&context.home).is_none() {
                anyhow::bail!(
                    "the node has not taken the market over yet: see `{}`",
                    context.command("node logs")
                );
            }
            tokio::time::sleep(POLL).await;
        }
        let roster = files.roster()?;
        if let Some(host) = roster.host.filter(|host| *host != own) {
            refuse!(
                "{} still hosts the market: its node answers, or this node lacks blocks or is no member. Stop that node, or \
                 start those of other members, and repeat the command",
                roster.name_of(host)
            );
        }
        until_trading(context).await?;
        let market = files.charter()?.name;
        context.output.print(&json!({ "market": market, "host": roster.name_of(own) }), |_| {
            format!("this node hosts the market {market} now; the members follow it as soon as they reach it")
        })
    }
}

/// How the node comes back with an empty copy.
#[derive(Debug, Args)]
pub(crate) struct Reset {
    /// Do not ask for confirmation.
    #[arg(long, short, help_heading = "Behaviour")]
    yes: bool,
    #[command(flatten)]
    passphrase: PassphraseArgs,
    #[command(flatten)]
    node: NodeArgs,
}

impl Reset {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        require_private(&context.home)?;
        let (files, own) = (Files::of(&context.home), identity::node(&context.home)?);
        if files.roster()?.current().all(|member| member.node == own) {
            refuse!("the market has no other member, so this is the only copy of its chain");
        }
        let aside = files.chain().with_extension(format!("{}.redb", wall::unix_seconds()));
        note!(
            "the copy becomes {}; what the other members lack of it will not have happened",
            aside.display()
        );
        ask::confirm(self.yes)?;
        // A node that runs keeps the file that it has open, under its new name.
        let is_moved = files.chain().exists();
        if is_moved {
            fs::rename(files.chain(), &aside).with_context(|| format!("cannot make {}", aside.display()))?;
        }
        restart::restart(context, &self.node, &self.passphrase, None).await?;
        until_trading(context).await?;
        let data = json!({ "old_copy": is_moved.then_some(aside) });
        context.output.print(&data, |_| "this node has the members' copy of the chain now")
    }
}
