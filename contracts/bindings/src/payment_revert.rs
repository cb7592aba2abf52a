//! Why `Deposits`, `Vouchers`, `Reclaims` or `Reservations` refused a call.

use alloy::{primitives::utils::format_ether, sol_types::SolInterface};

use crate::{
    Deposits::DepositsErrors,
    Reclaims::ReclaimsErrors,
    Reservations::ReservationsErrors,
    Vouchers::VouchersErrors,
    revert_reason::{MarketRevert, plain},
};

/// `None` for data that none of them can have produced.
pub(crate) fn decode(data: &[u8]) -> Option<MarketRevert> {
    let other = plain::<DepositsErrors>("Deposits", data, DepositsErrors::name_by_selector)
        .or_else(|| plain::<ReclaimsErrors>("Reclaims", data, ReclaimsErrors::name_by_selector))
        .or_else(|| plain::<ReservationsErrors>("Reservations", data, ReservationsErrors::name_by_selector));
    other.or_else(|| of_vouchers(data))
}

fn of_vouchers(data: &[u8]) -> Option<MarketRevert> {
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
