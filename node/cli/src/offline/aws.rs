//! `sublet provider aws`: an AWS account, seen by who leases its instances out.

use std::collections::BTreeSet;

use anyhow::Context as _;
use clap::Subcommand;
use serde_json::json;
use sublet_api::types::{LeaseInfo, LeasesWanted, Role};
use sublet_aws_settings::{Account, AwsConfig, Dollars, Estimate, Leftover};
use sublet_daemon::{config::Config, identity};
use sublet_market::amount::format_hourly;

use crate::{ask, context::Context, output::note, table::Table, values::describe};

/// Hours of a month of 30 days.
const HOURS_PER_MONTH: f64 = 720.0;

/// What a provider asks of its AWS account.
#[derive(Debug, Subcommand)]
pub(crate) enum AwsCommand {
    /// Preview the offers and earnings of [provider.aws.selling] in node.toml.
    ///
    /// Does not need a running node.
    Plan,
    /// Print the IAM policy that [provider.aws] in node.toml requires.
    ///
    /// Does not need credentials or a running node.
    Policy,
    /// List or remove AWS resources left over from ended leases.
    Audit {
        /// Remove the resources, after confirmation.
        #[arg(long)]
        remove: bool,
        /// Skip the confirmation.
        #[arg(long, short, requires = "remove")]
        yes: bool,
    },
}

impl AwsCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let config = Config::load(&context.home)?;
        let provider = config.provider.as_ref().context("node.toml has no [provider] section")?;
        let settings = provider.aws.as_ref().context("node.toml has no [provider.aws] section")?;
        let sells = settings.selling.is_some();
        let account = || {
            let owner = identity::owner(&context.home, &config)?;
            anyhow::Ok(context.sdk.account(settings, owner, provider.aws_sev_snp)?)
        };
        match self {
            Self::Plan if !sells => anyhow::bail!(
                "node.toml has no [provider.aws.selling], so nothing is offered by itself: add it with price = \
                 \"on-demand * 1.2\" and dollar = \"1 CTK\""
            ),
            Self::Plan => {
                let mut estimates = account()?.estimates().await?;
                if settings.selling.iter().any(|selling| selling.follows_feed()) {
                    Box::pin(convert(context, &mut estimates)).await?;
                }
                context.output.print(&estimates, |estimates| plan(estimates))
            }
            Self::Policy => policy(context, settings),
            Self::Audit { remove, yes } => audit(context, &*account()?, remove, yes).await,
        }
    }
}

/// Gives listings that count a dollar as one token their prices at the feed's rate.
pub(super) async fn convert(context: &Context, estimates: &mut [Estimate]) -> anyhow::Result<()> {
    let (config, chain) = (Config::load(&context.home)?, context.reader().await?);
    let feed = sublet_daemon::price_feed::read(&chain, &config.price_feed).await;
    let rate = feed.usd_per_token.with_context(|| {
        let problem = feed.problem.as_deref().unwrap_or("this market names no price feed");
        format!("dollar is \"feed\", but {problem}: set price_feed.address in node.toml, or a fixed dollar")
    })?;
    for Estimate { listing, .. } in estimates {
        let hourly = sublet_market::pricing::Usd(u128::from(listing.price_per_second) * 3_600);
        listing.price_per_second = rate.per_second(hourly).with_context(|| {
            format!(
                "at {rate}, a {} costs more tokens than an offer can ask: check the feed",
                listing.instance_type
            )
        })?;
    }
    Ok(())
}

fn policy(context: &Context, settings: &AwsConfig) -> anyhow::Result<()> {
    let policy = settings.iam_policy()?;
    if !policy.fits_managed_policy() {
        note("note: this is too long for one managed policy: divide its statements among several");
    }
    let text = serde_json::to_string_pretty(&policy)?;
    context.output.print(&policy, |_| text)
}

/// A row for each kind of instance, and then its costs.
pub(super) fn plan(estimates: &[Estimate]) -> String {
    let hourly = |dollars: Dollars| format!("${:.4}/h", number(dollars));
    let table = Table::of(estimates)
        .column("region", |one| &one.listing.region)
        .column("type", |one| &one.listing.instance_type)
        .column("capacity", |one| if one.listing.spot { "spot" } else { "on-demand" })
        .column("unit", |one| describe(&one.listing.unit))
        .column("leased", |one| one.listing.running)
        .column("left", |one| one.listing.left)
        .column("AWS asks", |one| one.total_cost.map_or_else(|| "?".to_owned(), hourly))
        .column("you ask", |one| hourly(one.listing.price))
        .column("in tokens", |one| format_hourly(one.listing.price_per_second));
    let months: Vec<String> = estimates.iter().map(month).collect();
    format!("{table}\n\n{}", months.join("\n"))
}

/// What one machine earns and costs in a month.
fn month(estimate: &Estimate) -> String {
    let listing = &estimate.listing;
    let monthly = |hourly: Dollars| format!("${:.2}", number(hourly) * HOURS_PER_MONTH);
    let mut text = format!(
        "a month of one {} in {} brings {} before the market's fee; AWS bills: instance {}, address {}, disk {}, egress {}",
        listing.instance_type,
        listing.region,
        monthly(listing.price),
        listing.cost.map_or_else(|| "?".to_owned(), monthly),
        monthly(estimate.address_cost),
        monthly(estimate.disk_cost),
        estimate.egress_cost.map_or_else(|| "?".to_owned(), monthly),
    );
    match estimate.total_cost {
        Some(cost) if cost > listing.price => text.push_str("\n  this loses money: raise the price"),
        Some(_) => {}
        None => text.push_str("\n  the instance's cost was not read: set dollars_a_day to see it"),
    }
    if estimate.egress_cost.is_none() {
        text.push_str("\n  egress is neither limited nor paid for: add \"+ 2 GiB/day\" to the price");
    }
    text
}

/// For display only.
fn number(dollars: Dollars) -> f64 {
    dollars.to_string().parse().unwrap_or_default()
}

async fn audit(context: &Context, account: &dyn Account, remove: bool, yes: bool) -> anyhow::Result<()> {
    // Only the node knows which leases there are: without it everything would look left.
    let known = context.client()?.leases(&LeasesWanted::default()).await?;
    let ours = known.iter().map(|lease| &lease.base).filter(|lease| lease.role == Role::Provider);
    let (open, over): (Vec<_>, Vec<_>) = ours.partition(|lease| lease.ended.is_none());
    let ids = |leases: Vec<&LeaseInfo>| leases.iter().map(|lease| lease.id).collect::<BTreeSet<_>>();
    // The node itself removes a kept disk when its time is over.
    let left = account.leftovers(&ids(open), &ids(over)).await?;
    if !remove || left.is_empty() {
        return context.output.print(&json!({ "left": left }), |_| list(&left));
    }
    note!("{}", list(&left));
    ask::confirm(yes)?;
    for thing in &left {
        account.remove(thing).await?;
    }
    context.output.print(&json!({ "removed": left }), |_| format!("{} removed", left.len()))
}

fn list(left: &[Leftover]) -> String {
    Table::of(left)
        .column("region", |thing| &thing.region)
        .column("what", |thing| thing.kind.as_str())
        .column("id", |thing| &thing.id)
        .column("lease", |thing| thing.lease.map_or_else(|| "unknown".to_owned(), |lease| lease.to_string()))
        .or("nothing is left in the account: every resource belongs to a running lease")
}
