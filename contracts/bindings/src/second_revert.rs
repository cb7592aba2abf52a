//! Why a contract of the second version refused a call, where the first versions have no such error.

use alloy::sol_types::SolInterface;

use crate::{
    Application2::Application2Errors, Treasury2::Treasury2Errors, Validators2::Validators2Errors,
    revert_reason::MarketRevert,
};

/// `None` for data that none of the contracts can have produced.
pub(crate) fn decode(data: &[u8]) -> Option<MarketRevert> {
    if let Ok(error) = Validators2Errors::abi_decode(data) {
        let name = Validators2Errors::name_by_selector(error.selector())?;
        return Some(MarketRevert { name, text: format!("refused by the contract Validators2: {error:?}") });
    }
    if let Ok(error) = Treasury2Errors::abi_decode(data) {
        let name = Treasury2Errors::name_by_selector(error.selector())?;
        return Some(MarketRevert { name, text: format!("refused by the contract Treasury2: {error:?}") });
    }
    let error = Application2Errors::abi_decode(data).ok()?;
    let name = Application2Errors::name_by_selector(error.selector())?;
    let text = match error {
        Application2Errors::OtherEpoch(e) => {
            format!("the report names epoch {}, and this is epoch {}: report again", e.named, e.current)
        }
        Application2Errors::NotRevealed(_) => {
            "the validators have not drawn the next epoch yet: that takes 20 minutes at most".to_owned()
        }
        _ => format!("{name}: see docs/workloads/applications.md"),
    };
    Some(MarketRevert { name, text })
}
