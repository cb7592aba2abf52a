//! Reads the price of the market's token in dollars from a contract with Chainlink's `AggregatorV3Interface`.

mod history;

use std::time::Duration;

use alloy::{
    eips::BlockId, network::TransactionBuilder as _, providers::Provider as _,
    rpc::types::TransactionRequest, sol, sol_types::SolCall as _,
};
use alloy_primitives::{Address, aliases::U80};
use sublet_market::pricing::feed::Round;

pub use self::history::FeedHistory;
use crate::{error::ChainError, rpc::Rpc};

/// Earlier rounds that are read at most, by one request each.
const ROUNDS_READ: usize = 32;

sol! {
    function decimals() external view returns (uint8);
    function latestRoundData()
        external
        view
        returns (uint80 roundId, int256 answer, uint256 startedAt, uint256 updatedAt, uint80 answeredInRound);
    function getRoundData(uint80 id)
        external
        view
        returns (uint80 roundId, int256 answer, uint256 startedAt, uint256 updatedAt, uint80 answeredInRound);
}

/// Reads price feeds.
#[derive(Debug, Clone, Copy)]
pub struct PriceFeedClient<'a>(pub(crate) &'a Rpc);

impl PriceFeedClient<'_> {
    /// The newest answer of a feed, unjudged.
    ///
    /// # Errors
    /// The endpoint does not answer, or there is no feed at this address.
    pub async fn price_round(self, feed: Address) -> Result<Round, ChainError> {
        Ok(round(self.0, feed).await?.1)
    }

    /// The same, and adds to `history` the recent rounds that it lacks. That takes requests only at first and after a pause.
    ///
    /// # Errors
    /// The same. A feed that does not tell its earlier rounds is no error.
    pub async fn follow_price(self, feed: Address, history: &mut FeedHistory) -> Result<Round, ChainError> {
        let (newest, latest) = round(self.0, feed).await?;
        // An endpoint's error may have cut the last reading short.
        if [newest, newest.saturating_sub(1)].into_iter().any(|id| history.updated_at(id).is_none()) {
            let mut later = latest.updated_at;
            for id in (1..newest).rev().take(ROUNDS_READ) {
                let updated_at = match history.updated_at(id) {
                    Some(known) => known,
                    None => Box::pin(time_of_round(self.0, feed, id)).await?,
                };
                if !(1..=later).contains(&updated_at) {
                    break;
                }
                history.note(id, updated_at);
                later = updated_at;
            }
        }
        if latest.updated_at > 0 {
            history.note(newest, latest.updated_at);
        }
        Ok(latest)
    }
}

/// [`PriceFeedClient::price_round`] where there is no market yet.
///
/// # Errors
/// The same.
pub async fn read_price_feed(rpc_url: &str, feed: Address, timeout: Duration) -> Result<Round, ChainError> {
    Ok(round(&Rpc::several(&[rpc_url], timeout, None)?, feed).await?.1)
}

/// When a round was published, in Unix seconds; 0 if the feed does not tell.
async fn time_of_round(rpc: &Rpc, feed: Address, id: u128) -> Result<u64, ChainError> {
    let id = U80::saturating_from(id);
    let request =
        TransactionRequest::default().with_to(feed).with_input(getRoundDataCall { id }.abi_encode());
    let answer = rpc.ask_plainly("eth_call", rpc.provider().call(request).block(BlockId::latest())).await?;
    let round = answer.ok().and_then(|data| getRoundDataCall::abi_decode_returns(&data).ok());
    Ok(round.filter(|round| round.roundId == id).map_or(0, |round| round.updatedAt.saturating_to()))
}

/// The newest round, with its id.
async fn round(rpc: &Rpc, feed: Address) -> Result<(u128, Round), ChainError> {
    // Decimals are read each time: a proxy may change its aggregator.
    let read = tokio::try_join!(
        rpc.view("the price feed's decimals", feed, decimalsCall {}),
        rpc.view("the price feed's answer", feed, latestRoundDataCall {}),
    );
    let (decimals, latest) = read.map_err(|error| match error {
        ChainError::Decode { .. } => ChainError::NoPriceFeed { address: feed },
        other => other,
    })?;
    // What does not fit is as invalid as zero.
    let answer = i128::try_from(latest.answer).unwrap_or_default();
    Ok((
        latest.roundId.saturating_to(),
        Round { answer, decimals, updated_at: latest.updatedAt.saturating_to() },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_calls_are_those_of_chainlinks_interface() {
        assert_eq!(latestRoundDataCall::SELECTOR, [0xfe, 0xaf, 0x96, 0x8c]);
        assert_eq!(getRoundDataCall::SELECTOR, [0x9a, 0x6f, 0xc8, 0xf5]);
        assert_eq!(decimalsCall::SELECTOR, [0x31, 0x3c, 0xe5, 0x67]);
    }
}
