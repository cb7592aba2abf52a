//! A provider's statement: what it has earned in a period, and how that adds up to the change in its balance.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    pricing::PriceFeedInfo,
    types::{Amount, Change},
};

/// The query of `GET /v1/provider/earnings`. Without any field, it asks for the current month.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct EarningsWanted {
    /// A month in UTC, such as `2026-11`. It excludes `from` and `until`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub month: Option<String>,
    /// The first second, Unix time; 0 for all time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// The first second after the period, Unix time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
}

/// `GET /v1/provider/earnings`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Earnings {
    /// The first second, Unix time.
    pub from: u64,
    /// The first second after the period. It is never later than what the node has confirmed, unless `from` is.
    pub until: u64,
    /// What amounts of the token are written in.
    pub symbol: String,
    /// Income and expenses first, then what only moves money. Lines of 0 are left out.
    pub lines: Vec<EarningsLine>,
    /// The sum of the lines of income and expenses. Gas is not in it.
    pub net: Change,
    /// The sum of all lines in the Market: the change in the free balance.
    pub market: Change,
    /// The sum of all lines in the wallet: the change in its tokens.
    pub wallet: Change,
    /// The balances before the period; null if the endpoint no longer has that block's state.
    pub opening: Option<StatementBalances>,
    /// The same at its end.
    pub closing: Option<StatementBalances>,
    /// What open leases had earned at the end and not yet paid out, after the fee and the cost of resold machines. It is in no
    /// line.
    pub unclaimed: Change,
    /// What this node's transactions have cost.
    pub gas: GasPaid,
    /// The estimate for electricity; null without `[provider.power]`.
    pub power: Option<PowerUsed>,
    /// `net`, less the `cost` of `gas` and of `power` where these have one. Null if neither has, or if `power` has none.
    pub profit: Option<Change>,
    /// `net` by day (UTC), the oldest first. Days without income or expenses are left out.
    pub days: Vec<EarningsOfDay>,
    /// What the node could not know or check, each with its remedy.
    pub notes: Vec<String>,
    /// The token's price in dollars now, where the market has a feed.
    pub price_feed: Option<PriceFeedInfo>,
}

/// What a line of a statement is for. Those before `bonds` are income or expenses. `docs/providing/earnings.md` explains each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "with a description for each, generated clients get a type for each")]
pub enum EarningsItem {
    Rent,
    Fees,
    RentForfeited,
    RentBurned,
    BondsForfeited,
    Credits,
    Resale,
    Reservations,
    RelayFees,
    Bonds,
    Prepaid,
    Purchases,
    Validators,
    Transfers,
    Unexplained,
}

impl EarningsItem {
    /// Whether it is income or an expense, and so a part of the net earnings.
    #[must_use]
    pub fn is_in_net(self) -> bool {
        self < Self::Bonds
    }

    /// For people.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Rent => "rent",
            Self::Fees => "market fee",
            Self::RentForfeited => "rent forfeited",
            Self::RentBurned => "rent burned",
            Self::BondsForfeited => "bonds forfeited",
            Self::Credits => "uptime credits",
            Self::Resale => "paid for resale",
            Self::Reservations => "reservations",
            Self::RelayFees => "relay fees",
            Self::Bonds => "bonds locked or freed",
            Self::Prepaid => "prepaid for resale",
            Self::Purchases => "own purchases",
            Self::Validators => "validators' stake and pay",
            Self::Transfers => "deposits and transfers",
            Self::Unexplained => "unexplained",
        }
    }
}

/// One line of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct EarningsLine {
    /// What for.
    pub item: EarningsItem,
    /// Whether it is a part of `net`.
    pub in_net: bool,
    /// The change in the free balance in the Market.
    pub market: Change,
    /// The change in the wallet's tokens.
    pub wallet: Change,
}

impl EarningsLine {
    /// A line with these changes.
    #[must_use]
    pub fn new(item: EarningsItem, market: Change, wallet: Change) -> Self {
        Self { item, in_net: item.is_in_net(), market, wallet }
    }

    /// Both changes together.
    #[must_use]
    pub fn total(&self) -> Change {
        self.market.and(self.wallet)
    }
}

/// What the chain shows at one end of a period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct StatementBalances {
    /// The block after which they were read.
    pub block: u64,
    /// The free balance in the Market.
    pub market: Amount,
    /// The tokens in the wallet.
    pub wallet: Amount,
    /// The native balance of the node's key, in wei.
    pub gas_wei: Amount,
}

/// The gas of all transactions of the node's key in a period, for itself or for others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct GasPaid {
    /// In wei of the chain's native currency.
    pub wei: Amount,
    /// The same by the function that was called.
    pub by_call: BTreeMap<String, Amount>,
    /// How many transactions that is.
    pub transactions: u64,
    /// How many of them have reverted.
    pub failed: u64,
    /// Further transactions of the key, whose gas is missing: the node has no record of them. Without `opening` and `closing`,
    /// some of these may be outside the period.
    pub unrecorded: u64,
    /// `wei` in the token, at `chain.native_price`; null without that setting.
    pub cost: Option<Amount>,
}

/// The electricity of a period, by the figures of `[provider.power]`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct PowerUsed {
    /// The energy.
    pub watt_hours: u64,
    /// Its price in the token; null if it is priced in dollars and the price feed gives no rate.
    pub cost: Option<Amount>,
}

/// The net earnings of one day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct EarningsOfDay {
    /// Its first second, Unix time.
    pub day: u64,
    /// Income less expenses.
    pub net: Change,
}
