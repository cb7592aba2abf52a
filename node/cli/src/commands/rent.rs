//! `sublet rent`: the one command for a newcomer with a funded wallet.
//!
//! It reads the book, shows the highest cost, asks to confirm, deposits what is missing, posts the bid and
//! follows it to the ssh command. Everything that it does can be done in single steps with `wallet` and `bid`.

use std::time::{Duration, Instant};

use alloy_primitives::Address;
use clap::Args;
use sublet_api::{
    client::ApiClient,
    extras::{BidCheckExtras, FullBidCheck},
    types::{Amount, BidRequest, MoveTokens, OfferInfo, OffersWanted, Status, Wallet},
};
use sublet_identity::Reference;
use sublet_market::{
    DEFAULT_ACTIVATE_WITHIN, Resources, TradeTerms, Traits,
    amount::{format_about, format_duration, format_hourly, format_monthly},
    manifest::image_trait,
    sla::{Percent, SlaTerms, Uptime},
};

use super::{
    fitting::{Estimate, Wish},
    follow::{self, Signals, Wait},
    start::StartArgs,
};
use crate::{
    ask::confirm,
    context::Context,
    errors::{Interrupted, Refused},
    formats::is_sublet,
    output::{note, short},
    values::{self, UnitArgs, describe},
};

/// Seconds that the bid stands.
const BID_LIFE: u32 = 300;
/// A node that has just started hears of the first offers within seconds.
const HEAR_OFFERS: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(200);

/// Rent a machine: estimate the price, ask to confirm, deposit, bid, wait, print the ssh command.
#[derive(Debug, Args)]
pub(crate) struct Rent {
    #[command(flatten)]
    unit: UnitArgs,
    /// Length of the lease, from 5m to 366d; paid in advance into escrow, what is not used comes back.
    #[arg(long = "for", default_value = "1h", value_parser = values::lease_duration)]
    #[arg(value_name = "DURATION", help_heading = "Time")]
    duration: u32,
    /// Top rate: the most to pay, for example 9/h; by default the price of the third cheapest
    /// provider that fits, and never more than three times the median.
    #[arg(long, value_parser = values::rate, value_name = "PRICE", help_heading = "Price and funds")]
    max_rate: Option<u64>,
    /// A trait that the offer must have; may be given several times.
    #[arg(long = "trait", value_parser = values::one_trait)]
    #[arg(value_name = "KEY=VALUE", help_heading = "Machine")]
    traits: Vec<String>,
    /// Uptime that the provider must promise, in percent of each day, in the words of its offer: what is missing is paid
    /// back out of its bond.
    #[arg(long, value_name = "PERCENT", help_heading = "Machine")]
    uptime: Option<SlaTerms>,
    /// The only account that may provide it.
    #[arg(long, value_name = "ADDRESS", help_heading = "Machine")]
    provider: Option<Address>,
    #[command(flatten)]
    start: StartArgs,
    /// Skip the confirmation.
    #[arg(long, short, help_heading = "Behaviour")]
    yes: bool,
}

