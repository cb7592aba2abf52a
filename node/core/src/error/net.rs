//! [`NetError`].

use alloy_primitives::B256;

use super::kind::Kind;

/// Why a private network cannot be changed or reached.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum NetError {
    #[error("{name:?} cannot name a network: write 1 to {max} of a-z, 0-9 and -, a letter first, like shop")]
    InvalidName { name: String, max: usize },
    #[error("there is a network {name} already")]
    Exists { name: String },
    #[error("there are {max} networks: delete one that is not used")]
    TooMany { max: usize },
    #[error(
        "the machine {machine} is in the network {name}: end its lease first, `sublet lease close {lease}`"
    )]
    InUse { machine: String, name: String, lease: B256 },
    #[error("there is no network {name}: see `sublet net list`, or make it with `sublet net create {name}`")]
    Unknown { name: String },
    #[error("a machine in the network {name} needs a name, by which the others reach it: add --name web1")]
    MachineNeedsName { name: String },
    #[error("the network {name} is full: it has {max} machines")]
    Full { name: String, max: u8 },
    #[error("the WireGuard of the machine does not answer: {why}")]
    NoHandshake { why: String },
    #[error("the network is gone")]
    Gone,
    #[error("this node cannot log in to the machine to set it up: rent it with the home's own ssh key")]
    NoLoginKey,
    #[error("the machine cannot be logged in to yet: try again in a moment")]
    NoLoginYet,
    #[error("the machine reports no WireGuard key")]
    NoWireGuardKey,
}

impl NetError {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::InvalidName { .. }
            | Self::Exists { .. }
            | Self::TooMany { .. }
            | Self::InUse { .. }
            | Self::MachineNeedsName { .. }
            | Self::Full { .. }
            | Self::NoLoginKey => Kind::Invalid,
            Self::Unknown { .. } => Kind::NotFound,
            Self::NoHandshake { .. } | Self::Gone | Self::NoLoginYet | Self::NoWireGuardKey => {
                Kind::Unavailable
            }
        }
    }
}
