//! Bills, earnings, the budget, and the rate at which they are shown in dollars.

use axum::{
    Json,
    extract::{Path, Query, State},
    http::header,
    response::{IntoResponse as _, Response},
};
use sublet_api::{
    earnings::{Earnings, EarningsWanted},
    extras::{FocusOptions, FullBill},
    pricing::PriceFeedInfo,
    types::{Amount, BudgetInfo, SetBudget},
};
use sublet_core::follower::applied_block;
use sublet_market::budget::Budget;

use super::error::{ApiError, Reply};
use crate::{
    bill::{self, Currency, Month},
    state::ApiState,
};

pub(super) async fn show(State(state): State<ApiState>, Path(month): Path<String>) -> Reply<FullBill> {
    let mut bill = make(&state, &month).await?;
    bill.extras.price_feed = crate::price_feed::for_bill(&state.core.chain, &state.config.price_feed).await;
    Ok(Json(bill))
}

pub(super) async fn earnings(
    State(state): State<ApiState>,
    Query(wanted): Query<EarningsWanted>,
) -> Reply<Earnings> {
    let core = &state.core;
    let (from, until) = match (wanted.month, wanted.from, wanted.until) {
        (None, None, None) => Month::of(core.now()).bounds(),
        (Some(month), None, None) => month.parse::<Month>().map_err(ApiError::invalid)?.bounds(),
        (None, from, until) => (from.unwrap_or(0), until.unwrap_or(u64::MAX)),
        (Some(_), ..) => return Err(ApiError::invalid("give either a month, or from and until")),
    };
    if from >= until {
        return Err(ApiError::invalid("the period is empty: its end must be later than its start"));
    }
    // The block first: the leases then have all of its events.
    let confirmed = applied_block(core)?;
    let leases = state.records().all_detailed()?;
    let period = core.chain.history().period(from, until, confirmed).await?;
    let account = core.account.maker();
    let statement = bill::earnings::statement(&leases, &period, &core.chain, account, &state.config);
    Ok(Json(Box::pin(statement).await?))
}

pub(super) async fn price_feed(State(state): State<ApiState>) -> Json<PriceFeedInfo> {
    Json(crate::price_feed::read(&state.core.chain, &state.config.price_feed).await)
}

/// For spreadsheets.
pub(super) async fn csv(
    State(state): State<ApiState>,
    Path(month): Path<String>,
) -> Result<Response, ApiError> {
    Ok(table(&bill::rows(&make(&state, &month).await?)))
}

/// As FOCUS 1.2.
pub(super) async fn focus(
    State(state): State<ApiState>,
    Path(month): Path<String>,
    Query(options): Query<FocusOptions>,
) -> Result<Response, ApiError> {
    let currency =
        Currency::read(options.currency.as_deref(), options.rate.as_deref(), options.gas_rate.as_deref());
    let currency = currency.map_err(ApiError::invalid)?;
    let (bill, leases) = (make(&state, &month).await?, state.records().all()?);
    Ok(table(&bill::focus(&bill, &leases, state.core.account.maker(), currency.as_ref())))
}

async fn make(state: &ApiState, month: &str) -> Result<FullBill, ApiError> {
    let month: Month = month.parse().map_err(ApiError::invalid)?;
    let leases = state.records().all()?;
    let account = &state.core.account;
    Ok(bill::make(&leases, month, &state.core.chain, &[account.maker(), account.key()]).await?)
}

fn table(rows: &[Vec<String>]) -> Response {
    ([(header::CONTENT_TYPE, "text/csv; charset=utf-8")], bill::separated(rows)).into_response()
}

pub(super) async fn budget(State(state): State<ApiState>) -> Reply<BudgetInfo> {
    let (budget, today) = state.core.ledger.budget()?;
    Ok(Json(BudgetInfo { per_day: budget.map(|budget| Amount(budget.per_day)), today: Amount(today) }))
}

pub(super) async fn set_budget(
    State(state): State<ApiState>,
    Json(body): Json<SetBudget>,
) -> Reply<BudgetInfo> {
    state.core.ledger.set_budget(body.per_day.map(|amount| Budget { per_day: amount.0 }))?;
    budget(State(state)).await
}
