//! Relayers' fees, vouchers and interruptible leases.

use alloy_primitives::Address;
use axum::{
    Json,
    extract::{Path, State},
};
use sublet_api::{
    endpoints as api,
    payments::{HeldVoucher, InterruptibleInfo, NewVoucher, Reclaim, RelayFee, VoucherInfo},
    types::Amount,
};
use sublet_market::{relay::Direction, sponsor::VoucherTerms};

use super::{
    error::{ApiError, Reply},
    routes::Routes,
};
use crate::state::ApiState;

pub(super) fn routes() -> Routes<ApiState> {
    Routes::new()
        .serve(api::relay_fee(), relay_fee)
        .serve(api::held_voucher(), held)
        .serve(api::vouchers(), list)
        .serve(api::create_voucher(), create)
        .serve(api::revoke_voucher(), revoke)
        .serve(api::interruptible_leases(), interruptible)
        .serve(api::reclaim(), reclaim)
}

async fn relay_fee(State(state): State<ApiState>) -> Reply<RelayFee> {
    let (relayer, fee) = state.services.gasless.lowest_fee(Direction::Deposit).await?;
    Ok(Json(RelayFee { relayer, fee: Amount(fee) }))
}

async fn held(State(state): State<ApiState>) -> Reply<HeldVoucher> {
    let voucher = match state.core.account.held_voucher().await? {
        Some(voucher) => Some(VoucherInfo::new(voucher, time_after_reading(&state).await?)),
        None => None,
    };
    Ok(Json(HeldVoucher { voucher }))
}

async fn list(State(state): State<ApiState>) -> Reply<Vec<VoucherInfo>> {
    let all = state.services.sponsors.all().await?;
    let now = time_after_reading(&state).await?;
    Ok(Json(all.into_iter().map(|voucher| VoucherInfo::new(voucher, now)).collect()))
}

/// A revoked voucher ends at the time of its block, which the node's clock may not have reached yet.
async fn time_after_reading(state: &ApiState) -> Result<u64, ApiError> {
    Ok(state.core.chain.head().await?.timestamp.max(state.core.now()))
}

async fn create(State(state): State<ApiState>, Json(new): Json<NewVoucher>) -> Reply<VoucherInfo> {
    if new.holder.is_zero() || new.daily_limit == Some(Amount(0)) {
        return Err(ApiError::invalid(
            "a voucher needs a holder, and its daily limit must be null or above zero",
        ));
    }
    let terms = VoucherTerms {
        holder: new.holder,
        end: state.core.now().saturating_add(new.valid_for.into()),
        daily_limit: new.daily_limit.map_or(0, |limit| limit.0),
        providers: new.providers,
    };
    let made = state.services.sponsors.create(terms, new.amount.0).await?;
    Ok(Json(VoucherInfo::new(made, state.core.now())))
}

async fn revoke(State(state): State<ApiState>, Path(account): Path<Address>) -> Reply<VoucherInfo> {
    let ended = state.services.sponsors.revoke(account).await?;
    Ok(Json(VoucherInfo::new(ended, time_after_reading(&state).await?)))
}

async fn interruptible(State(state): State<ApiState>) -> Reply<Vec<InterruptibleInfo>> {
    let all = state.require_provider()?.interruptible().await?.into_iter().map(|one| InterruptibleInfo {
        lease: one.lease,
        notice: one.notice,
        reclaiming: one.is_wanted,
        ends_at: one.ends_at,
    });
    Ok(Json(all.collect()))
}

async fn reclaim(State(state): State<ApiState>, Json(body): Json<Reclaim>) -> Reply<Vec<InterruptibleInfo>> {
    let provider = state.require_provider()?;
    body.lease.map_or_else(|| provider.reclaim_all(), |id| provider.reclaim(id))?;
    interruptible(State(state)).await
}
