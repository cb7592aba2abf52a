//! Interruptible offers: the provider may take the machine back after a stated notice, and forfeits nothing.
//!
//! The buyer signs a [`Consent`] before it asks. With that, the contract `Reclaims` closes the lease once the provider has given
//! notice on chain and the notice has run out.

use std::ops::RangeInclusive;

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};

use crate::{OrderSignature, Traits, text_number};

/// The key of the trait that states the notice: `interruptible=120s`.
pub const TRAIT: &str = "interruptible";
/// The notices that an offer may state, seconds. In less than a minute no buyer can react.
pub const NOTICES: RangeInclusive<u32> = 60..=86_400;
/// Seconds after its end for which a notice can be used, as the contract has it.
pub const GRACE: u64 = 600;

/// Whether an offer with these traits says that it is interruptible, in whatever form.
pub fn is_interruptible(traits: &Traits) -> bool {
    traits.value(TRAIT).is_some()
}

/// The notice that an offer states, in seconds; `None` if it states none within [`NOTICES`].
pub fn notice_of(traits: &Traits) -> Option<u32> {
    u32::try_from(traits.seconds(TRAIT)?).ok().filter(|notice| NOTICES.contains(notice))
}

/// What a buyer agrees to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Consent {
    /// The lease: its bid's digest.
    pub lease: B256,
    /// The key that signs.
    pub signer: Address,
    /// It holds only if this provider gets the lease,
    pub provider: Address,
    /// at this rate or less, in base units per second.
    #[serde(with = "text_number")]
    pub max_rate: u64,
    /// Seconds from the notice until the lease may be closed.
    pub notice: u32,
}

/// A consent that its provider can use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedConsent {
    /// Its terms.
    pub consent: Consent,
    /// Over the Market's call that `Reclaims.closing` makes of them.
    pub signature: OrderSignature,
}

/// How far a lease's interruption is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// No notice was given, or the last one can no longer be used.
    Unnoticed,
    /// The machine may run until this second.
    Noticed(u64),
    /// The provider may close the lease since this second.
    Due(u64),
}

impl Stage {
    /// At `now`, for a lease whose last notice was given at `given_at`, or 0 if never.
    pub fn of(given_at: u64, notice: u32, now: u64) -> Self {
        let end = given_at.saturating_add(notice.into());
        if given_at == 0 || now > end.saturating_add(GRACE) {
            Self::Unnoticed
        } else if now < end {
            Self::Noticed(end)
        } else {
            Self::Due(end)
        }
    }

    /// When the notice ends, if one counts.
    pub fn end(self) -> Option<u64> {
        match self {
            Self::Unnoticed => None,
            Self::Noticed(end) | Self::Due(end) => Some(end),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notice_counts_from_its_end_until_its_grace_is_over() {
        assert_eq!(Stage::of(0, 60, 10), Stage::Unnoticed);
        assert_eq!(Stage::of(100, 60, 159), Stage::Noticed(160));
        assert_eq!(Stage::of(100, 60, 160), Stage::Due(160));
        assert_eq!(Stage::of(100, 60, 760), Stage::Due(160));
        assert_eq!(Stage::of(100, 60, 761), Stage::Unnoticed);
    }

    #[test]
    fn a_notice_that_is_too_short_or_unreadable_is_none() {
        let traits = |value: &str| Traits::new([format!("{TRAIT}={value}")]).unwrap();
        assert_eq!(notice_of(&traits("120s")), Some(120));
        for value in ["59s", "2m", "yes", "99999999999s"] {
            assert!(is_interruptible(&traits(value)) && notice_of(&traits(value)).is_none(), "{value}");
        }
    }
}
