//! [`MigrationError`].

use std::io;

use alloy_primitives::B256;
use sublet_core::error::{Kind, ServiceError};
use sublet_market::amount::format_duration;

/// Why a machine does not migrate.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MigrationError {
    #[error(
        "the machine has not answered since its last migration, and its earlier lease is still open and paid: try again when \
         it answers, or first run `sublet lease close {old}`"
    )]
    Incomplete { old: B256 },
    #[error("the machine is already migrating: see `sublet bid show {bid}`")]
    UnderWay { bid: B256 },
    #[error(
        "the deployment {deployment} decides where this machine runs. It migrates a container or a Compose project when its \
         provider drains the host; in a deployment file, give the group the policy sublet.policies.Migration"
    )]
    Managed { deployment: String },
    #[error("the machine is stopped: run `sublet lease start {id}` first")]
    Stopped { id: B256 },
    #[error(
        "the lease is paid for {} more, and the shortest one has {}: run `sublet lease top-up {id} --for 1h` first",
        format_duration((*.left).into()), format_duration((*.min).into())
    )]
    TooLittleTime { left: u32, min: u32, id: B256 },
    #[error("the machine is with this provider already")]
    SameProvider,
    #[error("a resold machine cannot migrate: rent another one with --no-sublet, and copy your data to it")]
    Resold,
    #[error("a confidential machine cannot migrate: rent another one, and copy the data with `sublet cp`")]
    Confidential,
    #[error("the machine stays where it is: {why}")]
    NoDestination { why: &'static str },
    #[error("the new provider says: {no}")]
    DestinationSays { no: String },
    #[error("the machine was lost at the destination of its last migration: it is restored first")]
    BeingRestored,
    #[error("the lease's activation is not confirmed yet")]
    ActivationUnconfirmed,
    #[error("the machine did not leave the source in time")]
    LeftLate,
    #[error("the source provider has not signed yet")]
    Unsigned,
    #[error("the machine's transfer was interrupted: {0}")]
    CutOff(io::Error),
    #[error("cannot write the incoming machine: {0}")]
    CannotWrite(io::Error),
    #[error("the machine did not arrive in time")]
    ArrivedLate,
    #[error("{why}")]
    SignatureDeferred { why: String },
    #[error("{why}")]
    SourceBusy { why: String },
}

impl ServiceError for MigrationError {
    fn kind(&self) -> Kind {
        match self {
            Self::Incomplete { .. }
            | Self::UnderWay { .. }
            | Self::Managed { .. }
            | Self::Stopped { .. }
            | Self::TooLittleTime { .. }
            | Self::SameProvider
            | Self::Resold
            | Self::Confidential
            | Self::NoDestination { .. }
            | Self::BeingRestored => Kind::Invalid,
            Self::DestinationSays { .. }
            | Self::ActivationUnconfirmed
            | Self::LeftLate
            | Self::Unsigned
            | Self::CutOff(_)
            | Self::CannotWrite(_)
            | Self::ArrivedLate
            | Self::SignatureDeferred { .. }
            | Self::SourceBusy { .. } => Kind::Unavailable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_that_is_left_is_written_as_a_duration() {
        let said = MigrationError::TooLittleTime { left: 250, min: 300, id: B256::ZERO }.to_string();
        assert!(said.contains("paid for 4m10s more, and the shortest one has 5m:"), "{said}");
    }
}
