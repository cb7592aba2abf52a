//! Providers' records: paid time, attested uptime and failures.

use std::{collections::BTreeMap, sync::Arc};

use alloy_primitives::Address;
use axum::{
    Json,
    extract::{Path, State},
    http::StatusCode,
};
use sublet_api::providers::{ProviderProfile, short_name};
use sublet_chain::TrackRecords;
use sublet_market::sla::Uptime;

use super::error::{ApiError, Reply, to_its_end};
use crate::state::ApiState;

pub(super) async fn list(State(state): State<ApiState>) -> Reply<Vec<ProviderProfile>> {
    // A client that does not wait finds the records in the cache next time.
    let (cache, chain) = (Arc::clone(&state.market_records), state.core.chain.clone());
    let records = to_its_end(Box::pin(async move { Ok(cache.get(&chain).await) })).await?;
    let records = records.map_err(|why| ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "chain", why))?;
    let uptimes = state.services.uptime.uptimes()?;
    let sellers: BTreeMap<Address, u64> = {
        let book = state.core.book.lock();
        let providers = book.offers().chain(book.taken()).map(|(_, signed)| signed.order.provider);
        providers.map(|address| (address, book.maker(&address).map_or(0, |maker| maker.points))).collect()
    };
    let each = sellers
        .into_iter()
        .map(|(address, points)| profile(address, points, uptimes.get(&address), &records));
    Ok(Json(each.collect()))
}

pub(super) async fn show(
    State(state): State<ApiState>,
    Path(address): Path<Address>,
) -> Reply<ProviderProfile> {
    let chain = &state.core.chain;
    let (points, records) =
        (chain.maker(address).await?.points, chain.history().track_records(Some(address)).await?);
    Ok(Json(profile(address, points, state.services.uptime.uptimes()?.get(&address), &records)))
}

fn profile(
    address: Address,
    points: u64,
    uptime: Option<&Uptime>,
    records: &TrackRecords,
) -> ProviderProfile {
    let mut profile = ProviderProfile::default();
    (profile.address, profile.name, profile.points) = (address, short_name(address), points);
    (profile.uptime, profile.counted_since) = (uptime.copied().unwrap_or_default().into(), records.since);
    if let Some(record) = records.by_provider.get(&address) {
        (profile.leases, profile.running, profile.paid_seconds) =
            (record.leases, record.running, record.paid_seconds);
        profile.buyers = u32::try_from(record.buyers.len()).unwrap_or(u32::MAX);
        (profile.never_started, profile.rejected, profile.given_up) =
            (record.never_started, record.rejected, record.given_up);
    }
    profile
}
