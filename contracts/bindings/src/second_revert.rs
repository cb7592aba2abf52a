//! Why a contract of the second version, or `KeyReleases`, refused a call, where the first versions have no such error.

use alloy::sol_types::SolInterface;

use crate::{
    Application2::Application2Errors,
    KeyReleases::KeyReleasesErrors,
    Treasury2::Treasury2Errors,
    Validators2::Validators2Errors,
    revert_reason::{MarketRevert, plain},
};

/// `None` for data that none of the contracts can have produced.
pub(crate) fn decode(data: &[u8]) -> Option<MarketRevert> {
    plain::<Validators2Errors>("Validators2", data, Validators2Errors::name_by_selector)
        .or_else(|| plain::<Treasury2Errors>("Treasury2", data, Treasury2Errors::name_by_selector))
        .or_else(|| plain::<KeyReleasesErrors>("KeyReleases", data, KeyReleasesErrors::name_by_selector))
        .or_else(|| of_application(data))
}

fn of_application(data: &[u8]) -> Option<MarketRevert> {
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
