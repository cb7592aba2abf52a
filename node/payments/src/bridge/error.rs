//! [`BridgeError`]. Amounts are base units.

use alloy_primitives::Address;
use sublet_core::error::{Kind, ServiceError};
use sublet_market::amount::format_amount;

/// Why a transfer is refused, or does not go on.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum BridgeError {
    #[error(
        "this market names no bridge to other chains: ask its publisher for a network file with one, or add [bridge] to node.toml"
    )]
    NoBridge,
    #[error("this market has no route to a chain called {name}: choose one of {known}")]
    UnknownChain { name: String, known: String },
    #[error(
        "the route to {chain} is no longer configured: add it to [bridge] in node.toml, and restart the node"
    )]
    RouteGone { chain: String },
    #[error(
        "{chain} cannot be reached ({why}): try again, or name other endpoints under [bridge] in node.toml"
    )]
    Unreachable { chain: String, why: String },
    #[error("the route cannot be used on {chain}, because {why}: tell the publisher of the network file")]
    Unfit { chain: String, why: String },
    #[error("the wallet {owner} has {} on {chain}, not {}: send it the rest there", format_amount(*.there), format_amount(*.amount))]
    WalletShort { owner: Address, chain: String, there: u128, amount: u128 },
    #[error("{} are free in the Market, not {}: withdraw less", format_amount(*.there), format_amount(*.amount))]
    AccountShort { there: u128, amount: u128 },
    #[error("the wallet {owner} has no gas on {chain}: send it some of that chain's native currency")]
    NoGas { owner: Address, chain: String },
    #[error("the bridge quotes no fee ({why}): try again, or name the fee yourself with --fee")]
    NoQuote { why: String },
    #[error("the bridge carries from {} to {} on this route: choose such an amount", format_amount(*.min), format_amount(*.max))]
    OutOfLimits { min: u128, max: u128 },
    #[error(
        "the bridge asks for {}, which is more than a twentieth of the amount: move more at once, or accept that with --fee",
        format_amount(*.fee)
    )]
    TooDear { fee: u128 },
    #[error("fees of {} would take too much of the amount: move more at once", format_amount(*.fees))]
    BelowFees { fees: u128 },
    #[error("the peer that was to send it has not: {why}")]
    NotRelayed { why: String },
}

impl ServiceError for BridgeError {
    fn kind(&self) -> Kind {
        match self {
            Self::WalletShort { .. } | Self::AccountShort { .. } => Kind::Funds,
            Self::NoGas { .. } => Kind::Gas,
            Self::Unreachable { .. } => Kind::Chain,
            Self::NoQuote { .. } | Self::NotRelayed { .. } => Kind::Unavailable,
            _ => Kind::Invalid,
        }
    }
}
