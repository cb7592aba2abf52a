//! The steps before money moves, for the commands that rent a machine in one go: offers, price, funds.

use std::time::{Duration, Instant};

use sublet_api::{
    client::ApiClient,
    extras::FullBidCheck,
    types::{Amount, BidRequest, MoveTokens, OfferInfo, OffersWanted, Status, Wallet},
};
use sublet_identity::Reference;
use sublet_infra::BidPolicy;
use sublet_market::{
    DEFAULT_ACTIVATE_WITHIN, TradeTerms, TraitError, Traits,
    amount::{SECONDS_PER_MONTH, format_about, format_hourly, format_monthly},
    interruptible::is_interruptible,
    manifest::image_trait,
    sla::{Percent, Uptime},
};

use super::{
    dollars,
    fitting::{Estimate, Wish},
    follow::Signals,
    money::{held_voucher, note_relay_fee},
};
use crate::{
    context::Context,
    errors::{Interrupted, Refused},
    formats::is_sublet,
    output::{note, short},
};

/// Seconds that the bid stands.
const BID_LIFE: u32 = 300;
/// A node that has just started hears of the first offers within seconds.
const HEAR_OFFERS: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(200);

/// Drops the offers that a policy refuses, as far as they show it.
pub(super) fn retain_acceptable(offers: &mut Vec<OfferInfo>, policy: &BidPolicy) {
    offers.retain(|offer| !(policy.no_sublet && is_sublet(&offer.terms.traits)));
    let count = offers.len();
    offers.retain(|offer| policy.interruptible || !is_interruptible(&offer.terms.traits));
    if offers.len() < count && offers.iter().all(|offer| offer.mine || offer.terms.units == 0) {
        note("note: only interruptible machines are free now: --interruptible takes them");
    }
    if !policy.require.is_empty() {
        offers.retain(|offer| Reference::among(offer.terms.traits.iter()).next().is_some());
    }
    offers.retain(|offer| Uptime::from(offer.uptime).proves(Percent(policy.min_uptime_bps)));
}

/// What a machine costs, or why there is none. `peers` are connected.
pub(super) fn estimate(
    wish: &Wish,
    offers: &[OfferInfo],
    peers: usize,
    max_rate: Option<u64>,
) -> Result<Estimate, Refused> {
    let estimate = wish.estimate(offers, max_rate).ok_or_else(|| Refused(wish.why_none(offers, peers)))?;
    if estimate.top < estimate.cheapest {
        let later = if wish.has_unavailable_offer(offers, estimate.top) {
            ", or wait for a cheaper offer that is taken or outside its hours now"
        } else {
            ""
        };
        return Err(Refused(format!(
            "the cheapest offer that fits asks {}, you pay at most {}: raise --max-rate{later}",
            format_hourly(estimate.cheapest),
            format_hourly(estimate.top)
        )));
    }
    Ok(estimate)
}

/// The terms of a bid to any provider.
pub(super) fn terms(wish: &Wish, estimate: &Estimate) -> Result<TradeTerms, TraitError> {
    let image = image_trait(&wish.image);
    Ok(TradeTerms {
        unit: wish.unit,
        units: 1,
        traits: Traits::new(wish.traits.iter().chain([image.as_str()]))?,
        max_rate: estimate.top,
        min_bond: Some(estimate.bond),
        min_points: 0,
        duration: wish.duration,
        max_activate_within: DEFAULT_ACTIVATE_WITHIN,
        provider: None,
        valid_for: BID_LIFE,
    })
}

/// Has the node check a bid, and makes sure that what is missing can be deposited.
pub(super) async fn check(
    context: &Context,
    client: &ApiClient,
    bid: &BidRequest,
) -> anyhow::Result<FullBidCheck> {
    let check = client.check_bid(bid).await?;
    if check.missing.0 > 0 {
        can_deposit(context, &client.wallet().await?.base, check.missing.0).await?;
    }
    Ok(check)
}

/// What so many seconds cost, roughly.
pub(super) fn cost(rate: u64, seconds: u32) -> String {
    let cost = u128::from(rate) * u128::from(seconds);
    format_about(cost) + &dollars::beside(cost)
}

/// The indented lines of a quote that state the price.
pub(super) fn prices(estimate: &Estimate) -> String {
    in_tokens(estimate) + &in_dollars(estimate).unwrap_or_default() + &dollars::footnote("\n  ")
}

