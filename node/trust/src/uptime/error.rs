//! [`UptimeError`]. Amounts are base units.

use alloy_primitives::Address;
use sublet_chain::ChainError;
use sublet_core::error::{Kind, ServiceError};
use sublet_market::amount::{format_about, format_at_least};

/// Why uptime cannot be promised, checked or paid for.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UptimeError {
    #[error("epoch {epoch} has not begun")]
    EpochNotBegun { epoch: u64 },
    #[error(
        "validators check this node's machines only once their deposit has {} more: the wallet {key} holds {}, and {} are \
         free in the Market",
        format_at_least(*.missing), format_about(*.wallet), format_about(*.left)
    )]
    DepositUnfunded { missing: u128, key: Address, wallet: u128, left: u128 },
    #[error(
        "this market has no validators of version {version}: run `sublet chain extend`, or change validator.versions"
    )]
    NoValidators { version: u8 },
    #[error(
        "the stake of {key} was burned for a contradiction, and it cannot join again: remove [validator] from node.toml"
    )]
    StakeBurned { key: Address },
    #[error(
        "a validator locks {} in version {version} of the contracts, the wallet {key} holds {}: get more, or change \
         [validator] in node.toml",
        format_at_least(*.stake), format_about(*.wallet)
    )]
    StakeUnfunded { stake: u128, version: u8, key: Address, wallet: u128 },
    #[error("no answer in time")]
    ProbeTimedOut,
    #[error("{0}")]
    NoArbiter(ChainError),
    #[error("{0}")]
    KeyExchange(std::io::Error),
}

impl ServiceError for UptimeError {
    fn kind(&self) -> Kind {
        match self {
            Self::EpochNotBegun { .. } | Self::ProbeTimedOut | Self::KeyExchange(_) => Kind::Unavailable,
            Self::DepositUnfunded { .. } | Self::StakeUnfunded { .. } => Kind::Funds,
            Self::NoValidators { .. } | Self::StakeBurned { .. } | Self::NoArbiter(_) => Kind::Invalid,
        }
    }
}
