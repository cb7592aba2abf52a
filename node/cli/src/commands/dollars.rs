//! Amounts in dollars beside those in tokens, where the market has a price feed.
//!
//! A command speaks of one rate, as it does of one token. It learns it once, and the texts here follow.

use parking_lot::RwLock;
use sublet_api::{client::ApiClient, pricing::PriceFeedInfo};
use sublet_market::pricing::DollarRate;

use crate::{context::optional, values::time};

static FEED: RwLock<Option<PriceFeedInfo>> = RwLock::new(None);

/// Asks the node for the rate. Without an answer, no dollars are shown.
pub(crate) async fn learn(client: &ApiClient) {
    adopt(optional(client.price_feed()).await);
}

/// Uses a rate that was read elsewhere.
pub(crate) fn adopt(feed: Option<PriceFeedInfo>) {
    *FEED.write() = feed;
}

fn feed() -> PriceFeedInfo {
    FEED.read().clone().unwrap_or_default()
}

/// The rate, if one is known.
pub(crate) fn rate() -> Option<DollarRate> {
    feed().usd_per_token
}

/// `$0.36`
pub(crate) fn of(base_units: u128) -> Option<String> {
    Some(rate()?.worth(base_units).about())
}

/// `-$0.36`
pub(crate) fn of_change(base_units: i128) -> Option<String> {
    Some(format!("{}{}", if base_units < 0 { "-" } else { "" }, of(base_units.unsigned_abs())?))
}

/// A price in base units a second, over so many seconds: `$0.18`.
pub(crate) fn over(price: u64, seconds: u128) -> Option<String> {
    of(u128::from(price).saturating_mul(seconds))
}

/// ` ($0.36)`, or nothing.
pub(crate) fn beside(base_units: u128) -> String {
    of(base_units).map(|dollars| format!(" ({dollars})")).unwrap_or_default()
}

/// States the rate, or why a market with a feed has none, after `separator`. Nothing without a feed.
pub(crate) fn footnote(separator: &str) -> String {
    let feed = feed();
    match (feed.usd_per_token.zip(feed.updated_at), feed.problem) {
        (Some((rate, at)), _) => {
            format!("{separator}dollars at {rate}, the price feed's rate of {}", time(at))
        }
        (None, Some(problem)) => format!("{separator}no dollars are shown: {problem}"),
        (None, None) => String::new(),
    }
}
