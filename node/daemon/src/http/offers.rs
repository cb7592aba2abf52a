//! Offers: the whole book's, and our own templates.

use std::collections::HashMap;

use alloy_primitives::B256;
use axum::{
    Json,
    extract::{Path, Query, State},
    http::Uri,
    response::{IntoResponse as _, Response},
};
use sublet_api::{
    pricing::{FullOffer, OfferChange, OfferRequest},
    speed::OfferSpeed,
    types::{AttestedUptime, CancelledOffer, OfferInfo, OffersWanted, Selling, TrialInfo},
};
use sublet_market::{
    Offer, OfferTerms, Resources, offer_policy::OfferPolicy, sla::Uptime, speed::Speed, storage,
};
use sublet_store::OfferTemplate;

use super::{
    error::{ApiError, Reply},
    parts::part,
};
use crate::state::ApiState;

pub(super) async fn list(
    State(state): State<ApiState>,
    uri: Uri,
    Query(wanted): Query<OffersWanted>,
) -> Result<Response, ApiError> {
    let mut offers = all(&state, wanted.taken)?;
    // Released programs take every other node's offer here for one of machines.
    offers.retain(|offer| {
        is_wanted(&offer.terms, &wanted) && (offer.mine || offer.terms.unit != storage::UNIT)
    });
    let offers = with_policies(&state, offers)?;
    Ok(part(&uri, wanted.limit, wanted.after.as_deref(), offers, |offer| place(offer)))
}

pub(super) async fn list_storage(State(state): State<ApiState>) -> Result<Response, ApiError> {
    let mut offers = all(&state, false)?;
    offers.retain(|offer| storage::is_storage(&offer.terms.unit, &offer.terms.traits));
    Ok(Json(with_policies(&state, offers)?).into_response())
}

/// Adds to all offers their speed, and to this node's own their policies and why those hold them back.
fn with_policies(state: &ApiState, offers: Vec<OfferInfo>) -> Result<Vec<FullOffer>, ApiError> {
    let pauses = state.provider.as_ref().map(|provider| provider.pauses()).transpose()?.unwrap_or_default();
    let templates = state.core.store.all_where(|template: &OfferTemplate| !template.policy.is_empty())?;
    let mut offers: Vec<FullOffer> = offers.into_iter().map(FullOffer::from).collect();
    let shortfalls = state.buyer.speeds.shortfalls();
    for offer in &mut offers {
        let terms = &offer.base.terms;
        let speeds = Speed::of(&terms.traits).zip(shortfalls.expected(offer.base.provider, &terms.traits));
        offer.extras.speed = speeds.map(|(claimed, expected)| OfferSpeed::new(claimed, expected, terms));
    }
    for offer in offers.iter_mut().filter(|offer| offer.mine) {
        let Some(template) = templates.iter().find(|it| series_name(it.series) == offer.series) else {
            continue;
        };
        offer.extras.policy = Some(template.policy.clone());
        if let Some(pause) = pauses.get(&template.series) {
            offer.base.refused.get_or_insert_with(|| pause.code().to_owned());
            offer.extras.paused = Some(pause.to_string());
        }
    }
    Ok(offers)
}

/// The answer to a request that has posted or changed a template.
fn answer(state: &ApiState, template: &OfferTemplate) -> Result<Response, ApiError> {
    let offer = with_policies(state, vec![unannounced(state, template, &HashMap::new())])?.pop();
    Ok(Json(offer).into_response())
}

/// Refuses an ambiguous timetable, and a price in tokens beside a rule, which would be ignored.
fn check_policy(has_price: bool, policy: Option<&OfferPolicy>) -> Result<(), ApiError> {
    if let Some(timetable) = policy.and_then(|policy| policy.timetable.as_ref()) {
        timetable.check().map_err(ApiError::invalid)?;
    }
    if has_price && policy.is_some_and(|policy| policy.price.is_some()) {
        return Err(ApiError::invalid(
            "policy.price replaces price_per_second: set that to \"0\" in a new offer, and leave it out of a change",
        ));
    }
    Ok(())
}

/// The cheapest first.
fn all(state: &ApiState, with_taken: bool) -> Result<Vec<OfferInfo>, ApiError> {
    let core = &state.core;
    let mine = core.account.maker();
    let uptimes = state.services.uptime.uptimes()?;
    let refusals = state.provider.as_ref().map(|provider| provider.offers.refusals()).unwrap_or_default();
    let mut offers: Vec<OfferInfo> = {
        let book = core.book.lock();
        let taken = book.taken().filter(|(_, signed)| with_taken && signed.order.provider != mine);
        book.offers()
            .filter(|(_, signed)| signed.order.units > 0)
            .chain(taken)
            .map(|(digest, signed)| {
                let points = book.maker(&signed.order.provider).map_or(0, |maker| maker.points);
                let uptime = uptimes.get(&signed.order.provider).copied().unwrap_or_default();
                info(&signed.order, Some(digest), signed.order.provider == mine, (points, uptime))
            })
            .collect()
    };
    // Templates of ours that have no live offer: all units leased, or not counted by our own book.
    let shown: Vec<String> = offers.iter().filter(|o| o.mine).map(|o| o.series.clone()).collect();
    for template in core.store.all::<OfferTemplate>()?.iter().filter(|t| !t.cancelled) {
        if !shown.contains(&series_name(template.series)) {
            offers.push(unannounced(state, template, &refusals));
        }
    }
    let order = |offer: &OfferInfo| (offer.terms.price_per_second, offer.digest);
    offers.sort_by(|a, b| order(a).cmp(&order(b)).then_with(|| a.series.cmp(&b.series)));
    Ok(offers)
}

