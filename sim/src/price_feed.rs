//! Prices on the simulated chain: that of the token at a feed, and that of gas.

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

    /// The same for a feed whose rounds are `heartbeat` seconds apart, and whose newest is `age` seconds old.
    pub fn publish_rounds(&self, cents: i128, heartbeat: u64, age: u64) {
        history::note("feed", format!("a token was worth {cents} cents {age} s ago"));
        let feed = FakePriceFeed { answer: cents * 1_000_000, updated_at: clock::now().saturating_sub(age) };
        self.outside.chain.lock().set_code(PRICE_FEED, feed.code_with_heartbeat(heartbeat));
    }

    /// Raises the base fee by so many gwei above the usual one, from the next block on.
    pub fn raise_base_fee(&self, gwei: u64) {
        history::note("chain", format!("the base fee is {gwei} gwei higher"));
        self.outside.chain.lock().extra_base_fee = gwei * 1_000_000_000;
    }
}
