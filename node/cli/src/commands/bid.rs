//! `sublet bid`

use std::path::PathBuf;

use alloy_primitives::Address;
use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::json;
use sublet_api::types::{BidInfo, BidRequest, BidsWanted, OfferInfo, OffersWanted};
use sublet_base::phase::BuyerPhase;
use sublet_market::{
    TradeTerms, Traits,
    manifest::{image_trait, split_image},
    sla::SlaTerms,
    traits::TAKES_BUILDS,
};

use super::{
    bid_text::{cancelled, explain, list, running, show},
    follow::{self, Wait},
    parcel::Parcel,
    start::StartArgs,
};
use crate::{
    context::Context,
    values::{self, UnitArgs},
};

/// Buy: post, list and cancel bids, and see why nothing fits.
#[derive(Debug, Subcommand)]
pub(crate) enum Bid {
    /// Post a bid: ask the market for a machine.
    Post(Box<Post>),
    /// List this node's bids.
    #[command(visible_alias = "ls")]
    List {
        /// Only those that still look for a machine.
        #[arg(long)]
        standing: bool,
        /// At most so many.
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
    },
    /// Show one bid: its state, who declined and why, what the book says.
    Show {
        /// The bid's id, or its first digits.
        #[arg(value_parser = values::id, value_name = "ID")]
        bid: String,
    },
    /// Explain why no offer fits: how many fail on each rule, and the nearest miss.
    Explain {
        /// The bid's id, or its first digits.
        #[arg(value_parser = values::id, value_name = "ID")]
        bid: String,
    },
    /// Cancel a bid: stop looking for a provider.
    Cancel {
        /// The bid's id, or its first digits.
        #[arg(value_parser = values::id, value_name = "ID")]
        bid: String,
    },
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
    /// Top rate: the most to pay for all units, for example 0.0025/s or 9/h.
    #[arg(long, value_parser = values::rate, value_name = "PRICE", help_heading = "Price and funds")]
    max_rate: u64,
    /// Length of the lease, from 5m to 366d; paid in advance into escrow, what is not used comes back.
    #[arg(long = "for", default_value = "1h", value_parser = values::lease_duration)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    duration: u32,
    /// A trait that the offer must have; may be given several times.
    #[arg(long = "trait", value_parser = values::one_trait)]
    #[arg(value_name = "KEY=VALUE", help_heading = "Machine")]
    traits: Vec<String>,
    /// Uptime that the provider must promise, in percent of each day, in the words of its offer: what is missing is paid
    /// back out of its bond.
    #[arg(long, value_name = "PERCENT", help_heading = "Machine")]
    uptime: Option<SlaTerms>,
    /// Least bond that the provider must lock: an amount, 0.5, or a duration of the top rate, at most 1d; 10m if it is
    /// not given.
    #[arg(long, value_parser = values::min_bond, value_name = "AMOUNT|DURATION", help_heading = "Price and funds")]
    min_bond: Option<values::MinBond>,
    /// Least reputation points that the provider must have.
    #[arg(long, default_value_t = 0, value_name = "POINTS", help_heading = "Price and funds")]
    min_points: u64,
    /// Longest time that the provider may take to start the machine, from 1m to 30m.
    #[arg(long, default_value = "10m", value_parser = values::activate_within)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    max_activate_within: u32,
    /// The only account that may provide it.
    #[arg(long, value_name = "ADDRESS", help_heading = "Machine")]
    provider: Option<Address>,
    /// How long the bid is valid, from 15s to 10m.
    #[arg(long, default_value = "5m", value_parser = values::bid_life)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    valid_for: u32,
    /// Begin with the disk of a snapshot that `sublet snapshot download` has written, from whatever provider it came. Its
    /// image and the size of its disk are taken from it.
    #[arg(long, value_name = "FILE", conflicts_with = "image", help_heading = "Machine")]
    from_snapshot: Option<PathBuf>,
    #[command(flatten)]
    start: StartArgs,
    /// Budget for automatic top-ups, for example 5: whenever the funds run low, pay for the same time
    /// again.
    #[arg(long, default_value = "0", value_parser = values::amount)]
    #[arg(value_name = "AMOUNT", help_heading = "Price and funds")]
    auto_top_up: u128,
    /// Wait until the machine accepts logins.
    #[arg(long, help_heading = "Behaviour")]
    wait: bool,
}

