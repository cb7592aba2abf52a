//! `sublet provider reclaim`

use std::time::{Duration, Instant};

use alloy_primitives::B256;
use clap::Args;
use sublet_api::payments::{self, InterruptibleInfo};
use sublet_market::amount::format_duration;

use crate::{
    context::Context,
    errors::Refused,
    output::{Column, fitted, note, short},
    values::time,
};

const POLL: Duration = Duration::from_millis(500);
/// How long the notices' transactions are waited for before the list is printed.
const NOTICES_WITHIN: Duration = Duration::from_secs(30);
const COLUMNS: [Column; 3] = [("lease", 0), ("notice", 1), ("ends", 0)];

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
                require_listed(text, id, &client.interruptible_leases().await?)?;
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
            if all.is_empty() {
                return "no interruptible machine runs here".to_owned();
            }
            let rows = all.iter().map(|one| {
                let ends = one.ends_at.map_or_else(|| "its notice is not on chain yet".to_owned(), time);
                vec![short(&one.lease), format_duration(one.notice.into()), ends]
            });
            fitted(context.room(), &COLUMNS, rows.collect())
        })
    }
}

fn require_listed(text: &str, id: B256, all: &[InterruptibleInfo]) -> Result<(), Refused> {
    if all.iter().any(|one| one.lease == id) {
        return Ok(());
    }
    Err(Refused(format!(
        "{text:?} is no interruptible lease that runs on this host: `sublet lease close` gives another one up, at a cost"
    )))
}
