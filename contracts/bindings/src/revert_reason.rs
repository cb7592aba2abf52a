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

/// An error of `contract` that needs no words of its own. `name` is its enum's `name_by_selector`.
pub(crate) fn plain<E: alloy::sol_types::SolInterface + std::fmt::Debug>(
    contract: &str,
    data: &[u8],
    name: fn([u8; 4]) -> Option<&'static str>,
) -> Option<MarketRevert> {
    let error = E::abi_decode(data).ok()?;
    Some(MarketRevert {
        name: name(error.selector())?,
        text: format!("refused by the contract {contract}: {error:?}"),
    })
}
