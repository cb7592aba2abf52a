//! A decoded revert of any of the contracts.

/// Why a contract refused a call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name}: {text}")]
pub struct MarketRevert {
    /// The error's name in `IMarket.sol` (or in the token), stable.
    pub name: &'static str,
    /// One line with the values.
    pub text: String,
}
