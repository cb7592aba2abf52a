//! The policies of offers.

use schemars::JsonSchema;

use super::Usd;
use crate::amount::Amount;

/// The price of one unit, in either currency.
#[derive(JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Price {
    /// Base units a second.
    PerSecond(Amount),
    /// US dollars an hour, converted by the price feed.
    UsdPerHour(Usd),
}

/// How the price of an offer is found.
#[derive(JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum PriceRule {
    /// It stays the same in its currency.
    Fixed(Price),
    /// It follows utilisation and recent trades.
    Auto(PriceRange),
}

/// The bounds of an automatic price.
// A type of its own, as the generator of the Python client fails on an unnamed object inside a variant.
#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PriceRange {
    /// The lowest price.
    pub floor: Price,
    /// The highest price, in the same currency.
    pub ceiling: Price,
}

/// What a provider's node decides about an offer by itself.
#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct OfferPolicy {
    /// Replaces the offer's fixed price in tokens.
    pub price: Option<PriceRule>,
    /// The weekly windows in which it is for sale: `19:00-07:00, sat-sun`.
    pub timetable: Option<String>,
    /// The IANA name of the timetable's zone; by default the host's.
    pub time_zone: Option<String>,
    /// Whether it is for sale only while the host is idle.
    #[serde(default)]
    pub when_idle: bool,
}

/// The prices of a rate card, in base units a second.
#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Rates {
    /// Of one vCPU.
    pub vcpu: Amount,
    /// Of one GiB of memory.
    pub memory_gib: Amount,
    /// Of one GiB of disk.
    pub disk_gib: Amount,
}
