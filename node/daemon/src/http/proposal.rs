//! `/v1/provider/proposal`: the offer with which a host starts selling.

mod prices;

use axum::{
    Json,
    extract::{Query, State},
};
use sublet_api::{
    endpoints as api,
    proposal::{MarketRates, OwnCard, Proposal, ProposalWanted},
    types::Amount,
};
use sublet_market::{
    DEFAULT_BOND_SECONDS, OfferTerms, Resources, Traits,
    amount::SECONDS_PER_MONTH,
    limits::MAX_RAISED_BOND_SECONDS,
    rate_card::{MAX_RATE, Rates},
};
use sublet_store::{OfferTemplate, is_sublet};

use super::{
    error::{ApiError, Reply},
    routes::Routes,
};
use crate::state::ApiState;

/// The smallest machine that is proposed. Every stock image boots in it, and so does a virtual machine of Incus.
const UNIT: Resources =
    Resources { vcpus: 1, memory_mib: 512, disk_gib: 4, gpus: 0, disk_iops: 0, net_mbps: 0 };
/// Seconds, as `sublet offer post` has them by default.
const MIN_DURATION: u32 = 300;
const MAX_DURATION: u32 = 30 * 86_400;
const ACTIVATE_WITHIN: u32 = 300;

pub(super) fn routes() -> Routes<ApiState> {
    Routes::new().serve(api::proposal(), propose)
}

async fn propose(State(state): State<ApiState>, Query(wanted): Query<ProposalWanted>) -> Reply<Proposal> {
    let (capacity, held) = capacity(&state, &wanted).await?;
    let is_card = |one: &OfferTemplate| {
        !one.cancelled && !is_sublet(&one.terms.traits) && Rates::of(&one.terms.traits).is_some()
    };
    let cards = state.core.store.all_where(is_card)?;
    let current = cards.first().filter(|_| cards.len() == 1).map(|only| &only.terms);
    let market = market(&state).await;
    let kept = current.filter(|_| !wanted.reprice).and_then(OfferTerms::rates);
    let rates = rates(&wanted, kept.unwrap_or_else(|| market.rates.into()))?;
    let mut proposal = Proposal::new(capacity, offer(&capacity, rates, current)?, market);
    let has_bonds = state.config.market.bonds;
    if !has_bonds && current.is_none() {
        proposal.offer.bond_seconds = 0;
    }

    let too_high = || ApiError::invalid("the capacity costs more than a lease can: lower the prices");
    let full = rates.price_of(&capacity).ok_or_else(too_high)?;
    let unsold = full.saturating_sub(rates.price_of(&held).unwrap_or(full));
    let floor = state.buyer.candidates.floor();
    let with_bond =
        |price: u64, seconds: u32| Amount(floor.saturating_add(u128::from(price) * u128::from(seconds)));
    let OfferTerms { price_per_second, bond_seconds, .. } = proposal.offer;
    proposal.min_deposit = with_bond(price_per_second, bond_seconds);
    // A bid's bond follows its price limit, so the cheaper a host is, the more seconds of its own rate it locks.
    let longest = if has_bonds { bond_seconds.max(MAX_RAISED_BOND_SECONDS) } else { bond_seconds };
    proposal.deposit = with_bond(unsold.max(price_per_second), longest);
    proposal.held = held;
    let net = full.saturating_sub(state.core.chain.params().fee_per_second(full));
    proposal.monthly_earnings = Amount(SECONDS_PER_MONTH.saturating_mul(net.into()));
    proposal.cards = cards.into_iter().map(|one| OwnCard::new(one.series, one.terms, &one.stated)).collect();
    Ok(Json(proposal))
}

/// What is to be sold, and what leases hold of it.
async fn capacity(state: &ApiState, wanted: &ProposalWanted) -> Result<(Resources, Resources), ApiError> {
    if state.config.provider.as_ref().is_some_and(|provider| provider.aws.is_some()) {
        return Err(ApiError::invalid(
            "instances of AWS have fixed sizes, and are priced by a rule: see `sublet provider aws plan`",
        ));
    }
    let (total, held) = match &state.provider {
        Some(provider) => provider.capacity.total_and_held().await?,
        None => Default::default(),
    };
    let is_given = wanted.vcpus.and(wanted.memory_mib).and(wanted.disk_gib).is_some();
    let own = if total.is_empty() && !is_given { spare(state)? } else { total };
    let capacity = Resources {
        vcpus: wanted.vcpus.unwrap_or(own.vcpus),
        memory_mib: wanted.memory_mib.unwrap_or(own.memory_mib),
        disk_gib: wanted.disk_gib.unwrap_or(own.disk_gib),
        ..Resources::default()
    };
    Ok((capacity, held))
}

#[cfg(target_os = "linux")]
fn spare(state: &ApiState) -> Result<Resources, ApiError> {
    sublet_adapter_hypervisor::spare_capacity(state.home.path()).map_err(ApiError::internal)
}

