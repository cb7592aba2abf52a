//! Reserved capacity. Prices are for one unit and one hour, and times are Unix seconds of chain time.

use alloy_primitives::{Address, B256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{
    Resources, Traits,
    reserved::{Lot, ReservationId, Series},
};

use crate::{amount::Amount, schema, types::Change};

/// What a provider has issued.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct SeriesInfo {
    /// The first part of its reservations' ids.
    pub number: u32,
    /// Who has issued it.
    #[schemars(with = "schema::Address")]
    pub provider: Address,
    /// What one unit has.
    #[schemars(with = "schema::Resources")]
    pub unit: Resources,
    /// What its machines are like.
    #[schemars(with = "schema::Traits")]
    pub traits: Traits,
    /// How many units were issued.
    pub units: u32,
    /// When its hour 0 begins.
    pub start: u64,
    /// When its last hour ends.
    pub end: u64,
    /// The issue price, which a holder gets back if the provider defaults.
    pub price: Amount,
    /// What the provider then loses.
    pub bond: Amount,
    /// The part of the issue price that a holder gets for hours that it gives back, in 1/10,000.
    pub return_bps: u16,
}

impl From<Series> for SeriesInfo {
    fn from(Series { number, provider, terms, .. }: Series) -> Self {
        Self {
            number,
            provider,
            unit: terms.unit,
            units: terms.units,
            start: terms.start,
            end: terms.end(),
            price: Amount(terms.price),
            bond: Amount(terms.bond),
            return_bps: terms.return_bps,
            traits: terms.traits,
        }
    }
}

/// Hours that this account holds.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ReservationInfo {
    /// Which hours of the series.
    #[schemars(with = "schema::ReservationId")]
    pub id: ReservationId,
    /// When the first begins.
    pub start: u64,
    /// When the last ends.
    pub end: u64,
    /// How many units in all.
    pub units: u32,
    /// How many of them no machine or sale has.
    pub free: u32,
    /// The longest lease that it can pay for now, in seconds; 0 before its start.
    pub longest_lease: u32,
    /// Whether this node has bought from its series, or has used it. Anybody can send tokens, so only these should be used unasked.
    pub chosen: bool,
    /// The bids and leases that have units.
    pub uses: Vec<ReservationUse>,
    /// The units that are on sale.
    pub sales: Vec<ReservationSale>,
    /// What the hours are of.
    pub series: SeriesInfo,
}

/// Units that stand behind a bid or lease.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct ReservationUse {
    /// Its id.
    #[schemars(with = "schema::B256")]
    pub lease: B256,
    /// How many.
    pub units: u32,
    /// When their price is refunded unless the provider serves or answers; null once it has.
    pub refund_at: Option<u64>,
}

/// Units that this account sells.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct ReservationSale {
    /// How many are left.
    pub units: u32,
    /// What they cost.
    pub price: Amount,
}

/// Hours that can be bought.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ReservationOffer {
    /// Which hours of the series.
    #[schemars(with = "schema::ReservationId")]
    pub id: ReservationId,
    /// When the first begins.
    pub start: u64,
    /// When the last ends.
    pub end: u64,
    /// How many units.
    pub units: u32,
    /// What they cost.
    pub price: Amount,
    /// A holder, who sells all of these hours or none; null for unsold hours, which can be bought singly.
    #[schemars(with = "Option<schema::Address>")]
    pub seller: Option<Address>,
    /// What the hours are of.
    pub series: SeriesInfo,
}

impl From<Lot> for ReservationOffer {
    fn from(Lot { hours, seller, units, price, series, .. }: Lot) -> Self {
        let (start, end) = (series.terms.time_of(hours.from), series.terms.time_of(hours.until));
        Self { id: hours, start, end, units, price: Amount(price), seller, series: series.into() }
    }
}

const fn one() -> u32 {
    1
}

/// Half, in 1/10,000.
pub const DEFAULT_RETURN_BPS: u16 = 5_000;
/// A quarter, in 1/10,000.
pub const DEFAULT_BOND_BPS: u16 = 2_500;

const fn default_return() -> u16 {
    DEFAULT_RETURN_BPS
}

const fn default_bond() -> u16 {
    DEFAULT_BOND_BPS
}

