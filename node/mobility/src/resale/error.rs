//! [`ResaleError`].

use alloy_primitives::B256;
use sublet_core::error::{Kind, ServiceError};

/// Why a resold machine cannot be reached.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ResaleError {
    #[error("nothing is leased for {lease}")]
    NothingLeased { lease: B256 },
}

impl ServiceError for ResaleError {
    fn kind(&self) -> Kind {
        match self {
            Self::NothingLeased { .. } => Kind::NotFound,
        }
    }
}
