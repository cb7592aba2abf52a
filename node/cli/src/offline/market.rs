//! `sublet market`: a private market, whose chain the members' nodes keep themselves.

mod found;
mod recover;

use clap::Subcommand;

pub(super) use self::found::{adopt_names, join, until_trading};
use self::{
    found::Create,
    recover::{Continue, Reset},
};
use crate::{commands::members::MemberCommand, context::Context};

/// Run a private market for people who know each other.
#[derive(Debug, Subcommand)]
pub(crate) enum MarketCommand {
    /// Found a private market on this host, and start its node.
    ///
    /// The node keeps the market's chain, so there is none to operate. Others join with `sublet market invite`.
    Create(Box<Create>),
    #[command(flatten)]
    Members(MemberCommand),
    /// Make this member's node the host, after the market's host was lost.
    ///
    /// It continues the longest history that the running members have. It refuses while the host answers.
    Continue(Continue),
    /// Set this node's copy of the chain aside, and fetch the members' again.
    ///
    /// This mends a damaged copy, and accepts a history that was rewritten.
    Reset(Reset),
}

impl MarketCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Create(command) => Box::pin(command.run(context)).await,
            Self::Members(command) => command.run(context).await,
            Self::Continue(command) => command.run(context).await,
            Self::Reset(command) => command.run(context).await,
        }
    }
}