/// The body of `POST /v1/reservations/quote`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReservationWish {
    /// What one unit must have at least.
    #[schemars(with = "schema::Resources")]
    pub unit: Resources,
    /// How many units.
    #[serde(default = "one")]
    pub units: u32,
    /// What the series must say, such as `image=debian-12`.
    #[serde(default)]
    #[schemars(with = "schema::Traits")]
    pub traits: Traits,
    /// From when; null for now.
    #[serde(default)]
    pub start: Option<u64>,
    /// For how many seconds. Every hour of a series that they touch is bought.
    pub duration: u32,
    /// The only provider that will do.
    #[serde(default)]
    #[schemars(with = "Option<schema::Address>")]
    pub provider: Option<Address>,
    /// The highest price; null for the issue price of each series.
    #[serde(default)]
    pub max_price: Option<Amount>,
    /// The least `return_bps` of the series.
    #[serde(default = "default_return")]
    pub min_return_bps: u16,
}

/// The cheapest way to meet a wish.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ReservationQuote {
    /// The hours and units to buy.
    pub offer: ReservationOffer,
    /// What they cost in all.
    pub cost: Amount,
}

/// The body of `POST /v1/reservations`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BuyReservation {
    /// The hours.
    #[schemars(with = "schema::ReservationId")]
    pub id: ReservationId,
    /// How many units.
    #[serde(default = "one")]
    pub units: u32,
    /// The holder that sells them; null for unsold hours.
    #[serde(default)]
    #[schemars(with = "Option<schema::Address>")]
    pub seller: Option<Address>,
    /// The most that may leave the wallet.
    pub max_cost: Amount,
}

/// The body of `POST /v1/reservations/{id}/sale`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SellReservation {
    /// What a buyer pays.
    pub price: Amount,
    /// How many units; null for all that are free.
    #[serde(default)]
    pub units: Option<u32>,
}

/// The body of `POST /v1/reservations/{id}/split`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SplitReservation {
    /// The first hour of the second part.
    pub hour: u16,
    /// How many units; null for all that are free.
    #[serde(default)]
    pub units: Option<u32>,
}

/// The body of `POST /v1/reservations/{id}/transfer`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferReservation {
    /// Who gets the hours.
    #[schemars(with = "schema::Address")]
    pub to: Address,
    /// How many units; null for all that are free.
    #[serde(default)]
    pub units: Option<u32>,
}

/// The body of `POST /v1/reservations/{id}/return`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReturnReservation {
    /// How many units; null for all that are free.
    #[serde(default)]
    pub units: Option<u32>,
}

/// The body of `POST /v1/provider/reservations`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IssueSeries {
    /// What one unit has.
    #[schemars(with = "schema::Resources")]
    pub unit: Resources,
    /// How many units.
    #[serde(default = "one")]
    pub units: u32,
    /// Traits beside those of the host.
    #[serde(default)]
    #[schemars(with = "schema::Traits")]
    pub traits: Traits,
    /// When the first hour begins; null for now.
    #[serde(default)]
    pub start: Option<u64>,
    /// How many hours, up to 8,784.
    pub hours: u32,
    /// What a buyer pays.
    pub price: Amount,
    /// The bond, in 1/10,000 of the price: 1,000 to 10,000. It leaves the wallet now, for all units and hours.
    #[serde(default = "default_bond")]
    pub bond_bps: u16,
    /// The part of the price that a holder gets for hours that it gives back, in 1/10,000.
    #[serde(default = "default_return")]
    pub return_bps: u16,
}

/// A series of this node.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct IssuedInfo {
    /// What it is.
    pub series: SeriesInfo,
    /// The units that are kept free for it; 0 after its end.
    pub units_set_aside: u32,
    /// The unit-hours that are still for sale.
    pub unsold_unit_hours: u64,
    /// Its hours up to this time are paid out.
    pub paid_until: u64,
}

/// What a reservation's payment is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "with a description for each, generated clients get a type for each")]
pub enum ReservationCharge {
    Bought,
    Sold,
    Refund,
    Bond,
    BondReturned,
    Earned,
}

impl ReservationCharge {
    /// For people.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Bought => "reservation bought",
            Self::Sold => "reservation sold",
            Self::Refund => "reservation refund",
            Self::Bond => "reservation bond",
            Self::BondReturned => "reservation bond returned",
            Self::Earned => "reservation earned",
        }
    }

    /// Whether only a provider has it.
    #[must_use]
    pub const fn is_providers(self) -> bool {
        matches!(self, Self::Bond | Self::BondReturned | Self::Earned)
    }
}

/// A movement in the account's wallet.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ReservationLine {
    /// When.
    pub at: u64,
    /// What for.
    pub charge: ReservationCharge,
    /// The change in the wallet, with a `-` for a decrease.
    pub amount: Change,
    /// The reservation's id, or the number of its series.
    pub reservation: String,
    /// Who has issued it.
    #[schemars(with = "schema::Address")]
    pub provider: Address,
    /// The transaction.
    #[schemars(with = "schema::B256")]
    pub tx: B256,
}
