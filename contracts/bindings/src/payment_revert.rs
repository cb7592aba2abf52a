//! Why `Deposits`, `Vouchers` or `Reclaims` refused a call.

use alloy::{primitives::utils::format_ether, sol_types::SolInterface};

use crate::{
    Deposits::DepositsErrors, Reclaims::ReclaimsErrors, Vouchers::VouchersErrors, revert_reason::MarketRevert,
};

/// `None` for data that none of them can have produced.
pub(crate) fn decode(data: &[u8]) -> Option<MarketRevert> {
    if let Ok(error) = DepositsErrors::abi_decode(data) {
        let name = DepositsErrors::name_by_selector(error.selector())?;
        return Some(MarketRevert { name, text: format!("refused by the contract Deposits: {error:?}") });
    }
    if let Ok(error) = ReclaimsErrors::abi_decode(data) {
        let name = ReclaimsErrors::name_by_selector(error.selector())?;
        return Some(MarketRevert { name, text: format!("refused by the contract Reclaims: {error:?}") });
    }
    let error = VouchersErrors::abi_decode(data).ok()?;
    let name = VouchersErrors::name_by_selector(error.selector())?;
    let text = match error {
        VouchersErrors::ProviderNotAllowed(e) => {
            format!("the voucher does not pay the provider {}", e.provider)
        }
        VouchersErrors::BeyondVoucherEnd(e) => {
            format!("the lease could be funded until {}, and the voucher ends at {}", e.until, e.end)
        }
        VouchersErrors::DailyLimitReached(e) => format!(
            "this takes {} tokens, and the voucher's daily limit leaves {}",
            format_ether(e.needed),
            format_ether(e.available)
        ),
        VouchersErrors::NotSponsor(e) => {
            format!("before its end, only its sponsor {} can take it back", e.sponsor)
        }
        other => format!("refused by the contract Vouchers: {other:?}"),
    };
    Some(MarketRevert { name, text })
}
