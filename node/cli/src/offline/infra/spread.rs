//! `sublet infra spread`

use clap::Args;
use sublet_api::spread::{Spread, SpreadRequest, WorkerShare};
use sublet_identity::Did;

use super::find;
use crate::{context::Context, errors::Shown, output::note, table::Table, values};

/// Of each kind, so many shares are printed as text.
const MAX_SHOWN: usize = 5;
const WHOLE_BPS: u64 = 10_000;

#[derive(Debug, Args)]
pub(crate) struct SpreadArgs {
    /// The application's address or name.
    application: String,
    /// DID of an issuer whose credentials count (repeatable). Without one, only accounts are told apart.
    #[arg(long, value_name = "DID")]
    issuer: Vec<Did>,
    /// Fail if one account, operator, region or cloud has more than this share, such as 34%. Unknown hosts count towards each.
    #[arg(long, value_parser = values::percent, value_name = "PERCENT")]
    max_share: Option<u16>,
}

impl SpreadArgs {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.running().await?;
        let (_, application) = find(context, &self.application).await?;
        let mut request = SpreadRequest::default();
        request.issuers = self.issuer.iter().map(ToString::to_string).collect();
        let spread = client.application_spread(application.address, &request).await?;
        let kinds = kinds(&spread, !self.issuer.is_empty());
        context.output.print(&spread, |spread| {
            let rows = kinds
                .iter()
                .flat_map(|(kind, all)| all.iter().take(MAX_SHOWN).map(move |share| (*kind, share)));
            Table::of(rows)
                .column("by", |(kind, _)| kind)
                .column("name", |(_, share)| share.value.as_deref().unwrap_or("(unknown)"))
                .column("workers", |(_, share)| share.workers)
                .column("share", |(_, share)| {
                    format!("{} %", u64::from(share.workers) * 100 / u64::from(spread.workers.max(1)))
                })
                .or("no worker has a host yet")
        })?;
        spread.unverified.iter().for_each(|it| note!("no credential of {} counts: {}", it.host, it.why));
        let Some(limit) = self.max_share else { return Ok(()) };
        let is_above =
            |all| u64::from(worst_case(all)) * WHOLE_BPS > u64::from(spread.workers) * u64::from(limit);
        let above: Vec<_> = kinds.iter().filter(|(_, all)| is_above(all)).map(|(kind, _)| *kind).collect();
        if above.is_empty() {
            return Ok(());
        }
        let remedy = "find further hosts, or have the unknown ones show credentials";
        Err(Shown(format!("more than --max-share may be at one {}: {remedy}", above.join(", one "))).into())
    }
}

fn kinds(spread: &Spread, has_issuers: bool) -> Vec<(&'static str, &[WorkerShare])> {
    let mut all = vec![("account", spread.accounts.as_slice())];
    if has_issuers {
        all.extend([
            ("operator", spread.operators.as_slice()),
            ("region", &spread.regions),
            ("cloud", &spread.clouds),
        ]);
    }
    all
}

/// The most workers that one value may have: a host could hide in the largest share by showing nothing.
fn worst_case(shares: &[WorkerShare]) -> u32 {
    let largest =
        |is_known| shares.iter().filter(|it| it.value.is_some() == is_known).map(|it| it.workers).max();
    largest(true).unwrap_or(0) + largest(false).unwrap_or(0)
}
