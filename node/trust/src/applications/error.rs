//! [`ApplicationError`].

use sublet_core::error::{Kind, ServiceError};

/// Why an application's worker cannot be run or checked.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApplicationError {
    #[error("there is no block since {slot}")]
    NoBlock { slot: u64 },
    #[error("the endpoint is behind: it reports epoch {epoch} after {newest}")]
    EndpointBehind { epoch: u32, newest: u32 },
    #[error("the allotment names a group that is not there")]
    UnknownGroup,
    #[error("{uri} is on IPFS: set orchestrator.ipfs_gateway, for example \"https://ipfs.example.org\"")]
    NoIpfsGateway { uri: String },
    #[error("no other endpoint confirms epoch {epoch}: nothing is removed until one does")]
    EpochUnconfirmed { epoch: u32 },
    #[error(
        "the worker {worker} needs a host with {lacks}: add that to orchestrator.traits if it is so, or leave with `sublet \
         infra leave`"
    )]
    HostLacks { worker: String, lacks: String },
    #[error(
        "the worker {worker} is confidential: install the image that its document measures and set \
         provider.hypervisor.confidential, or leave with `sublet infra leave`"
    )]
    NoTee { worker: String },
    #[error("the worker {worker} does not fit: raise orchestrator.capacity, or take fewer slots")]
    NoRoom { worker: String },
    #[error("the worker {worker} has gone just now")]
    WorkerGone { worker: String },
    #[error("the chain has replaced the block that the work began with")]
    BlockReplaced,
}

impl ServiceError for ApplicationError {
    fn kind(&self) -> Kind {
        match self {
            Self::NoBlock { .. }
            | Self::EndpointBehind { .. }
            | Self::EpochUnconfirmed { .. }
            | Self::NoRoom { .. }
            | Self::WorkerGone { .. }
            | Self::BlockReplaced => Kind::Unavailable,
            Self::UnknownGroup | Self::NoIpfsGateway { .. } | Self::HostLacks { .. } | Self::NoTee { .. } => {
                Kind::Invalid
            }
        }
    }
}
