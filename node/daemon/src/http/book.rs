//! The book as a whole: what two nodes compare to see whether they know the same orders, and what became of them.

use axum::{Json, extract::State};
use sublet_api::types::{Amount, BookDigest, PriceInfo};
use sublet_engine::prices::Price;

use crate::state::ApiState;

pub(super) async fn digest(State(state): State<ApiState>) -> Json<BookDigest> {
    let book = state.core.market.book();
    Json(BookDigest { digest: book.digest(), offers: book.offer_count(), bids: book.bid_count() })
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
