//! Recent bids as a provider has seen them. Prices are in base units a second, for the whole machine.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::Resources;

use crate::{amount::Amount, schema};

/// The query of `GET /v1/provider/demand`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct DemandWanted {
    /// Only the bids of so many last seconds; all that are remembered without it.
    #[schemars(with = "u32")]
    pub last: Option<u32>,
}

/// `GET /v1/provider/demand`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Demand {
    /// When the oldest of these bids was seen, Unix seconds; null without bids.
    pub since: Option<u64>,
    /// What became of all bids.
    pub outcomes: BidOutcomes,
    /// The same for each size, the most wanted first.
    pub sizes: Vec<DemandedSize>,
    /// Why bids were unfit, the most frequent reason first. A bid counts for each of its reasons.
    pub unfit: Vec<UnfitReason>,
    /// The one change that would have earned most; null if none would have earned more.
    pub advice: Option<DemandAdvice>,
}

/// How many bids ended in each way.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct BidOutcomes {
    /// This node sold the machine.
    pub won: u32,
    /// An offer fitted, and another provider was cheaper or the buyer's limit was lower.
    pub lost_on_price: u32,
    /// No offer fitted.
    pub unfit: u32,
    /// An offer fitted at a winning price, but the buyer chose another provider or nobody.
    pub passed_over: u32,
    /// An offer fits, and the bid is still open.
    pub open: u32,
}

impl BidOutcomes {
    /// How many bids there are.
    #[must_use]
    pub fn total(&self) -> u32 {
        [self.won, self.lost_on_price, self.unfit, self.passed_over, self.open]
            .into_iter()
            .fold(0, u32::saturating_add)
    }
}

/// The bids for one size.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct DemandedSize {
    /// What the machine was to have at least.
    #[schemars(with = "schema::Resources")]
    pub size: Resources,
    /// What became of them.
    pub outcomes: BidOutcomes,
    /// The median of the buyers' price limits.
    pub limit: Amount,
    /// The median price of those that became leases.
    pub paid: Option<Amount>,
    /// The median of this node's list prices; null if no offer had the size.
    pub own: Option<Amount>,
}

/// One reason why bids were unfit.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct UnfitReason {
    /// `no_offer`, `size`, `host_too_small`, `trait`, `duration`, `activation`, `bond`, `funds`, `points`, `unavailable` or
    /// `refused`.
    pub code: String,
    /// The same in words. It may quote a buyer's trait.
    pub text: String,
    /// How many bids failed on it.
    pub bids: u32,
}

/// A change, and what it would have brought.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct DemandAdvice {
    /// `price`, or the code of the reason to remove.
    pub code: String,
    /// What to do, in words.
    pub text: String,
    /// For `price`: by how many percent to lower all prices.
    pub percent: Option<u8>,
    /// Further bids won.
    pub bids: u32,
    /// Further rent for the time that they prepaid, less what lower prices cost on the bids that were won anyway.
    pub rent: Amount,
}
