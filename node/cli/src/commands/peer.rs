//! `sublet peer …`: what this node has seen of others.

use clap::Subcommand;
use sublet_api::types::PartnerInfo;
use sublet_base::history::Outcome;

use crate::{
    context::Context,
    output::{short, who},
    table::Table,
    values::time,
};

/// `sublet peer …`
#[derive(Debug, Subcommand)]
pub(crate) enum Peer {
    /// List this node's counterparties and the outcomes of its trades.
    ///
    /// Providers that have failed are asked last.
    History,
}

impl Peer {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let Self::History = self;
        context.output.print(&context.client()?.peer_history().await?, |partners| list(partners))
    }
}

fn list(partners: &[PartnerInfo]) -> String {
    let mut table = Table::of(partners)
        .column("account", |info| who(info.partner.account))
        .column("node", |info| short(&info.partner.node))
        .column("role", |info| info.partner.role.as_str())
        .column("last seen", |info| time(info.partner.last_seen()));
    let headings = ["worked", "unanswered", "not settled", "never came", "closed", "rejected"];
    for (heading, outcome) in headings.into_iter().zip(Outcome::ALL) {
        table = table.column(heading, |info| info.partner.seen.get(&outcome).map_or(0, |count| count.times));
    }
    table
        .column("", |info| match (info.asked_later, info.declined_until) {
            (true, _) => "asked after others".into(),
            (_, 0) => String::new(),
            (_, until) => format!("declined until {}", time(until)),
        })
        .or("no counterparties yet: they are recorded at the first ask, accept or lease")
}
