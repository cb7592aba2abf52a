//! Reads the price of the market's token in dollars from a contract with Chainlink's `AggregatorV3Interface`.

use std::time::Duration;

use alloy::sol;
use alloy_primitives::Address;
use sublet_market::pricing::feed::Round;

use crate::{client::Chain, deployment::Deployment, error::ChainError, rpc::Rpc};

/// The feed's name among the companions, where releases that do not know it keep it.
const PRICE_FEED: &str = "price_feed";

sol! {
    function decimals() external view returns (uint8);
    function latestRoundData()
        external
        view
        returns (uint80 roundId, int256 answer, uint256 startedAt, uint256 updatedAt, uint80 answeredInRound);
}

impl Deployment {
    /// The price feed that the market names, if any.
    #[must_use]
    pub fn price_feed(&self) -> Option<Address> {
        self.companions.get(PRICE_FEED).copied()
    }

    /// Names a price feed, in place of an earlier one.
    pub fn set_price_feed(&mut self, feed: Address) {
        self.companions.insert(PRICE_FEED.to_owned(), feed);
    }
}

impl Chain {
    /// The newest answer of a feed, unjudged.
    ///
    /// # Errors
    /// The endpoint does not answer, or there is no feed at this address.
    pub async fn price_round(&self, feed: Address) -> Result<Round, ChainError> {
        round(self.rpc(), feed).await
    }
}

/// [`Chain::price_round`] where there is no market yet.
///
/// # Errors
/// The same.
pub async fn read_price_feed(rpc_url: &str, feed: Address, timeout: Duration) -> Result<Round, ChainError> {
    round(&Rpc::several(&[rpc_url], timeout, None)?, feed).await
}

async fn round(rpc: &Rpc, feed: Address) -> Result<Round, ChainError> {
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
    Ok(Round { answer, decimals, updated_at: latest.updatedAt.saturating_to() })
}

#[cfg(test)]
mod tests {
    use alloy::sol_types::SolCall as _;

    use super::*;

    #[test]
    fn the_calls_are_those_of_chainlinks_interface() {
        assert_eq!(latestRoundDataCall::SELECTOR, [0xfe, 0xaf, 0x96, 0x8c]);
        assert_eq!(decimalsCall::SELECTOR, [0x31, 0x3c, 0xe5, 0x67]);
    }
}
