//! `sublet offer`

use anyhow::Context as _;
use clap::{Args, Subcommand, builder::ArgPredicate};
use sublet_api::{client::ApiClient, pricing::OfferRequest, types::TrialInfo};
use sublet_market::{OfferTerms, interruptible, offer_policy::OfferPolicy, sla::SlaTerms, storage};

use super::{
    market_price,
    offer_change::Change,
    offer_policy::{self, Asked, PolicyArgs},
    offer_text::{details, summary},
    offers::{Which, earns, whole},
    rate_card::{self, RateArgs},
};
use crate::{
    ask::despite,
    context::Context,
    explicit::Explicit,
    values::{self, UnitArgs},
};

/// Sell: post, list and cancel offers.
#[derive(Debug, Subcommand)]
pub(crate) enum Offer {
    /// Offer this node's capacity for sale.
    ///
    /// The offer is renewed until you cancel it. With --vcpu-price, --memory-price and --disk-price it sells any size, and its
    /// unit is the smallest machine.
    Post(Box<Post>),
    /// List the live offers in this node's order book.
    List(Which),
    /// Change an offer's price, hours or number of units.
    Change(Box<Change>),
    /// Test an offer with a free trial boot.
    ///
    /// The provider boots one unit, which proves its processors, memory and disk. Nothing is charged, but your account
    /// needs enough funds in the Market for ten minutes of it.
    Try {
        /// The offer's series or its prefix, as shown by `sublet offer list`.
        #[arg(value_parser = values::series)]
        series: String,
    },
    /// Cancel an offer.
    ///
    /// Existing leases keep running.
    #[command(visible_alias = "rm")]
    Cancel {
        /// The offer's series or its prefix, as shown by `sublet offer list`.
        #[arg(value_parser = values::series)]
        series: String,
    },
}

/// What is offered.
#[derive(Debug, Args)]
pub(crate) struct Post {
    #[command(flatten)]
    explicit: Explicit,
    #[command(flatten)]
    unit: UnitArgs,
    /// The model of its GPUs, if the host has several.
    #[arg(long, value_parser = super::gpu::model, requires = "gpus", value_name = "MODEL", help_heading = "Machine")]
    gpu_model: Option<String>,
    /// Number of units for sale. With a rate card, the default is as many as fit.
    #[arg(long, default_value = "1", value_parser = values::units)]
    #[arg(value_name = "N", help_heading = "Machine")]
    units: u32,
    /// Sell this much backup storage instead of machines, such as 500GiB.
    ///
    /// A unit is then one GiB, and the defaults are a bond of 1d and leases of up to 366d.
    #[arg(long, value_parser = values::disk, value_name = "SIZE", help_heading = "Storage")]
    #[arg(conflicts_with_all = ["vcpus", "memory", "disk", "gpus", "disk_iops", "net_mbps", "units", "uptime"])]
    #[arg(conflicts_with_all = rate_card::FLAGS)]
    storage: Option<u32>,
    /// Price of one unit, for example 0.0025/s, 9/h or 0.01/month.
    ///
    /// A price in dollars, such as 0.05USD/h, follows the market's price feed. `auto` follows utilisation and recent
    /// trades between --floor and --ceiling.
    #[arg(long, value_parser = offer_policy::asked, value_name = "PRICE", help_heading = "Price and funds")]
    #[arg(required_unless_present_any = rate_card::FLAGS, conflicts_with_all = rate_card::FLAGS)]
    price: Option<Asked>,
    #[command(flatten)]
    rates: RateArgs,
    #[command(flatten)]
    policy: PolicyArgs,
    /// Reserve the right to take machines back after this notice, from 1m to 1d.
    #[arg(long, value_parser = notice, value_name = "NOTICE", conflicts_with = "storage", help_heading = "Time")]
    interruptible: Option<u32>,
    /// Bond that you lock for each lease, as time at the lease's rate; at most 1d.
    ///
    /// In a private market the default is none.
    #[arg(long, default_value = "10m", value_parser = values::bond)]
    #[arg(value_name = "DURATION", help_heading = "Price and funds")]
    #[arg(default_value_if("storage", ArgPredicate::IsPresent, "1d"))]
    bond: u32,
    /// Minimum lease duration; at least 5m.
    #[arg(long, default_value = "5m", value_parser = values::lease_duration)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    min_duration: u32,
    /// Maximum lease duration, including extensions; at most 366d.
    #[arg(long, default_value = "30d", value_parser = values::lease_duration)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    #[arg(default_value_if("storage", ArgPredicate::IsPresent, "366d"))]
    max_duration: u32,
    /// Maximum time from settlement to a running machine, from 1m to 30m.
    ///
    /// With GPUs it is raised to 5m, and 4s for each GiB of memory of all units.
    #[arg(long, default_value = "5m", value_parser = values::activate_within)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    activate_within: u32,
    /// Burn the earnings instead of being paid.
    #[arg(long, help_heading = "Price and funds")]
    burn: bool,
    /// Promised uptime, in percent of each day.
    ///
    /// Any shortfall is compensated from the bond. See docs/trust/uptime.md for the long form, such as
    /// 99.5/1d/10m/48of71/5000ms.
    #[arg(long, value_name = "PERCENT", help_heading = "Machine")]
    uptime: Option<SlaTerms>,
    /// A trait of the machines, in addition to those that the backend adds (repeatable).
    #[arg(long = "trait", value_parser = values::one_trait)]
    #[arg(value_name = "KEY=VALUE", help_heading = "Machine")]
    traits: Vec<String>,
    /// Do not ask if the price is far from the market's.
    #[arg(long, short, help_heading = "Behaviour")]
    yes: bool,
}