/// Where an offer stands in the list: by price, and by digest among equals.
fn place(offer: &OfferInfo) -> String {
    let digest = offer.digest.map_or_else(String::new, |digest| digest.to_string());
    format!("{:016x}{digest}-{}", offer.terms.price_per_second, offer.series)
}

fn is_wanted(terms: &OfferTerms, wanted: &OffersWanted) -> bool {
    let has = |key: &str, value: &Option<String>| {
        value.as_ref().is_none_or(|value| terms.traits.contains(&format!("{key}={value}")))
    };
    let OffersWanted { vcpus, memory_mib, disk_gib, .. } = *wanted;
    let size = Resources { vcpus, memory_mib, disk_gib, ..Resources::default() };
    let terms = terms.sized(&size);
    terms.unit.covers(&size)
        && wanted.max_price.is_none_or(|most| u128::from(terms.price_per_second) <= most.0)
        && has("region", &wanted.region)
        && has("image", &wanted.image)
}

pub(super) async fn create(
    State(state): State<ApiState>,
    Json(body): Json<OfferRequest>,
) -> Result<Response, ApiError> {
    let provider = state.require_provider()?;
    check_policy(body.terms.price_per_second != 0, body.policy.as_ref())?;
    answer(&state, &provider.offers.post(body.terms, body.policy.unwrap_or_default()).await?)
}

pub(super) async fn change(
    State(state): State<ApiState>,
    Path(series): Path<String>,
    Json(body): Json<OfferChange>,
) -> Result<Response, ApiError> {
    let provider = state.require_provider()?;
    check_policy(body.price_per_second.is_some(), body.policy.as_ref())?;
    let changed =
        provider.offers.change(number(&series)?, body.price_per_second, body.rates, body.units, body.policy);
    answer(&state, &changed.await?)
}

/// Has a provider boot a unit of an offer, which proves what it has.
pub(super) async fn try_one(State(state): State<ApiState>, Path(series): Path<String>) -> Reply<TrialInfo> {
    let series = number(&series)?;
    let digest = {
        let book = state.core.book.lock();
        book.offers().find(|(_, signed)| signed.order.series == series).map(|(digest, _)| digest)
    };
    let no_such = || ApiError::not_found("there is no such offer in the book: see `sublet offer list`");
    let tried = state.buyer.connections.try_offer(digest.ok_or_else(no_such)?).await?;
    Ok(Json(TrialInfo {
        proven: tried.missing.is_none(),
        missing: tried.missing,
        vcpus: tried.vcpus,
        memory_mib: tried.memory_mib,
        disk_gib: tried.disk_gib,
        speed: tried.speed,
        speed_here: tried.here,
    }))
}

/// What this node lets, and how buyers were answered.
pub(super) async fn selling(State(state): State<ApiState>) -> Reply<Selling> {
    let (capacity, held) = state.require_provider()?.capacity.total_and_held().await?;
    Ok(Json(Selling { capacity, held, asks: state.core.counters.asks() }))
}

pub(super) async fn cancel(
    State(state): State<ApiState>,
    Path(series): Path<String>,
) -> Reply<CancelledOffer> {
    let number = number(&series)?;
    state.require_provider()?.offers.cancel(number)?;
    Ok(Json(CancelledOffer { series: series_name(number), cancelled: true }))
}

fn info(offer: &Offer, digest: Option<B256>, mine: bool, (points, uptime): (u64, Uptime)) -> OfferInfo {
    OfferInfo {
        digest,
        mine,
        provider: offer.provider,
        node: offer.node,
        terms: offer.terms(),
        series: series_name(offer.series),
        points,
        uptime: uptime.into(),
        valid_until: offer.valid_until,
        refused: None,
    }
}

fn unannounced(
    state: &ApiState,
    template: &OfferTemplate,
    refusals: &HashMap<u64, &'static str>,
) -> OfferInfo {
    OfferInfo {
        digest: None,
        mine: true,
        provider: state.core.account.maker(),
        node: state.core.node,
        terms: template.terms.clone(),
        series: series_name(template.series),
        points: 0,
        uptime: AttestedUptime::default(),
        valid_until: 0,
        refused: refusals.get(&template.series).map(|&reason| reason.to_owned()),
    }
}

fn number(series: &str) -> Result<u64, ApiError> {
    u64::from_str_radix(series.trim_start_matches("0x"), 16).map_err(|_| {
        ApiError::invalid("a series is up to 16 hexadecimal digits, as `sublet offer list` shows it")
    })
}

fn series_name(series: u64) -> String {
    format!("{series:016x}")
}
