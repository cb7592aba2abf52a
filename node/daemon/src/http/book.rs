//! The book as a whole: its digest, the prices of past leases, and quotes.

use axum::{Json, extract::State};
use sublet_api::types::{Amount, BookDigest, PriceInfo};
use sublet_buyer::quoter::Quoter;
use sublet_core::prices::Price;
use sublet_infra::quote::{QuoteInfo, QuoteRequest};
use sublet_market::Book;

use super::error::{ApiError, Reply};
use crate::state::ApiState;

pub(super) async fn digest(State(state): State<ApiState>) -> Json<BookDigest> {
    Json(digest_of(&state.core.book.lock()))
}

pub(super) fn digest_of(book: &Book) -> BookDigest {
    BookDigest { digest: book.digest(), offers: book.offer_count(), bids: book.bid_count() }
}

pub(super) async fn prices(State(state): State<ApiState>) -> Json<Vec<PriceInfo>> {
    let prices = state.core.prices.all().into_iter();
    let info = |price: Price| PriceInfo {
        at: price.at,
        unit: price.unit,
        price_per_second: Amount(price.price_per_second.into()),
    };
    Json(prices.map(info).collect())
}

pub(super) async fn quote(
    State(state): State<ApiState>,
    Json(request): Json<QuoteRequest>,
) -> Reply<QuoteInfo> {
    let peers = state.core.p2p.status().await.map_err(ApiError::internal)?.peers.len();
    Ok(Json(Quoter::new(&state.core, &state.buyer).quote(request, peers)?))
}