fn notice(text: &str) -> anyhow::Result<u32> {
    let seconds = Some(values::duration(text)?).filter(|seconds| interruptible::NOTICES.contains(seconds));
    seconds.context("a notice lasts from 1m to 1d, for example 2m")
}

impl Post {
    async fn request(mut self, client: &ApiClient) -> anyhow::Result<OfferRequest> {
        let mut policy = OfferPolicy::default();
        let mut price_per_second = self.policy.apply(self.price, &mut policy)?.unwrap_or_default();
        if let Some(prices) = self.rates.complete(None)? {
            let unit = self.unit.resources();
            let rates;
            (rates, price_per_second, policy.price) = rate_card::resolve(prices, &unit)?;
            self.traits.push(rates.to_trait());
            if !self.explicit.has("units") {
                self.units = client.selling().await?.capacity.units_of(&unit).max(1);
            }
        }
        self.traits.extend(self.interruptible.map(|notice| format!("{}={notice}s", interruptible::TRAIT)));
        self.traits.extend(self.gpu_model.as_deref().map(sublet_market::gpu::model_trait));
        self.traits.extend(self.storage.map(|_| storage::TRAIT.to_owned()));
        let terms = OfferTerms {
            unit: if self.storage.is_some() { storage::UNIT } else { self.unit.resources() },
            units: self.storage.unwrap_or(self.units),
            price_per_second,
            bond_seconds: self.bond,
            min_duration: self.min_duration,
            max_duration: self.max_duration,
            activate_within: self.activate_within,
            burn: self.burn,
            traits: values::with_uptime(self.traits, self.uptime)?,
        };
        Ok(OfferRequest::new(terms, policy))
    }
}

impl Offer {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Post(mut post) => {
                if !post.explicit.has("bond") && !context.has_bonds() {
                    post.bond = 0;
                }
                if post.storage.is_none() {
                    crate::offline::doctor::before_offer(context).await?;
                }
                let client = context.client()?;
                let params = context.deployment()?.params;
                let yes = post.yes;
                let request = post.request(&client).await?;
                let OfferTerms { unit, price_per_second, .. } = request.terms;
                let rule = request.policy.as_ref().and_then(|policy| policy.price);
                despite(&market_price::of_offer(&client, &unit, Some(price_per_second), rule).await?, yes)?;
                let offer = client.post_full_offer(&request).await?;
                super::trial_boot::wait(&client, &offer.series).await?;
                context.output.print(&offer, |offer| {
                    format!(
                        "offered {}: {} a month after the fee, with all units leased; series {}{}",
                        summary(&offer.terms),
                        earns(offer, &params),
                        offer.series,
                        details(offer)
                    )
                })
            }
            Self::List(which) => which.run(context).await,
            Self::Change(change) => change.run(context).await,
            Self::Try { series } => {
                let client = context.client()?;
                let series = whole(&client, series, false).await?;
                eprintln!("the provider is booting a unit and running a short test…");
                let tried = client.try_offer(&series).await?;
                context.output.print(&tried, proof)?;
                anyhow::ensure!(tried.proven, "the unit is not what is offered");
                Ok(())
            }
            Self::Cancel { series } => {
                let client = context.client()?;
                let series = whole(&client, series, true).await?;
                let done = client.cancel_offer(&series).await?;
                context.output.print(&done, |_| format!("series {series} is withdrawn"))
            }
        }
    }
}

fn proof(tried: &TrialInfo) -> String {
    let TrialInfo { vcpus, memory_mib, disk_gib, speed, speed_here, .. } = tried;
    let found = match &tried.missing {
        None => "all that is offered is there".to_owned(),
        Some(missing) => format!("not what is offered: {missing}"),
    };
    format!(
        "{found}\n{vcpus} vCPU, {memory_mib} MiB of memory filled at once, {disk_gib} GiB of disk; a processor works through {speed:.0} \
         MiB a second (one of this host: {speed_here:.0})"
    )
}
