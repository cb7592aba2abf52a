//! [`CredentialError`].

use std::{io, sync::Arc};

use alloy_primitives::B256;
use sublet_core::error::{Kind, ServiceError};
use sublet_identity::{Refusal, WebDid};

/// Why a credential cannot be issued, kept or presented.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum CredentialError {
    #[error("the credential in the store is damaged: add it again")]
    Damaged,
    #[error("this key has no place left in its status list: issue with another one")]
    StatusListFull,
    #[error("{issuer} has issued this credential, and nobody else can revoke it")]
    OtherIssuer { issuer: String },
    #[error(
        "the credential is about {subject}: only that account's own key can present it, and this node's is {holder}"
    )]
    OtherSubject { subject: String, holder: String },
    #[error("the node's key cannot sign")]
    CannotSign,
    #[error(
        "this node has no credential {id}: see `sublet credential list`, or add it with `sublet credential add`"
    )]
    Unknown { id: B256 },
    #[error("the keys of {issuer} at {}: {error}", .issuer.url())]
    IssuerKeys { issuer: WebDid, error: Arc<io::Error> },
    #[error("{0}")]
    IssuerDocument(Refusal),
    #[error("its provider does not show it")]
    NotShown,
    #[error("{} ({})", .0, .0.code())]
    Refused(Refusal),
    #[error(
        "the reservation's provider does not meet the requirement ({detail}): use another reservation, or none"
    )]
    Unmet { detail: String },
}

impl ServiceError for CredentialError {
    fn kind(&self) -> Kind {
        match self {
            Self::Damaged
            | Self::StatusListFull
            | Self::OtherIssuer { .. }
            | Self::OtherSubject { .. }
            | Self::CannotSign
            | Self::IssuerKeys { .. }
            | Self::IssuerDocument(_)
            | Self::Refused(_) => Kind::Invalid,
            Self::Unknown { .. } => Kind::NotFound,
            Self::NotShown | Self::Unmet { .. } => Kind::Refused,
        }
    }
}
