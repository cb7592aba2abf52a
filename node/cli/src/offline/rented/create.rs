//! `sublet context create`

use clap::Args;
use serde_json::json;
use sublet_api::types::Amount;
use sublet_market::amount::format_duration;

use super::{
    config, install, plan,
    record::{Node, Rental, Unfinished},
    show,
    sponsor::{HostArgs, Sponsor},
    wait::resumable,
    wish::WishArgs,
};
use crate::{ask::confirm, context::Context, errors::refuse, output::note, values};

/// Rent a machine, install a node in it, and add that as a context.
///
/// This home's wallet pays its budget into a voucher, and the wallet's key stays here. The node then renews its own lease and runs
/// your workloads while this computer is off. If the command is cut off, repeat it.
#[derive(Debug, Args)]
pub(crate) struct Create {
    /// What this home calls the context, from a-z, 0-9 and -.
    name: String,
    /// Rent the node's machine on the market.
    #[arg(long, required = true)]
    rent: bool,
    /// All that the node can spend, on its machine, its backup and your workloads. What is left comes back.
    #[arg(long, value_parser = values::some_amount, value_name = "AMOUNT")]
    budget: u128,
    /// After this time the node ends its workloads and itself, unless you extend it.
    #[arg(long = "for", value_parser = values::lease_duration, value_name = "DURATION")]
    seconds: u32,
    /// Skip the confirmation.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    wish: WishArgs,
    #[command(flatten)]
    host: HostArgs,
}

impl Create {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let name = &self.name;
        context.home.require()?;
        if context.is_private() {
            refuse!(
                "a rented node cannot join a private market: invite a computer that stays on as a member instead"
            );
        }
        let mut rental = Rental::open_or_new(context, name)?;
        if rental.is_new() && context.contexts().has(name) {
            refuse!("there is a context {name} already: choose another name");
        }
        rental.require_finished(context, &[Unfinished::Create])?;
        if rental.record.unfinished().is_none() {
            note!(
                "{name} is rented already, so nothing was done; `sublet context extend` adds money or time"
            );
            return show::print(context, &rental, json!({})).await;
        }
        let sponsor = Box::pin(Sponsor::start(context, &self.host)).await?;
        self.wish.apply(context, &mut rental.record.wish).await?;
        if rental.is_new() {
            Box::pin(self.begin(&sponsor, &mut rental)).await?;
        } else {
            let Node { budget, seconds, .. } = rental.record.node;
            note!(
                "going on with {name}, as it was confirmed: {} for {}",
                budget.about(),
                format_duration(seconds.into())
            );
            plan::confirm_if_missing(&sponsor, &mut rental, self.yes).await?;
        }
        let undo = context.home_command(&Unfinished::Close.command(name));
        let remains = format!("{name} is not ready; repeat the command, or get the money back with `{undo}`");
        resumable(Box::pin(install::finish(&sponsor, &mut rental)), remains).await?;
        let client = rental.context_of(context, &rental.record.node)?.client()?;
        let remains = format!("{name} runs, and `sublet context show` tells whether it has a backup");
        if let Some(why) = resumable(Box::pin(install::await_backups(&client)), remains).await? {
            note!("warning: {why}, so it cannot be restored yet");
        }
        show::print(context, &rental, json!({})).await
    }

    /// Records a confirmed node with its keys, before any money moves.
    async fn begin(&self, sponsor: &Sponsor<'_>, rental: &mut Rental) -> anyhow::Result<()> {
        sponsor.require_funds(self.budget, 0).await?;
        let mut node =
            Node { number: 1, budget: Amount(self.budget), seconds: self.seconds, ..Node::default() };
        node.plan = Some(Box::pin(plan::make(sponsor, &rental.record.wish, &node)).await?);
        confirm(self.yes)?;
        config::make_home(sponsor.context, rental, &mut node)?;
        rental.record.node = node;
        rental.save()
    }
}
