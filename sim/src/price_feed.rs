//! A price feed on the simulated chain.

use alloy::primitives::Address;
use sublet_chain::anvil::FakePriceFeed;

use crate::{clock, history, world::World};

/// Where the feed is. Nodes name it in `price_feed.address`.
pub const PRICE_FEED: Address = Address::repeat_byte(0xfe);

impl World {
    /// Publishes a round in the next block: a token is worth so many cents.
    pub fn publish_price(&self, cents: i128) {
        history::note("feed", format!("a token is worth {cents} cents"));
        let feed = FakePriceFeed { answer: cents * 1_000_000, updated_at: clock::now() };
        self.outside.chain.lock().set_code(PRICE_FEED, feed.code());
    }
}
