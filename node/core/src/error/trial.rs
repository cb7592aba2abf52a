//! [`TrialError`].

use alloy_primitives::B256;

use super::kind::Kind;

/// Why an offer's unit cannot be tried.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum TrialError {
    #[error("there is no offer {offer}: see `sublet offer list`")]
    UnknownOffer { offer: B256 },
    #[error(
        "the provider no longer knows this version of its offer, and no newer one has arrived: try again in a minute"
    )]
    StaleOffer,
    #[error("the provider cannot boot a unit: {why}")]
    NoBoot { why: String },
    #[error("the work cannot be checked: {error}")]
    Uncheckable { error: String },
    #[error(
        "checking a unit with {mib} MiB takes as much here, and {free} MiB are free: try it from a larger host, or a smaller \
         unit"
    )]
    TooLargeToCheck { mib: u32, free: u64 },
    #[error("the unit does not answer {why}")]
    NoAnswer { why: String },
    #[error("the unit has not done its work: it answers '{answer}'")]
    WrongAnswer { answer: String },
}

impl TrialError {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::UnknownOffer { .. } => Kind::NotFound,
            Self::StaleOffer | Self::NoBoot { .. } | Self::NoAnswer { .. } | Self::WrongAnswer { .. } => {
                Kind::Unavailable
            }
            Self::Uncheckable { .. } | Self::TooLargeToCheck { .. } => Kind::Invalid,
        }
    }
}