fn in_dollars(&Estimate { providers, cheapest, top, .. }: &Estimate) -> Option<String> {
    let prices = |rate| {
        let [hour, day, month] =
            [3_600, 86_400, SECONDS_PER_MONTH].map(|seconds| dollars::over(rate, seconds));
        Some(format!("{}/h ({}/day, {}/month)", hour?, day?, month?))
    };
    let from = if providers > 0 && top > cheapest {
        format!("{}, at most ", prices(cheapest)?)
    } else {
        String::new()
    };
    Some(format!("\n  that is {from}{}", prices(top)?))
}

fn in_tokens(estimate: &Estimate) -> String {
    let prices = |rate: u64| {
        let daily = format_about(u128::from(rate) * 86_400);
        format!("{} ({daily}/day, {})", format_hourly(rate), format_monthly(rate))
    };
    let Estimate { providers, cheapest, top, is_ceiling, .. } = *estimate;
    let up_to = if top > cheapest { format!(", at most {}", prices(top)) } else { String::new() };
    let ceiling = if is_ceiling {
        "\n  there are more expensive offers: without --max-rate, the limit is three times the median price"
    } else {
        ""
    };
    if providers == 0 {
        return format!("  no offer is free now; a machine costs at most {}", prices(top));
    }
    let fit = if providers == 1 { "provider fits" } else { "providers fit" };
    format!("  {providers} {fit}: {}{up_to}{ceiling}", prices(cheapest))
}

/// Prints the validators' deposit and the node's warnings.
pub(super) fn print_extras(FullBidCheck { extras, .. }: &FullBidCheck) {
    if extras.validators_deposit.0 > 0 {
        note(format_args!(
            "  sets up to {} aside for the validators that check its uptime; what they do not earn comes back a day after the last \
             such lease",
            format_about(extras.validators_deposit.0)
        ));
    }
    extras.warnings.iter().for_each(|warning| note(format_args!("  warning: {warning}")));
}

/// The offers in the book, those that are taken too, and how many peers are connected. Waits a moment for the first.
/// The rate for the quote's dollars is learnt here too.
pub(super) async fn heard(client: &ApiClient) -> anyhow::Result<(Vec<OfferInfo>, usize)> {
    dollars::learn(client).await;
    let deadline = Instant::now() + HEAR_OFFERS;
    let mut has_waited = false;
    loop {
        let mut offers: Vec<OfferInfo> =
            client.offers(&OffersWanted { taken: true, ..OffersWanted::default() }).await?;
        if offers.iter().any(|offer| !offer.mine) || Instant::now() > deadline {
            let status: Status = client.status().await?;
            if let Some(voucher) = held_voucher(client).await.filter(|it| !it.providers.is_empty()) {
                offers.retain(|offer| voucher.providers.contains(&offer.provider));
            }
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
pub(super) async fn deposit(client: &ApiClient, amount: Amount) -> anyhow::Result<()> {
    note(format!("depositing {}…", amount.about()));
    let mut signals = Signals::new()?;
    let body = MoveTokens { amount };
    tokio::select! {
        done = client.deposit(&body) => done.map(|sent| note_relay_fee(&sent)).map_err(Into::into),
        _ = signals.next() => Err(Interrupted(format!(
            "{} may still go into the Market, and no bid was posted: see `sublet wallet balance`", amount.about()
        ))
        .into()),
    }
}

/// Whether the wallet has so much, and what sends it.
pub(super) async fn can_deposit(context: &Context, wallet: &Wallet, missing: u128) -> Result<(), Refused> {
    if missing > wallet.wallet.0 {
        return Err(Refused(format!(
            "this needs {} in the Market; {} is free there and {} in the wallet {}: get {} more (on a devnet, `sublet \
             faucet`)",
            Amount(missing.saturating_add(wallet.free.0)).at_least(),
            wallet.free.about(),
            wallet.wallet.about(),
            short(&wallet.address),
            Amount(missing - wallet.wallet.0).at_least()
        )));
    }
    // A deposit is a transaction of the wallet or of a relayer; what follows, the provider can send.
    if wallet.gas_wei.0 == 0 && !context.is_gas_free().await {
        let client =
            context.client().map_err(|error| Refused(format!("the wallet has no gas, and {error}")))?;
        let quoted = client.relay_fee().await;
        let fee = quoted.map_err(|error| Refused(format!("{error} (on a devnet, `sublet faucet`)")))?.fee;
        if missing.saturating_add(fee.0) > wallet.wallet.0 {
            return Err(Refused(format!(
                "the wallet has no gas, and holds too little to deposit {} and pay a relayer {}: get more",
                Amount(missing).at_least(),
                fee.at_least()
            )));
        }
    }
    Ok(())
}
