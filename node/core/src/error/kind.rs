//! Classes of errors.

/// What a caller can do about an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The request cannot succeed as it stands.
    Invalid,
    /// Tokens or budget are missing.
    Funds,
    /// Native currency for gas is missing.
    Gas,
    /// There is no such thing here.
    NotFound,
    /// A counterparty could not be asked, or did not answer.
    Unavailable,
    /// A contract refuses.
    Refused,
    /// The chain did not answer.
    Chain,
    /// The store or the backend failed.
    Internal,
}

impl Kind {
    pub(super) fn code(self) -> &'static str {
        match self {
            Self::Invalid => "invalid",
            Self::Funds => "funds",
            Self::Gas => "gas",
            Self::NotFound => "not_found",
            Self::Unavailable => "unavailable",
            Self::Refused => "refused",
            Self::Chain => "chain",
            Self::Internal => "internal",
        }
    }
}