impl Bid {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Post(args) => post(context, *args).await,
            Self::List { standing, limit } => {
                let mut bids: Vec<BidInfo> = context.client()?.bids(&BidsWanted::default()).await?;
                bids.retain(|bid| !standing || bid.phase == BuyerPhase::Seeking);
                bids.truncate(limit.unwrap_or(usize::MAX));
                context.output.print(&bids, |bids| list(context.room(), bids))
            }
            Self::Show { bid } => {
                let id = context.bid_id(&bid).await?;
                let bid: BidInfo = context.client()?.bid(id).await?.base;
                context.output.print(&bid, show)
            }
            Self::Explain { bid } => {
                let id = context.bid_id(&bid).await?;
                let bid: BidInfo = context.client()?.bid(id).await?.base;
                let data = json!({ "explanation": bid.explanation, "declines": bid.declines });
                context.output.print(&data, |_| explain(&bid, "\n"))
            }
            Self::Cancel { bid } => {
                let id = context.bid_id(&bid).await?;
                let done = context.client()?.cancel_bid(id).await?;
                context.output.print(&done, |done| cancelled(id, done))
            }
        }
    }
}

async fn post(context: &Context, args: Post) -> anyhow::Result<()> {
    let client = context.client()?;
    let snapshot = args.from_snapshot.as_ref().map(|file| Parcel::open(context, file)).transpose()?;
    let mut unit = args.unit.resources();
    if let Some(snapshot) = &snapshot {
        unit.disk_gib = unit.disk_gib.max(snapshot.head.disk_gib.div_ceil(args.units.max(1)));
    }
    let terms = TradeTerms {
        unit,
        units: args.units,
        traits: values::with_uptime(args.traits, args.uptime)?,
        max_rate: args.max_rate,
        min_bond: args.min_bond.map(|bond| bond.base_units(args.max_rate)),
        min_points: args.min_points,
        duration: args.duration,
        max_activate_within: args.max_activate_within,
        provider: args.provider,
        valid_for: args.valid_for,
    };
    let image = match &snapshot {
        Some(snapshot) => snapshot.head.image.clone(),
        None => args.start.image()?,
    };
    let mut body = args.start.bid(context, terms, image)?;
    body.policy.top_up_budget = args.auto_top_up;
    let Some(snapshot) = snapshot else {
        let waits = Wait::WhileItStands.when(args.wait);
        return follow::place(context, &client, client.post_bid(&body), body.machine.name.as_deref(), waits)
            .await;
    };
    post_with_snapshot(context, body, snapshot).await
}

/// Lets a bid go to providers with any build of its image, if one of them has an offer that fits.
fn to_any_build(bid: &mut BidRequest, offers: &[OfferInfo]) -> anyhow::Result<()> {
    let BidRequest { terms, machine, .. } = bid;
    let image = image_trait(&machine.image);
    let fits = |offer: &&OfferInfo| {
        let (sold, rate) = (&offer.terms, offer.terms.price_per_second.saturating_mul(terms.units.into()));
        terms.provider.is_none_or(|provider| provider == offer.provider)
            && sold.unit.covers(&terms.unit)
            && rate <= terms.max_rate
            && sold.traits.contains(&image)
            && sold.traits.contains_all(&terms.traits)
    };
    let fitting: Vec<&OfferInfo> = offers.iter().filter(fits).collect();
    if fitting.iter().any(|offer| offer.terms.traits.contains(TAKES_BUILDS)) {
        machine.image = split_image(&machine.image).0.to_owned();
        terms.traits = Traits::new(terms.traits.iter().chain([TAKES_BUILDS]))?;
    }
    Ok(())
}

async fn post_with_snapshot(context: &Context, mut body: BidRequest, snapshot: Parcel) -> anyhow::Result<()> {
    let client = context.client()?;
    if snapshot.has_image() {
        // A taken offer may be free again in a moment.
        to_any_build(
            &mut body,
            &client.offers(&OffersWanted { taken: true, ..OffersWanted::default() }).await?,
        )?;
    }
    let bid = follow::post(&client, client.post_bid(&body), Wait::WhileThereIsHope).await?;
    let again = || {
        format!("the machine runs without the snapshot: `sublet snapshot upload {} FILE` tries again", bid.id)
    };
    snapshot.give(&client, bid.id).await.with_context(again)?;
    context.output.print(&bid, |bid| running(context, bid, body.machine.name.as_deref()))
}
