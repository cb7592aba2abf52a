//! Why a credential does not count: each reason has its own name.

use crate::{Did, time};

/// Bytes of the longest credential: a hundred claims.
pub const MAX_JWT_BYTES: usize = 16_384;

/// Why a credential or a presentation is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It is longer than anybody has to read.
    #[error("{0} bytes are more than the {MAX_JWT_BYTES} of a credential: leave claims out")]
    TooLong(usize),
    /// It is no credential in a JWT.
    #[error("it is not a verifiable credential in a JWT: {0}")]
    Malformed(String),
    /// Its signature is not by its issuer's key: somebody else wrote it, or changed it.
    #[error("it is forged: {0} has not signed it")]
    Forged(Did),
    /// Its issuer is none of those that count.
    #[error("its issuer {0} is none of those that were asked for")]
    WrongIssuer(Did),
    /// It is about somebody else.
    #[error("it is about {found}, not about {wanted}")]
    ForeignSubject {
        /// Whom it is about.
        found: Did,
        /// Whom it should be about.
        wanted: Did,
    },
    /// Its time has not come.
    #[error("it is not valid before {}", time::text(*.0))]
    NotYetValid(u64),
    /// Its time is over.
    #[error("it expired at {}: ask its issuer for a new one", time::text(*.0))]
    Expired(u64),
    /// Its issuer has taken it back.
    #[error("{0} has revoked it")]
    Revoked(Did),
    /// Whether it was revoked cannot be found out here.
    #[error("whether it was revoked cannot be checked: {0}")]
    UnknownStatus(String),
    /// A presentation was made for somebody else, or for another occasion.
    #[error("it was presented to another audience or with another nonce: ask for one that was made for you")]
    Replayed,
}

impl Refusal {
    /// The stable name of the reason.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::TooLong(_) => "too_long",
            Self::Malformed(_) => "malformed",
            Self::Forged(_) => "forged",
            Self::WrongIssuer(_) => "wrong_issuer",
            Self::ForeignSubject { .. } => "foreign_subject",
            Self::NotYetValid(_) => "not_yet_valid",
            Self::Expired(_) => "expired",
            Self::Revoked(_) => "revoked",
            Self::UnknownStatus(_) => "unknown_status",
            Self::Replayed => "replayed",
        }
    }
}
