//! [`UsageError`].

use alloy_primitives::B256;
use sublet_core::error::{Kind, ServiceError};

/// Why a usage record cannot be proved.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UsageError {
    #[error("this node has no usage record {number} of lease {lease}: see `sublet usage show {lease}`")]
    NoRecord { number: u64, lease: B256 },
    #[error("usage record {number} of lease {lease} is not anchored yet: run `sublet usage anchor` first")]
    NotAnchored { number: u64, lease: B256 },
}

impl ServiceError for UsageError {
    fn kind(&self) -> Kind {
        match self {
            Self::NoRecord { .. } => Kind::NotFound,
            Self::NotAnchored { .. } => Kind::Invalid,
        }
    }
}
