//! `[price_feed]`, `[provider.idle]` and `[provider.generated_offers]`.

use std::time::Duration;

use alloy_primitives::Address;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{availability::idle::IdleLimits, pricing::feed::JumpLimits};
use sublet_provider::{CatalogPricing, FeedSettings};

use super::{
    human,
    problem::{DAY, HOUR, MINUTE, Problem, SECOND, number, time, wrong},
};

/// `[price_feed]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PriceFeedConfig {
    /// A contract with Chainlink's `AggregatorV3Interface` that gives the token's price in US dollars. It replaces the
    /// feed that the deployment file names.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>", extend("format" = "address"))]
    pub address: Option<Address>,
    /// Offers in dollars pause while the feed's last update is older; `1m` to `7d`. Without it, the age follows the
    /// heartbeat that the feed's earlier rounds show: two hours for an hourly feed, and 25 for a daily one.
    #[serde(with = "human::optional", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>", extend("format" = "duration"))]
    pub max_age: Option<Duration>,
    /// Offers in dollars pause when the rate changes by more than this within `jump_window`; 1 to 100.
    pub max_jump_percent: u8,
    /// The time over which changes add up to a jump, and for which a new rate must hold after one; `1m` to `1d`.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub jump_window: Duration,
    /// How often a node with offers in dollars reads the feed, by two requests; `1s` to `10m`.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub poll: Duration,
}

impl Default for PriceFeedConfig {
    /// The window outlasts every quote.
    fn default() -> Self {
        Self {
            address: None,
            max_age: None,
            max_jump_percent: 10,
            jump_window: 15 * MINUTE,
            poll: 30 * SECOND,
        }
    }
}

impl PriceFeedConfig {
    pub(super) fn check(&self) -> Result<(), Problem> {
        if self.address == Some(Address::ZERO) {
            return wrong("price_feed.address", "is zero: give the feed's contract, or leave the key out");
        }
        time("price_feed.max_age", self.max_age.unwrap_or(HOUR), MINUTE, 7 * DAY, 2 * HOUR)?;
        number("price_feed.max_jump_percent", self.max_jump_percent, 1, 100, 10)?;
        time("price_feed.jump_window", self.jump_window, MINUTE, DAY, 15 * MINUTE)?;
        time("price_feed.poll", self.poll, SECOND, 10 * MINUTE, 30 * SECOND)
    }

    pub(super) fn settings(&self) -> FeedSettings {
        let jumps = JumpLimits { percent: self.max_jump_percent, window: self.jump_window.as_secs() };
        FeedSettings { address: self.address, poll: self.poll, max_age: self.max_age, jumps }
    }
}

/// `[provider.idle]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct IdleConfig {
    /// The highest processor load beside the tenants' machines, in percent of all processors; 1 to 99.
    pub max_load_percent: u8,
    /// How long the load must have stayed that low; `1m` to `1d`.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub after: Duration,
}

impl Default for IdleConfig {
    fn default() -> Self {
        Self { max_load_percent: 10, after: 5 * MINUTE }
    }
}

impl IdleConfig {
    pub(super) fn check(&self) -> Result<(), Problem> {
        number("provider.idle.max_load_percent", self.max_load_percent, 1, 99, 10)?;
        time("provider.idle.after", self.after, MINUTE, DAY, 5 * MINUTE)
    }

    pub(super) fn limits(&self) -> IdleLimits {
        IdleLimits { load_percent: self.max_load_percent, after: self.after.as_secs() }
    }
}

/// What becomes of a backend's price.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GeneratedPrice {
    /// It is the offer's price.
    Backend,
    /// It is the floor of an automatic price.
    Auto,
}

/// `[provider.generated_offers]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct GeneratedOffersConfig {
    /// With `"auto"`, the backend's price is only the floor, and the price follows utilisation and recent trades.
    #[schemars(with = "String", extend("enum" = ["backend", "auto"]))]
    pub price: GeneratedPrice,
    /// The ceiling of an automatic price, in percent of the backend's price; 100 to 10,000.
    pub ceiling_percent: u16,
}

impl Default for GeneratedOffersConfig {
    fn default() -> Self {
        Self { price: GeneratedPrice::Backend, ceiling_percent: 200 }
    }
}

impl GeneratedOffersConfig {
    pub(super) fn check(&self) -> Result<(), Problem> {
        number("provider.generated_offers.ceiling_percent", self.ceiling_percent, 100, 10_000, 200)
    }

    pub(super) fn pricing(&self, is_in_dollars: bool) -> CatalogPricing {
        let ceiling_percent = (self.price == GeneratedPrice::Auto).then_some(self.ceiling_percent);
        CatalogPricing { is_in_dollars, ceiling_percent }
    }
}
