//! `sublet bid`

use alloy_primitives::Address;
use clap::{Args, Subcommand};
use serde_json::json;
use sublet_api::types::{BidInfo, BidsWanted};
use sublet_base::phase::BuyerPhase;
use sublet_infra::quote::{QuoteInfo, QuoteRequest, RefusalKind, WarningKind};
use sublet_market::{TradeTerms, amount::format_duration, pricing::Price, sla::SlaTerms};

use super::{
    bid_text::{cancelled, explain, list, running, show},
    dollars,
    follow::{self, Wait},
    from_snapshot::FromSnapshot,
    price_limit, quote,
    start::StartArgs,
};
use crate::{
    ask::confirm_at_terminal,
    context::Context,
    output::note,
    values::{self, Id, UnitArgs},
};

/// Buy: post, list and cancel bids, and see why nothing fits.
#[derive(Debug, Subcommand)]
pub(crate) enum Bid {
    /// Post a bid: ask the market for a machine.
    Post(Box<Post>),
    /// List this node's bids.
    List {
        /// Only those that still look for a machine.
        #[arg(long)]
        standing: bool,
        /// Maximum number of bids to list.
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
    },
    /// Show a bid: its state, the offers that match, and who declined and why.
    Show(Named),
    /// Explain why no offer fits: how many fail on each rule, and the nearest miss.
    Explain(Named),
    /// Cancel a bid: stop looking for a provider.
    Cancel(Named),
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The bid's id, or its first digits.
    #[arg(value_name = "ID")]
    bid: Id,
}

/// What is wanted.
#[derive(Debug, Args)]
pub(crate) struct Post {
    #[command(flatten)]
    unit: UnitArgs,
    /// Number of units, all in one machine.
    #[arg(long, default_value = "1", value_parser = values::units)]
    #[arg(value_name = "N", help_heading = "Machine")]
    units: u32,
    /// Maximum price for all units, for example 0.0025/s, 9/h or 0.05USD/h.
    #[arg(long, value_parser = price_limit::parse, value_name = "PRICE", help_heading = "Price and funds")]
    max_rate: Price,
    /// Length of the lease, from 5m to 366d. It is prepaid, and unused time is refunded.
    #[arg(long = "for", default_value = "1h", value_parser = values::lease_duration)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    duration: u32,
    /// A trait that the offer must have; may be given several times.
    #[arg(long = "trait", value_parser = values::one_trait)]
    #[arg(value_name = "KEY=VALUE", help_heading = "Machine")]
    traits: Vec<String>,
    /// Minimum uptime that the provider must promise, in percent of each day. Downtime beyond its promise is refunded from its
    /// bond.
    #[arg(long, value_name = "PERCENT", help_heading = "Machine")]
    uptime: Option<SlaTerms>,
    /// Minimum bond that the provider must lock: an amount such as 0.5, or a duration of the maximum price, at most 1d. The
    /// default is 10m.
    #[arg(long, value_parser = values::min_bond, value_name = "AMOUNT|DURATION", help_heading = "Price and funds")]
    min_bond: Option<values::MinBond>,
    /// Minimum reputation points of the provider.
    #[arg(long, default_value_t = 0, value_name = "POINTS", help_heading = "Price and funds")]
    min_points: u64,
    /// Longest time that the provider may take to start the machine, from 1m to 30m.
    #[arg(long, default_value = "10m", value_parser = values::activate_within)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    max_activate_within: u32,
    /// The only account that may provide it.
    #[arg(long, value_parser = values::provider, value_name = "ADDRESS", help_heading = "Machine")]
    provider: Option<Address>,
    /// How long the bid is valid, from 15s to 10m.
    #[arg(long, default_value = "5m", value_parser = values::bid_life)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    valid_for: u32,
    #[command(flatten)]
    from_snapshot: FromSnapshot,
    #[command(flatten)]
    start: StartArgs,
    /// Wait until the machine accepts logins.
    #[arg(long, help_heading = "Behaviour")]
    wait: bool,
    /// Do not ask if the price is far from the market's.
    #[arg(long, short, help_heading = "Behaviour")]
    yes: bool,
}

