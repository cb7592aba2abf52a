//! Transfers to and from other chains.

use alloy_primitives::B256;
use axum::{
    Json,
    extract::{Path, State},
};
use sublet_api::{
    bridge::{BridgeDirection, BridgeInfo, BridgeQuote, BridgeRequest, TransferInfo, TransferState},
    endpoints as api,
    types::Amount,
};
use sublet_market::{Token, relay::Direction};
use sublet_payments::bridge::{FILL_WITHIN, Plan, Wanted};
use sublet_store::{BridgeStage, BridgeTransfer, Store, StoreError};

use super::{
    error::{ApiError, Reply},
    routes::Routes,
};
use crate::state::ApiState;

const TRUST: &str = "Across's owners and oracle, and the author of this route";

pub(super) fn routes() -> Routes<ApiState> {
    Routes::new()
        .serve(api::bridge(), overview)
        .serve(api::quote_transfer(), quote)
        .serve(api::start_transfer(), start)
        .serve(api::transfer(), show)
}

/// All transfers of a store, the latest first.
pub fn transfers(store: &Store) -> Result<Vec<TransferInfo>, StoreError> {
    let mut all: Vec<_> = store.all_and_past::<BridgeTransfer>()?.iter().map(info).collect();
    all.sort_by_key(|transfer| std::cmp::Reverse(transfer.created_at));
    Ok(all)
}

pub(crate) fn info(transfer: &BridgeTransfer) -> TransferInfo {
    let order = &transfer.signed.order;
    let mut info = TransferInfo::default();
    info.id = transfer.id;
    info.direction =
        if transfer.is_deposit() { BridgeDirection::Deposit } else { BridgeDirection::Withdrawal };
    info.chain.clone_from(&transfer.chain);
    info.amount = amount(order.total());
    info.arriving = amount(order.output);
    info.state = match transfer.stage {
        BridgeStage::Signed => TransferState::Sending,
        BridgeStage::Sent => TransferState::Sent,
        BridgeStage::Arrived => TransferState::Arrived,
        BridgeStage::Expired => TransferState::Expired,
        BridgeStage::Unfilled => TransferState::Unfilled,
        BridgeStage::Refunded => TransferState::Refunded,
    };
    info.created_at = transfer.created_at;
    info.fill_deadline = order.fill_deadline.into();
    info.sent_tx = transfer.sent_tx;
    info.final_tx = transfer.final_tx;
    info.problem.clone_from(&transfer.problem);
    info
}

fn amount(coins: u128) -> Amount {
    Amount(Token::adopted().base_units(coins))
}

async fn overview(State(state): State<ApiState>) -> Reply<BridgeInfo> {
    let mut all = BridgeInfo::default();
    all.chains = state.services.bridge.chains();
    all.transfers = transfers(&state.core.store)?;
    Ok(Json(all))
}

async fn plan(state: &ApiState, request: &BridgeRequest) -> Result<Plan, ApiError> {
    let is_deposit = request.direction == BridgeDirection::Deposit;
    let wanted = Wanted {
        direction: if is_deposit { Direction::Deposit } else { Direction::Withdrawal },
        chain: &request.chain,
        amount: request.amount.0,
        fee: request.fee.map(|fee| fee.0),
    };
    Ok(Box::pin(state.services.bridge.plan(wanted)).await?)
}

async fn quote(State(state): State<ApiState>, Json(request): Json<BridgeRequest>) -> Reply<BridgeQuote> {
    let Plan { chain, order, seconds, .. } = plan(&state, &request).await?;
    let mut quote = BridgeQuote::default();
    quote.chain = chain;
    quote.arriving = amount(order.output);
    quote.fee = amount(order.input.saturating_sub(order.output));
    quote.relay_fee = amount(order.relay_fee);
    quote.seconds = seconds;
    quote.refund_after = FILL_WITHIN;
    TRUST.clone_into(&mut quote.trust);
    Ok(Json(quote))
}

async fn start(State(state): State<ApiState>, Json(request): Json<BridgeRequest>) -> Reply<TransferInfo> {
    let plan = plan(&state, &request).await?;
    Ok(Json(info(&Box::pin(state.services.bridge.start(plan)).await?)))
}

async fn show(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<TransferInfo> {
    let found = state.core.store.find::<BridgeTransfer>(id.as_slice())?;
    let none = || ApiError::not_found(format!("there is no transfer {id}: see `sublet wallet history`"));
    Ok(Json(info(&found.ok_or_else(none)?)))
}