impl Rent {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        // Before the offers are looked at: a version 1 Market has none, and waiting would not help.
        let deployment = context.deployment()?;
        deployment.require_current()?;
        let wish = Wish {
            unit: self.unit.resources(),
            traits: values::with_uptime(self.traits.clone(), self.uptime)?,
            image: self.start.image()?,
            duration: self.duration,
        };
        let (mut offers, peers) = heard(&client).await?;
        if let Some(provider) = self.provider {
            offers.retain(|offer| offer.provider == provider);
            if offers.is_empty() {
                return Err(
                    Refused(format!("{provider} has no offer in the book: see `sublet offer list`")).into()
                );
            }
        }
        let policy = self.start.policy()?;
        offers.retain(|offer| !(policy.no_sublet && is_sublet(&offer.terms.traits)));
        if !policy.require.is_empty() {
            offers.retain(|offer| Reference::among(offer.terms.traits.iter()).next().is_some());
        }
        offers.retain(|offer| Uptime::from(offer.uptime).proves(Percent(policy.min_uptime_bps)));
        let estimate = wish.estimate(&offers, self.max_rate);
        let estimate = estimate.ok_or_else(|| Refused(wish.why_none(&offers, peers)))?;
        if estimate.top < estimate.cheapest {
            return Err(Refused(format!(
                "the cheapest offer that fits asks {}, you pay at most {}: raise --max-rate",
                format_hourly(estimate.cheapest),
                format_hourly(estimate.top)
            ))
            .into());
        }
        // Before any money is moved: a key file that cannot be read, a name that is taken and a budget are found out here.
        let bid = self.bid(context, &wish, &estimate)?;
        let check: FullBidCheck = client.check_bid(&bid).await?;
        let (missing, BidCheckExtras { validators_deposit, warnings, .. }) =
            (check.base.missing.0, check.extras);
        if missing > 0 {
            can_deposit(context, &client.wallet().await?.base, missing).await?;
        }
        note(self.describe(&wish.unit, &estimate, deployment.params.notice, missing));
        if validators_deposit.0 > 0 {
            note(format_args!(
                "  sets up to {} aside for the validators that check its uptime; what they do not earn comes back a day after the \
                 last such lease",
                format_about(validators_deposit.0)
            ));
        }
        warnings.iter().for_each(|warning| note(format_args!("  warning: {warning}")));
        confirm(self.yes)?;
        if missing > 0 {
            deposit(&client, Amount(missing)).await?;
        }
        let name = bid.machine.name.as_deref();
        follow::place(context, &client, client.post_bid(&bid), name, Wait::WhileThereIsHope).await
    }

    /// All that somebody should know before saying yes.
    fn describe(&self, unit: &Resources, estimate: &Estimate, notice: u32, missing: u128) -> String {
        let for_seconds = |rate: u64, seconds: u32| format_about(u128::from(rate) * u128::from(seconds));
        let prices = |rate: u64| {
            format!("{} ({}/day, {})", format_hourly(rate), for_seconds(rate, 86_400), format_monthly(rate))
        };
        let Estimate { providers, cheapest, top, is_ceiling, .. } = *estimate;
        let up_to = if top > cheapest { format!(", at most {}", prices(top)) } else { String::new() };
        let ceiling = if is_ceiling {
            "\n  there are dearer offers: without --max-rate no more is paid than three times the median"
        } else {
            ""
        };
        let deposit = if missing == 0 {
            String::new()
        } else {
            format!("\n  moves {} from the wallet into the Market first", Amount(missing))
        };
        let length = format_duration(u64::from(self.duration));
        format!(
            "{} for {length}\n  {providers} provider{} fit{}: {}{up_to}{ceiling}\n  {length} cost {}, at most {}, paid in \
             advance; what is not used comes back\n  ending it sooner costs the time until then and {} of notice, {}\n  transactions \
             cost gas besides, in the chain's native currency{deposit}",
            describe(unit),
            if providers == 1 { "" } else { "s" },
            if providers == 1 { "s" } else { "" },
            prices(cheapest),
            for_seconds(cheapest, self.duration),
            for_seconds(top, self.duration),
            format_duration(u64::from(notice)),
            for_seconds(cheapest, notice),
        )
    }

    fn bid(&self, context: &Context, wish: &Wish, estimate: &Estimate) -> anyhow::Result<BidRequest> {
        let image = image_trait(&wish.image);
        let terms = TradeTerms {
            unit: wish.unit,
            units: 1,
            traits: Traits::new(wish.traits.iter().chain([image.as_str()]))?,
            max_rate: estimate.top,
            min_bond: Some(estimate.bond),
            min_points: 0,
            duration: self.duration,
            max_activate_within: DEFAULT_ACTIVATE_WITHIN,
            provider: self.provider,
            valid_for: BID_LIFE,
        };
        self.start.bid(context, terms, wish.image.clone())
    }
}

/// The offers in the book, those that are taken too, and how many peers are connected. Waits a moment for the first.
async fn heard(client: &ApiClient) -> anyhow::Result<(Vec<OfferInfo>, usize)> {
    let deadline = Instant::now() + HEAR_OFFERS;
    let mut has_waited = false;
    loop {
        let offers: Vec<OfferInfo> =
            client.offers(&OffersWanted { taken: true, ..OffersWanted::default() }).await?;
        if offers.iter().any(|offer| !offer.mine) || Instant::now() > deadline {
            let status: Status = client.status().await?;
            return Ok((offers, status.peers.len()));
        }
        if !has_waited {
            note("waiting to hear of offers…");
            has_waited = true;
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Moves tokens into the Market. Ctrl-C does not call the transactions back.
async fn deposit(client: &ApiClient, amount: Amount) -> anyhow::Result<()> {
    note(format!("depositing {amount}…"));
    let mut signals = Signals::new()?;
    let body = MoveTokens { amount };
    tokio::select! {
        done = client.deposit(&body) => done.map(drop).map_err(Into::into),
        _ = signals.next() => Err(Interrupted(format!(
            "{amount} may still go into the Market, and no bid was posted: see `sublet wallet balance`"
        ))
        .into()),
    }
}

/// Whether the wallet has so much, and what sends it.
async fn can_deposit(context: &Context, wallet: &Wallet, missing: u128) -> Result<(), Refused> {
    if missing > wallet.wallet.0 {
        return Err(Refused(format!(
            "this needs {} in the Market; {} is free there and {} in the wallet {}: get {} more (on a devnet, `sublet \
             faucet`)",
            Amount(missing.saturating_add(wallet.free.0)),
            wallet.free,
            wallet.wallet,
            short(&wallet.address),
            Amount(missing - wallet.wallet.0)
        )));
    }
    // A deposit is a transaction of the wallet; what follows, the provider can send.
    if wallet.gas_wei.0 == 0 && !context.is_gas_free().await {
        return Err(Refused(format!(
            "the wallet {} has no gas money: send some of the chain's native currency to it (on a devnet, `sublet \
             faucet`)",
            wallet.address
        )));
    }
    Ok(())
}
