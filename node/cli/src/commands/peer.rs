//! `sublet peer …`: what this node has seen of others.

use clap::Subcommand;
use sublet_api::types::PartnerInfo;
use sublet_base::history::Outcome;

use crate::{
    context::Context,
    output::{short, table},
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
        match self {
            Self::History => {
                let partners: Vec<PartnerInfo> = context.client()?.peer_history().await?;
                context.output.print(&partners, |partners| list(partners))
            }
        }
    }
}

fn list(partners: &[PartnerInfo]) -> String {
    if partners.is_empty() {
        return "no counterparties yet: they are recorded at the first ask, accept or lease".into();
    }
    let rows = partners.iter().map(|info| {
        let partner = &info.partner;
        let times = |outcome| partner.seen.get(&outcome).map_or(0, |count| count.times).to_string();
        let then = match (info.asked_later, info.declined_until) {
            (true, _) => "asked after others".into(),
            (_, 0) => String::new(),
            (_, until) => format!("declined until {}", time(until)),
        };
        let mut row = vec![
            short(&partner.account),
            short(&partner.node),
            partner.role.as_str().into(),
            time(partner.last_seen()),
        ];
        row.extend(Outcome::ALL.map(times));
        row.push(then);
        row
    });
    let outcomes = ["worked", "unanswered", "not settled", "never came", "closed", "rejected"];
    let columns = [&["account", "node", "role", "last seen"][..], &outcomes, &[""]].concat();
    table(&columns, rows)
}
