//! [`BidError`]. Amounts are base units.

use std::fmt;

use alloy_primitives::{Address, B256};
use sublet_market::{
    amount::{format_about, format_at_least},
    budget::OverBudget,
    login_keys::LoginKeyError,
};

use super::{
    kind::Kind,
    wallet::{rounded_up, to_deposit},
};

/// Why a bid cannot be posted or withdrawn.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum BidError {
    #[error("the uptime promise needs a deposit for validators: {over}")]
    DepositOverBudget { over: OverBudget },
    #[error("the bid {id} is over: nothing to cancel")]
    Over { id: B256 },
    #[error(
        "a provider has accepted this bid: end its lease with `sublet lease close {id}`, also before the machine has started"
    )]
    Accepted { id: B256 },
    #[error("this node has no bid {id}")]
    Unknown { id: B256 },
    #[error("the bid breaks the market's rules: {reason}")]
    NotAdmitted { reason: String },
    #[error("the machine of {other} is called {name} already: choose another name")]
    NameTaken { other: B256, name: String },
    #[error("{0}")]
    Unfunded(Box<Unfunded>),
    #[error("ssh key {at} cannot be used: {error}")]
    SshKey { at: usize, error: LoginKeyError },
}

impl BidError {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::DepositOverBudget { .. } | Self::Unfunded(_) => Kind::Funds,
            Self::Over { .. }
            | Self::Accepted { .. }
            | Self::NotAdmitted { .. }
            | Self::NameTaken { .. }
            | Self::SshKey { .. } => Kind::Invalid,
            Self::Unknown { .. } => Kind::NotFound,
        }
    }
}

/// What a bid needs, and what its maker has.
#[derive(Debug)]
pub struct Unfunded {
    /// The bid's budget, or the market's minimum balance.
    pub needed: u128,
    /// What has to be deposited.
    pub missing: u128,
    /// The free balance in the Market.
    pub free: u128,
    /// Kept for the renewals of running machines.
    pub renewals: u128,
    /// The wallet's balance.
    pub wallet: u128,
    /// The account.
    pub maker: Address,
    /// Describes what else is reserved.
    pub beside: String,
    /// The market's minimum balance is more than the bid's budget.
    pub by_floor: bool,
}

impl fmt::Display for Unfunded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let needed = format_at_least(self.needed);
        let [free, wallet] = [self.free, self.wallet].map(format_about);
        let why = if self.by_floor {
            "the market's minimum balance; its budget, top rate × duration, is smaller"
        } else {
            "top rate × duration"
        };
        write!(f, "this bid needs {needed} free in the Market{} ({why})", self.beside)?;
        if self.renewals > 0 {
            write!(f, ", and running machines are paid first with {}", format_about(self.renewals))?;
        }
        write!(f, "; there is {free} free in the Market and {wallet} in the wallet: ")?;
        let missing = self.missing;
        if missing > self.wallet {
            write!(
                f,
                "get {} more into the wallet {}, then ",
                format_at_least(rounded_up(missing) - self.wallet),
                self.maker
            )?;
        }
        write!(f, "run `sublet wallet deposit {}`", to_deposit(missing))
    }
}
