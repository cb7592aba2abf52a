//! Vouchers: a sponsor's money in an account of its own, which the holder can spend only on leases.
//!
//! The contract `Vouchers` enforces the terms. Nodes check them first, to refuse with a reason before anything is signed.

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

use crate::amount::{format_about, format_duration};

/// The most providers that a voucher can list.
pub const MAX_PROVIDERS: usize = 16;

/// What a sponsor chooses. Amounts are base units.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoucherTerms {
    /// The key that may spend it.
    pub holder: Address,
    /// No lease is funded beyond this second of chain time.
    pub end: u64,
    /// The most by which its balance may fall in a day; 0 for no limit.
    pub daily_limit: u128,
    /// The only providers that it pays; empty for any.
    pub providers: Vec<Address>,
}

impl VoucherTerms {
    /// Whether it pays this provider.
    pub fn pays(&self, provider: Address) -> bool {
        self.providers.is_empty() || self.providers.contains(&provider)
    }
}

/// A voucher as the chain shows it. Amounts are base units.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VoucherState {
    /// Its account in the Market, which is the buyer of its leases.
    pub account: Address,
    /// Who has paid for it, and gets back what is left.
    pub sponsor: Address,
    /// Its limits.
    pub terms: VoucherTerms,
    /// What the sponsor has put in.
    pub cap: u128,
    /// The account's free balance.
    pub free: u128,
    /// How much of that can be spent now.
    pub available: u128,
    /// What has gone back to the sponsor.
    pub refunded: u128,
}

/// Why a voucher does not pay.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
#[non_exhaustive]
pub enum VoucherRefusal {
    #[error("the voucher has ended: ask its sponsor for another one")]
    Ended,
    #[error(
        "the voucher ends in {}, and this could run for {}: ask for less time",
        format_duration(*.left), format_duration(*.wanted)
    )]
    BeyondEnd { left: u64, wanted: u64 },
    #[error("the voucher does not pay the provider {0}: `sublet voucher show` lists those that it pays")]
    Provider(Address),
    #[error(
        "this needs {}, and the voucher has {} left: ask for less time, or rent a cheaper machine",
        format_about(*.needed), format_about(*.free)
    )]
    Spent { needed: u128, free: u128 },
    #[error(
        "this needs {}, and the voucher's daily limit leaves {}: ask for less time, or wait a day",
        format_about(*.needed), format_about(*.available)
    )]
    DailyLimit { needed: u128, available: u128 },
}

impl VoucherState {
    /// Whether it pays `needed` now for a lease that may then be funded `until`. A zero `provider` is any that it allows.
    ///
    /// # Errors
    /// The first term that forbids it.
    pub fn check(&self, provider: Address, needed: u128, until: u64, now: u64) -> Result<(), VoucherRefusal> {
        let Self { free, available, terms: VoucherTerms { end, .. }, .. } = *self;
        if now >= end {
            Err(VoucherRefusal::Ended)
        } else if !provider.is_zero() && !self.terms.pays(provider) {
            Err(VoucherRefusal::Provider(provider))
        } else if until > end {
            Err(VoucherRefusal::BeyondEnd {
                left: end.saturating_sub(now),
                wanted: until.saturating_sub(now),
            })
        } else if needed > free {
            Err(VoucherRefusal::Spent { needed, free })
        } else if needed > available {
            Err(VoucherRefusal::DailyLimit { needed, available })
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_term_is_named_and_its_bound_is_included() {
        let (listed, other) = (Address::repeat_byte(1), Address::repeat_byte(2));
        let terms = VoucherTerms { end: 100, providers: vec![listed], ..VoucherTerms::default() };
        let voucher = VoucherState { terms, free: 10, available: 5, ..VoucherState::default() };
        assert_eq!(voucher.check(listed, 5, 100, 40), Ok(()));
        assert_eq!(voucher.check(Address::ZERO, 5, 100, 40), Ok(()));
        assert_eq!(voucher.check(other, 5, 100, 40), Err(VoucherRefusal::Provider(other)));
        assert_eq!(
            voucher.check(listed, 5, 101, 40),
            Err(VoucherRefusal::BeyondEnd { left: 60, wanted: 61 })
        );
        assert_eq!(
            voucher.check(listed, 6, 100, 40),
            Err(VoucherRefusal::DailyLimit { needed: 6, available: 5 })
        );
        assert_eq!(voucher.check(listed, 11, 100, 40), Err(VoucherRefusal::Spent { needed: 11, free: 10 }));
        assert_eq!(voucher.check(listed, 0, 100, 100), Err(VoucherRefusal::Ended));
    }
}
