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
    interruptible::{is_interruptible, notice_of},
    manifest::image_trait,
    sla::{Percent, Uptime},
};

use super::{
    dollars,
    fitting::{Estimate, Wish},
    follow::Signals,
    market_price,
    money::{held_voucher, note_relay_fee},
};
use crate::{
    context::Context,
    errors::{Interrupted, Refused},
    formats::{choices, delivered, is_sublet, units},
    output::{note, short},
    values::describe,
};

/// Seconds that the bid stands.
const BID_LIFE: u32 = 300;
/// A node that has just started hears of the first offers within seconds.
const HEAR_OFFERS: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(200);

/// Leaves only the offers in play that a policy accepts, as far as they show it. The others get their reason in `refused`, so that
/// a refusal can name it.
pub(super) fn mark_unacceptable(offers: &mut [OfferInfo], policy: &BidPolicy) {
    for offer in offers.iter_mut().filter(|offer| offer.refused.is_none()) {
        offer.refused = why_unacceptable(offer, policy).map(str::to_owned);
    }
}

/// What follows "the offer".
fn why_unacceptable(offer: &OfferInfo, policy: &BidPolicy) -> Option<&'static str> {
    let traits = &offer.terms.traits;
    if policy.no_sublet && is_sublet(traits) {
        Some("is resold: leave out --no-sublet to take it")
    } else if !policy.require.is_empty() && Reference::among(traits.iter()).next().is_none() {
        Some("names no credential: leave out --require to take it")
    } else if !Uptime::from(offer.uptime).proves(Percent(policy.min_uptime_bps)) {
        Some("has too little attested uptime: lower --min-uptime to take it")
    } else if is_interruptible(traits) && notice_of(traits).is_none() {
        Some("is interruptible without a valid notice: ask for another machine")
    } else if is_interruptible(traits) && !policy.interruptible {
        Some("is interruptible: --interruptible takes it")
    } else {
        None
    }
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

/// The terms of a bid to any provider, in as many units as the estimate has.
pub(super) fn terms(wish: &Wish, estimate: &Estimate) -> Result<TradeTerms, TraitError> {
    let image = image_trait(&wish.image);
    let terms = TradeTerms {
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
    };
    Ok(units::split(terms, estimate.units()))
}

/// What the machine of a bid has at least, in words.
pub(super) fn size(terms: &TradeTerms) -> String {
    describe(&units::whole(terms))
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

/// The indented lines of a quote that state the price, and the machines that it buys.
pub(super) fn prices(estimate: &Estimate) -> String {
    let offered = estimate
        .machines
        .iter()
        .map(|one| (one.rate, delivered(&one.terms.unit, one.units, &one.terms.traits)));
    let machines = choices(offered, "    ").map(|machines| format!("you get {machines}"));
    let too_cheap = estimate.too_cheap.map(|rate| {
        format!(
            "an offer at {} cannot lock the bond of {}; a --max-rate near its price accepts it",
            format_hourly(rate),
            Amount(estimate.bond).about()
        )
    });
    let far = market_price::of_limit(estimate.top, estimate.usual).map(|doubt| format!("warning: {doubt}"));
    let price = in_tokens(estimate) + &in_dollars(estimate).unwrap_or_default() + &dollars::footnote("\n  ");
    [Some(price), machines, too_cheap, far].into_iter().flatten().collect::<Vec<_>>().join("\n  ")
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
/// Those that a voucher does not pay for are `refused`. The rate for the quote's dollars is learnt here too.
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
                for offer in offers.iter_mut().filter(|offer| !voucher.providers.contains(&offer.provider)) {
                    offer.refused = Some(
                        "is of a provider that the voucher does not pay: ask for another machine".into(),
                    );
                }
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

#[cfg(test)]
mod tests {
    use sublet_market::Resources;

    use super::{
        super::fitting::tests::{offer, wish},
        *,
    };

    #[test]
    fn a_quote_names_each_kind_of_machine_that_the_bid_may_get() {
        let slow = offer(1, 10, 1, &["accel=tcg", "image=debian-12", "overcommit=8"]);
        let mut large = offer(2, 20, 1, &["accel=kvm", "image=debian-12", "overcommit=1"]);
        large.terms.unit.vcpus = 16;
        let offers = [slow, large];
        let quote = |max_rate| prices(&estimate(&wish(), &offers, 1, max_rate).unwrap());
        let small =
            "1 vCPU, 512MiB, 2GiB disk; emulated, so several times slower; overcommitted up to 8 times";
        assert!(quote(Some(10)).ends_with(&format!("\n  you get {small}")), "{}", quote(Some(10)));
        let both = quote(None);
        assert!(both.contains(small) && both.ends_with(": 16 vCPU, 512MiB, 2GiB disk"), "{both}");
        assert!(!both.contains("warning") && quote(Some(600)).contains("over 10 times the usual price"));
    }

    #[test]
    fn a_bid_for_several_units_has_the_size_that_was_asked_for() {
        let wish =
            Wish { unit: Resources { vcpus: 2, memory_mib: 768, disk_gib: 1, ..wish().unit }, ..wish() };
        let estimate = estimate(&wish, &[offer(1, 10, 2, &["image=debian-12"])], 1, None).unwrap();
        let terms = terms(&wish, &estimate).unwrap();
        assert_eq!((terms.units, terms.max_rate, terms.unit.vcpus, terms.unit.memory_mib), (2, 20, 1, 384));
        assert!(prices(&estimate).ends_with("you get 2 vCPU, 1GiB, 4GiB disk in 2 units"));
    }

    #[test]
    fn interruptible_offers_are_advised_only_if_one_would_fit() {
        let refusal = |image: &str| {
            let mut offers =
                [offer(1, 10, 1, &[image, "interruptible=120s"]), offer(2, 10, 1, &["image=tiny"])];
            mark_unacceptable(&mut offers, &BidPolicy::default());
            estimate(&wish(), &offers, 1, None).unwrap_err().0
        };
        assert!(refusal("image=debian-12").contains("--interruptible takes it"));
        assert!(!refusal("image=arch").contains("interruptible"));
    }
}