impl Bid {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Post(args) => post(context, *args).await,
            Self::List { standing, limit } => {
                let mut bids = context.client()?.bids(&BidsWanted::default()).await?;
                bids.retain(|bid| !standing || bid.phase == BuyerPhase::Seeking);
                bids.truncate(limit.unwrap_or(usize::MAX));
                context.output.print(&bids, |bids| list(context.room(), bids))
            }
            Self::Show(Named { bid }) => {
                let id = context.bid_id(&bid).await?;
                context.output.print(&context.client()?.bid(id).await?, show)
            }
            Self::Explain(Named { bid }) => {
                let id = context.bid_id(&bid).await?;
                let bid: BidInfo = context.client()?.bid(id).await?.base;
                let data = json!({ "explanation": bid.explanation, "declines": bid.declines });
                context.output.print(&data, |_| explain(&bid, "\n"))
            }
            Self::Cancel(Named { bid }) => {
                let id = context.bid_id(&bid).await?;
                context.output.print(&context.client()?.cancel_bid(id).await?, |done| cancelled(id, done))
            }
        }
    }
}

async fn post(context: &Context, args: Post) -> anyhow::Result<()> {
    let client = context.client()?;
    let traits = args.traits.into_iter().chain(args.start.gpu.model_trait()).collect();
    let traits = values::with_uptime(traits, args.uptime)?;
    let unit = args.start.gpu.unit(args.unit.resources());
    let mut request = QuoteRequest::new(unit, args.start.image().await?, traits, args.duration);
    request.units = Some(args.units);
    let snapshot = args.from_snapshot.open(context, &mut request).await?;
    let max_rate = price_limit::in_tokens(context, args.max_rate).await?;
    let mut terms = TradeTerms {
        unit: request.unit,
        units: args.units,
        traits: request.traits.clone(),
        max_rate,
        min_bond: args.min_bond.map(|bond| bond.base_units(max_rate)),
        min_points: args.min_points,
        duration: args.duration,
        max_activate_within: args.max_activate_within,
        provider: args.provider,
        valid_for: args.valid_for,
    };
    request.max_rate = Some(max_rate);
    request.min_bond = Some(terms.least_bond());
    request.min_points = args.min_points;
    request.max_activate_within = Some(args.max_activate_within);
    request.providers = args.provider.map(|provider| vec![provider]);
    request.policy = args.start.policy()?.provider_criteria();
    request.higher_uptime = snapshot.is_some() || args.uptime.is_some();
    // A taken offer counts, as it may be free again in a moment.
    if let Some(any_build) = snapshot.as_ref().and_then(|snapshot| snapshot.with_any_build(&request))
        && let Some(quote) = quote::if_any(&client, &any_build).await?
        && quote.refusal.is_none_or(|refusal| refusal.kind == RefusalKind::Taken)
    {
        request = any_build;
    }
    let quote = quote::if_any(&client, &request).await?;
    terms.traits = quote.as_ref().map_or(request.traits, |quote| quote.traits.clone());
    let body = args.start.bid(context, terms, request.image).await?;
    dollars::learn(&client).await;
    let is_far = quote.as_ref().is_some_and(print_quote);
    confirm_at_terminal(args.yes || !is_far)?;
    let Some(snapshot) = snapshot else {
        let waits = Wait::WhileItStands.when(args.wait);
        return follow::place(context, &client, client.post_bid(&body), body.machine.name.as_deref(), waits)
            .await;
    };
    let name = body.machine.name.as_deref();
    let bid = follow::post(&client, client.post_bid(&body), name, Wait::WhileThereIsHope).await?;
    snapshot.upload(&client, bid.id).await?;
    context.output.print(&bid, |bid| running(context, bid, name))
}

/// Prints what a bid would get now, if anything. Returns whether its limit is far from the market's price.
fn print_quote(quote: &QuoteInfo) -> bool {
    let terms = &quote.terms;
    let far = quote.warning(WarningKind::LimitFarAboveMarket);
    if quote.refusal.is_none() {
        note!(
            "{} for {}, at most {}\n{}",
            quote::size(terms),
            format_duration(terms.duration.into()),
            quote::cost(terms.max_rate, terms.duration),
            quote::prices(quote)
        );
    } else if let Some(far) = far {
        note!("warning: {far}");
    }
    far.is_some()
}
