//! `[market]`, `[buyer]` and `[usage]`: the order book, renting, and usage records.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_buyer::BuyerSettings;
use sublet_market::{BookLimits, amount::ctk};

use super::{
    human,
    problem::{DAY, HOUR, LONGEST, Problem, SECOND, number, time, wrong},
};

/// `[market]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct MarketConfig {
    /// The free balance in the Market that a maker needs for its orders to count in this node's book. This applies to
    /// the node's own orders too.
    ///
    /// The field holds base units.
    #[serde(with = "ctk")]
    #[schemars(with = "String", extend("format" = "amount"))]
    pub floor: u128,
    /// Whether this node's bids ask for a bond, and its offers lock one, where none is named. In a private market the
    /// defaults of this and of `floor` are `false` and zero.
    pub bonds: bool,
    /// Maximum offers in the book, and likewise bids; 1,000 to 1,000,000. A full book evicts an order of the maker with
    /// the most orders relative to its balance. An offer takes 500 bytes and a bid 700, and an ended series is
    /// remembered for an hour. The default therefore needs at most about 250 MB, or twice that with crafted orders. A
    /// book too small for all orders in the market diverges from its neighbours' books. See
    /// `docs/reference/order-book.md`.
    pub max_orders: usize,
    /// Base quota of offers per funded maker, and likewise bids; at least 1. It grows by one per `floor` of free
    /// balance. Few providers sell more machine types at once, and with the defaults a flood of 100,000 offers needs
    /// 5,900 CTK.
    pub orders_per_maker: usize,
    /// Maximum offers per maker, and likewise bids, regardless of balance; from `orders_per_maker` to `max_orders`. The
    /// default is a hundredth of the book.
    pub max_orders_per_maker: usize,
    /// How long this node's offers are valid; `10s` to `1h`. They are renewed at half their lifetime. A vanished
    /// provider's offers stay in the books this long.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub offer_lifetime: Duration,
}

impl Default for MarketConfig {
    fn default() -> Self {
        let BookLimits { floor, max_orders, base_orders_per_maker, max_orders_per_maker } =
            BookLimits::default();
        Self {
            floor,
            bonds: true,
            max_orders,
            orders_per_maker: base_orders_per_maker,
            max_orders_per_maker,
            offer_lifetime: Duration::from_secs(600),
        }
    }
}

impl MarketConfig {
    /// How much the book takes, and from whom.
    pub fn book_limits(&self) -> BookLimits {
        BookLimits {
            floor: self.floor,
            max_orders: self.max_orders,
            base_orders_per_maker: self.orders_per_maker,
            max_orders_per_maker: self.max_orders_per_maker,
        }
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        number("market.max_orders", self.max_orders, 1_000, 1_000_000, 100_000)?;
        number("market.orders_per_maker", self.orders_per_maker, 1, 1_000_000, 16)?;
        if !(self.orders_per_maker..=self.max_orders).contains(&self.max_orders_per_maker) {
            let problem = "must lie between market.orders_per_maker and market.max_orders, for example 1024";
            return wrong("market.max_orders_per_maker", problem);
        }
        time("market.offer_lifetime", self.offer_lifetime, 10 * SECOND, HOUR, 600 * SECOND)
    }
}

/// `[buyer]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct BuyerConfig {
    /// How long a paid machine may be unavailable before the node ends its lease, unless the bid has
    /// `--on-failure keep`; at least `10s`. A first boot with user data, files, variables or your own image gets five
    /// times as long. See `docs/workloads/machines.md`.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub give_up_after: Duration,
    /// How long the node collects quotes for a new bid before asking the best provider; at most `30s`. Without it, an
    /// offer in the book that fits is asked at once, and otherwise the node waits a second. See
    /// `docs/reference/protocols.md#quotes`.
    #[serde(with = "human::optional", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>", extend("format" = "duration"))]
    pub collect_for: Option<Duration>,
    /// The names of the credential claims that this node discloses to any provider that asks. See
    /// `docs/trust/credentials.md`.
    pub disclose: Vec<String>,
    /// Whether to allow a machine at a private or loopback address when its provider's node has a public address, as in
    /// a VPN. Otherwise the node connects to private addresses only for providers in the same private network, and to
    /// loopback only for providers on this host. It never connects to link-local addresses or cloud metadata services.
    pub private_machines: bool,
}

impl Default for BuyerConfig {
    fn default() -> Self {
        Self {
            give_up_after: Duration::from_secs(120),
            disclose: Vec::new(),
            collect_for: None,
            private_machines: false,
        }
    }
}

impl BuyerConfig {
    pub(super) fn check(&self) -> Result<(), Problem> {
        time("buyer.give_up_after", self.give_up_after, 10 * SECOND, LONGEST, 120 * SECOND)?;
        time("buyer.collect_for", self.collect_for.unwrap_or_default(), Duration::ZERO, 30 * SECOND, SECOND)
    }

    pub(crate) fn settings(&self, market: &MarketConfig) -> BuyerSettings {
        let &Self { give_up_after, collect_for, private_machines, .. } = self;
        BuyerSettings {
            floor: market.floor,
            bonds: market.bonds,
            give_up_after,
            collect_for,
            private_machines,
        }
    }
}

/// `[usage]`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct UsageConfig {
    /// How often the node anchors new usage records on chain; `1h` to `366d`, or `"0s"` for never. Each run with new
    /// records costs about 24,000 gas. See `docs/workloads/bills.md`.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub anchor_every: Duration,
}

impl UsageConfig {
    pub(super) fn check(&self) -> Result<(), Problem> {
        if self.anchor_every.is_zero() {
            return Ok(());
        }
        time("usage.anchor_every", self.anchor_every, HOUR, 366 * DAY, DAY)
    }
}
