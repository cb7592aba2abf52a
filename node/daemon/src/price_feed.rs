//! The rate at which amounts are shown in dollars, and a buyer's price limits are converted. It sets no price: offers have their
//! own, stricter reading.

use alloy_primitives::Address;
use sublet_api::pricing::PriceFeedInfo;
use sublet_chain::{Chain, ChainError, FeedHistory};
use sublet_market::pricing::feed::Round;

use crate::config::PriceFeedConfig;

/// A rate is shown for at least so many seconds: the feeds of stablecoins are updated once a day.
const SHOWN_FOR: u64 = 25 * 3_600;

/// Reads the feed, if there is one. A failure is part of the answer.
pub async fn read(chain: &Chain, config: &PriceFeedConfig) -> PriceFeedInfo {
    let mut info = PriceFeedInfo::default();
    info.feed = config.address.or_else(|| chain.deployment().price_feed());
    let Some(feed) = info.feed else { return info };
    match Box::pin(newest(chain, feed, config)).await {
        Ok((round, max_age)) => {
            info.updated_at = Some(round.updated_at);
            match round.rate(chain.now(), max_age.max(SHOWN_FOR)) {
                Ok(rate) => info.usd_per_token = Some(rate),
                Err(fault) => info.problem = Some(fault.to_string()),
            }
        }
        Err(error) => info.problem = Some(format!("the price feed cannot be read ({error})")),
    }
    info
}

/// The newest round, and the age in seconds that it may have. The heartbeat is measured only where it can matter.
async fn newest(chain: &Chain, feed: Address, config: &PriceFeedConfig) -> Result<(Round, u64), ChainError> {
    let round = chain.price_feeds().price_round(feed).await?;
    if config.max_age.is_some() || chain.now().saturating_sub(round.updated_at) <= SHOWN_FOR {
        return Ok((round, config.max_age.unwrap_or_default().as_secs()));
    }
    let mut history = FeedHistory::default();
    let round = chain.price_feeds().follow_price(feed, &mut history).await?;
    Ok((round, history.max_age().as_secs()))
}

/// [`read`] for a bill, which says nothing of dollars where there is no feed.
pub async fn for_bill(chain: &Chain, config: &PriceFeedConfig) -> Option<PriceFeedInfo> {
    Some(read(chain, config).await).filter(|info| info.feed.is_some())
}
