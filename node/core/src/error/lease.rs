//! [`LeaseError`]. Amounts are base units.

use alloy_primitives::B256;
use sublet_market::amount::{format_about, format_at_least, format_duration};

use super::{kind::Kind, wallet::to_deposit};

/// Why a lease cannot be changed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum LeaseError {
    #[error("the lease is over, or does not exist: nothing to end")]
    NothingToEnd,
    #[error("only the buyer can reject a lease; give it up with `sublet lease close`")]
    OnlyBuyerRejects,
    #[error(
        "the lease {id} was adopted from the chain, so its image and size are not known: move its disk with `sublet snapshot \
         download` and `sublet bid post --from-snapshot` while it runs"
    )]
    TermsUnknown { id: B256 },
    #[error("this is a lease of storage, which has no machine: see `sublet volume list`")]
    IsStorage,
    #[error(
        "this machine belongs to a job or a function, whose work goes on elsewhere once it is closed: see `sublet job list` or `sublet function list`"
    )]
    IsPooled,
    #[error(
        "the machine has not started yet, and this node has lost its record of the bid: nothing is billed; run `sublet lease \
         close {id}` again once `sublet lease show {id}` says that it is active"
    )]
    NotStartedAndUnrecorded { id: B256 },
    #[error(
        "the machine has not started yet and nothing is billed: `sublet lease close {id}` ends the lease as soon as it can"
    )]
    NotStarted { id: B256 },
    #[error("the lease {id} is over: nothing to end")]
    AlreadyOver { id: B256 },
    #[error("the lease {id} is not running: only a running lease can be topped up")]
    TopUpNotRunning { id: B256 },
    #[error(
        "{} is more than the {} that the provider's terms still allow: top up by less, or rent again later",
        format_duration((*.secs).into()), format_duration((*.max).into())
    )]
    TopUpTooLong { secs: u32, max: u32 },
    #[error(
        "{} is more than the {} that its reservation has left: top up by less, or move the machine with `sublet migrate \
         --max-rate PRICE`",
        format_duration((*.secs).into()), format_duration((*.max).into())
    )]
    BeyondReservation { secs: u32, max: u32 },
    #[error("a reservation has paid for this machine, so it has no price to go by: give one with --max-rate")]
    NoRate,
    #[error(
        "{} costs {}, and {} is free in the Market{beside}: run `sublet wallet deposit {}` first",
        format_duration((*.secs).into()), format_at_least(*.cost), format_about(*.free), to_deposit(*.missing)
    )]
    TopUpUnfunded { secs: u32, cost: u128, free: u128, beside: String, missing: u128 },
    #[error(
        "cannot top up the lease, too little is free in the Market{beside}: run `sublet wallet deposit {}`",
        to_deposit(*.missing)
    )]
    RenewalUnfunded { beside: String, missing: u128 },
    #[error("the node that provides the lease {id} is not known")]
    ProviderUnknown { id: B256 },
    #[error("this node has no lease {id} that has started: see `sublet lease list`")]
    NoneStarted { id: B256 },
    #[error("this node has bought no lease {id}: see `sublet lease list`")]
    NotBought { id: B256 },
    #[error("the lease {id} is {state}: it has no machine that runs")]
    NoMachine { id: B256, state: String },
    #[error(
        "the funds of the lease {id} have ended, and its machine with them: `sublet lease revive {id}` rents a kept disk \
         again"
    )]
    FundsEnded { id: B256 },
    #[error("the bid of the lease {id} is not known here, so neither are its terms: post a new bid")]
    BidUnknown { id: B256 },
    #[error("the lease {id} is not over: more time costs less than a new lease, `sublet lease top-up {id}`")]
    NotOver { id: B256 },
    #[error("the lease {id} is revived already, and its disk is in use: see `sublet lease show {by}`")]
    RevivedAlready { id: B256, by: String },
    #[error("the node that provided the lease {id} is not known")]
    FormerProviderUnknown { id: B256 },
    #[error("this node has no lease {id}: see `sublet lease list`")]
    Unknown { id: B256 },
}

impl LeaseError {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::NothingToEnd
            | Self::OnlyBuyerRejects
            | Self::IsStorage
            | Self::IsPooled
            | Self::TermsUnknown { .. }
            | Self::NotStartedAndUnrecorded { .. }
            | Self::NotStarted { .. }
            | Self::AlreadyOver { .. }
            | Self::TopUpNotRunning { .. }
            | Self::TopUpTooLong { .. }
            | Self::BeyondReservation { .. }
            | Self::NoRate
            | Self::NoMachine { .. }
            | Self::FundsEnded { .. }
            | Self::RevivedAlready { .. }
            | Self::NotOver { .. } => Kind::Invalid,
            Self::TopUpUnfunded { .. } | Self::RenewalUnfunded { .. } => Kind::Funds,
            Self::ProviderUnknown { .. }
            | Self::NoneStarted { .. }
            | Self::NotBought { .. }
            | Self::BidUnknown { .. }
            | Self::FormerProviderUnknown { .. }
            | Self::Unknown { .. } => Kind::NotFound,
        }
    }
}
