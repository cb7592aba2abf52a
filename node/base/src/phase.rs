//! Where a trade stands on either side, and what its owner wants: the words that store, engines, API and metrics share.

use serde::{Deserialize, Serialize};
pub use sublet_market::on_failure::{OnFailure, UnknownChoice};

/// Where a promise stands on the provider's side.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProviderPhase {
    /// Accepted and held; the buyer has not settled yet.
    Held,
    /// The buyer never settled: the capacity is free again.
    Lapsed,
    /// On chain: a machine is owed, or runs.
    Leased,
    /// Over on chain and gone from the adapter.
    Done,
}

impl ProviderPhase {
    /// Every phase.
    pub const ALL: [Self; 4] = [Self::Held, Self::Lapsed, Self::Leased, Self::Done];

    /// The stable name, in snake case.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Lapsed => "lapsed",
            Self::Leased => "leased",
            Self::Done => "done",
        }
    }
}

/// Where a bid stands on the buyer's side.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BuyerPhase {
    /// Looking for a provider that accepts.
    Seeking,
    /// An accept is chosen and on disk; to be settled, or being settled.
    Accepted,
    /// The settlement is mined and not yet deep enough.
    Settled,
    /// On chain.
    Leased,
    /// Over on chain.
    Done,
    /// Nobody accepted in time.
    Expired,
    /// Withdrawn by its owner before a lease came of it.
    Cancelled,
}

impl BuyerPhase {
    /// Every phase.
    pub const ALL: [Self; 7] = [
        Self::Seeking,
        Self::Accepted,
        Self::Settled,
        Self::Leased,
        Self::Done,
        Self::Expired,
        Self::Cancelled,
    ];

    /// Whether the bid or its lease has yet to end.
    #[must_use]
    pub fn is_open(self) -> bool {
        matches!(self, Self::Seeking | Self::Accepted | Self::Settled | Self::Leased)
    }

    /// The stable name, in snake case.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Seeking => "seeking",
            Self::Accepted => "accepted",
            Self::Settled => "settled",
            Self::Leased => "leased",
            Self::Done => "done",
            Self::Expired => "expired",
            Self::Cancelled => "cancelled",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(value: impl Serialize) -> String {
        serde_json::to_value(value).unwrap().as_str().unwrap().to_owned()
    }

    #[test]
    fn names_are_those_of_the_json() {
        for phase in ProviderPhase::ALL {
            assert_eq!(json(phase), phase.as_str());
        }
        for phase in BuyerPhase::ALL {
            assert_eq!(json(phase), phase.as_str());
        }
        for (choice, _) in OnFailure::ALL {
            assert_eq!(json(choice), choice.as_str());
            assert_eq!(choice.as_str().parse(), Ok(choice));
        }
        assert!("sometimes".parse::<OnFailure>().unwrap_err().to_string().contains("keep, end, rebid"));
    }
}