#[cfg(not(target_os = "linux"))]
fn spare(_: &ApiState) -> Result<Resources, ApiError> {
    Err(ApiError::invalid(sublet_adapter_hypervisor::needs_linux()))
}

async fn market(state: &ApiState) -> MarketRates {
    let core = &state.core;
    let own = core.account.maker();
    let offers: Vec<_> = {
        let book = core.book.lock();
        let others = book.offers().map(|(_, signed)| signed.order).filter(|offer| offer.provider != own);
        others.filter(|offer| offer.units > 0).map(|offer| (offer.provider, offer.terms())).collect()
    };
    let mut trades = core.prices.trades();
    trades.retain(|trade| trade.provider != own);
    match prices::of_market(&offers, &trades, core.now()) {
        Some(found) => found,
        None => {
            let feed = crate::price_feed::read(&core.chain, &state.config.price_feed).await;
            prices::of_empty_market(feed.usd_per_token)
        }
    }
}

/// The prices of the query, and those of `others` where it has none.
fn rates(wanted: &ProposalWanted, others: Rates) -> Result<Rates, ApiError> {
    let rate = |given: Option<Amount>, other: u64| {
        let rate = given.map_or(Some(other), |given| u64::try_from(given.0).ok());
        rate.filter(|rate| *rate <= MAX_RATE).ok_or_else(|| {
            ApiError::invalid(format!("a price is above {MAX_RATE} base units a second: lower it"))
        })
    };
    Ok(Rates::new(
        rate(wanted.vcpu_price, others.vcpu)?,
        rate(wanted.memory_price, others.memory_gib)?,
        rate(wanted.disk_price, others.disk_gib)?,
    ))
}

/// The offer of a whole capacity. It keeps the terms of the `current` one, and its unit while that fits.
fn offer(capacity: &Resources, rates: Rates, current: Option<&OfferTerms>) -> Result<OfferTerms, ApiError> {
    let smallest = Resources {
        memory_mib: UNIT.memory_mib.min(capacity.memory_mib),
        disk_gib: UNIT.disk_gib.min(capacity.disk_gib),
        ..UNIT
    };
    let sized = |unit: Resources| Resources { disk_iops: 0, net_mbps: 0, ..unit };
    let unit =
        current.map(|terms| terms.unit).filter(|unit| capacity.covers(&sized(*unit))).unwrap_or(smallest);
    if capacity.vcpus == 0 || unit.disk_gib == 0 || unit.check_unit().is_err() {
        let Resources { vcpus, memory_mib, disk_gib, .. } = capacity;
        return Err(ApiError::invalid(format!(
            "{vcpus} vCPUs, {memory_mib} MiB of memory and {disk_gib} GiB of disk make no machine: free some, or name a \
             larger capacity"
        )));
    }
    let terms = OfferTerms {
        unit,
        units: capacity.units_of(&sized(unit)),
        price_per_second: rates.price_of(&unit).unwrap_or(u64::MAX),
        bond_seconds: current.map_or(DEFAULT_BOND_SECONDS, |terms| terms.bond_seconds),
        min_duration: current.map_or(MIN_DURATION, |terms| terms.min_duration),
        max_duration: current.map_or(MAX_DURATION, |terms| terms.max_duration),
        activate_within: current.map_or(ACTIVATE_WITHIN, |terms| terms.activate_within),
        burn: current.is_some_and(|terms| terms.burn),
        traits: Traits::new([rates.to_trait()]).map_err(ApiError::invalid)?,
    };
    terms.check().map_err(ApiError::invalid)?;
    Ok(terms)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(vcpus: u32, memory_mib: u32, disk_gib: u32) -> Resources {
        Resources { vcpus, memory_mib, disk_gib, ..Resources::default() }
    }

    #[test]
    fn the_offer_has_as_many_of_the_smallest_machine_as_fit() {
        let rates = Rates::new(100, 20, 1);
        let offered = |capacity, current| offer(&capacity, rates, current).ok();
        let large = offered(size(7, 16_384, 200), None).unwrap();
        assert_eq!((large.unit, large.units, large.price_per_second), (UNIT, 7, 114));
        assert_eq!(Rates::of(&large.traits), Some(rates));
        let small = offered(size(2, 256, 2), None).unwrap();
        assert_eq!((small.unit, small.units), (size(1, 256, 2), 1));
        assert!(offered(size(2, 0, 9), None).is_none() && offered(size(2, 512, 0), None).is_none());

        let own = OfferTerms { unit: size(2, 1_024, 10), bond_seconds: 60, ..large };
        let kept = offered(size(7, 16_384, 200), Some(&own)).unwrap();
        assert_eq!((kept.unit, kept.units, kept.bond_seconds), (own.unit, 3, 60));
        assert_eq!(offered(size(1, 16_384, 200), Some(&own)).unwrap().unit, UNIT);
    }
}
