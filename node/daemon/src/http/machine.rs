//! What a buyer does with the machine of its lease: power, snapshots, another place.

use alloy_primitives::B256;
use axum::{
    Json,
    extract::{Path, Query, State},
};
use sublet_api::{
    extras::{FullBidCheck, MigrateOptions},
    types::{BidInfo, LeaseInfo, Migrate, NewSnapshot, PowerOrder},
};
use sublet_market::{Snapshot, SnapshotAction};
use sublet_mobility::migration::MigrationTerms;

use super::{bids, error::Reply, leases};
use crate::state::ApiState;

/// Answers when the machine is as it is wanted.
pub(super) async fn power(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Json(body): Json<PowerOrder>,
) -> Reply<LeaseInfo> {
    if state.is_anothers(id)? {
        state.services.grants.set_power_of_another(id, body.power).await?;
    } else {
        state.buyer.set_power(id, body.power).await?;
    }
    Ok(Json(leases::current(&state, id).await?))
}

/// Answers when the bid for the machine's new place is out.
pub(super) async fn migrate(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Query(options): Query<MigrateOptions>,
    Json(body): Json<Migrate>,
) -> Reply<BidInfo> {
    let (purchase, explanation) = state.services.migrations.migrate(id, terms(&options, body)).await?;
    Ok(Json(bids::info(purchase, Some(&explanation))))
}

pub(super) async fn check_migration(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Query(options): Query<MigrateOptions>,
    Json(body): Json<Migrate>,
) -> Reply<FullBidCheck> {
    Ok(Json(bids::checked(state.services.migrations.check(id, terms(&options, body)).await?)))
}

fn terms(options: &MigrateOptions, Migrate { provider, traits, max_rate, live }: Migrate) -> MigrationTerms {
    let keeps_ports = !options.without_ports;
    MigrationTerms { provider, traits, min_speed: options.min_speed, max_rate, live, now: true, keeps_ports }
}

pub(super) async fn snapshots(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<Vec<Snapshot>> {
    Ok(Json(state.buyer.snapshots(id, SnapshotAction::List).await?))
}

pub(super) async fn take_snapshot(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Json(body): Json<NewSnapshot>,
) -> Reply<Vec<Snapshot>> {
    Ok(Json(state.buyer.snapshots(id, SnapshotAction::Take(body.name)).await?))
}

pub(super) async fn restore_snapshot(
    State(state): State<ApiState>,
    Path((id, name)): Path<(B256, String)>,
) -> Reply<Vec<Snapshot>> {
    Ok(Json(state.buyer.snapshots(id, SnapshotAction::Restore(name)).await?))
}

pub(super) async fn delete_snapshot(
    State(state): State<ApiState>,
    Path((id, name)): Path<(B256, String)>,
) -> Reply<Vec<Snapshot>> {
    Ok(Json(state.buyer.snapshots(id, SnapshotAction::Delete(name)).await?))
}
