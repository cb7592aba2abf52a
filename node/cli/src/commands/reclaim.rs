//! `sublet provider reclaim`

use std::time::{Duration, Instant};

use clap::Args;
use sublet_api::payments;
use sublet_market::amount::format_duration;

use crate::{
    context::Context,
    errors::refuse,
    output::{note, short},
    table::Table,
    values::time,
};

const POLL: Duration = Duration::from_millis(500);
/// How long the notices' transactions are waited for before the list is printed.
const NOTICES_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
pub(crate) struct Reclaim {
    /// Machine name, lease id or id prefix.
    #[arg(value_name = "LEASE", required_unless_present = "all")]
    lease: Option<String>,
    /// Take all interruptible machines back, and stop selling as `drain` does.
    #[arg(long, conflicts_with = "lease")]
    all: bool,
}

impl Reclaim {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let lease = match &self.lease {
            Some(text) => {
                let id = context.lease_id(text).await?;
                if client.interruptible_leases().await?.iter().all(|one| one.lease != id) {
                    refuse!(
                        "{text:?} is no interruptible lease that runs on this host: `sublet lease close` gives another one up, at a cost"
                    );
                }
                Some(id)
            }
            None => {
                // First, or the drain would announce maintenance for these machines.
                client.reclaim(&payments::Reclaim::default()).await?;
                client.start_drain().await?;
                note("this host sells nothing more until `sublet provider resume`");
                None
            }
        };
        let (mut all, deadline) =
            (client.reclaim(&payments::Reclaim { lease }).await?, Instant::now() + NOTICES_WITHIN);
        while all.iter().any(|one| one.reclaiming && one.ends_at.is_none()) && Instant::now() < deadline {
            tokio::time::sleep(POLL).await;
            all = client.interruptible_leases().await?;
        }
        all.retain(|one| one.reclaiming);
        context.output.print(&all, |all| {
            let unsent = "its notice is not on chain yet";
            Table::within(context.room(), all)
                .column("lease", |one| short(&one.lease))
                .optional("notice", 1, |one| format_duration(one.notice.into()))
                .column("ends", |one| one.ends_at.map_or_else(|| unsent.to_owned(), time))
                .or("no interruptible machine runs here")
        })
    }
}
