//! [`WorkloadError`].

use std::io;

use sublet_core::error::{Kind, ServiceError};

/// Why a workload cannot be applied or found.
#[derive(Debug, thiserror::Error)]
pub(super) enum WorkloadError {
    #[error("there is no container or Compose project {name:?}: see `sublet container ls`")]
    Unknown { name: String },
    #[error("the name {name} is in use: choose another, or end that one with `sublet {remedy} {name}`")]
    NameTaken { name: String, remedy: &'static str },
    #[error("the last machine of {name} is still ending: try again in a moment")]
    Ending { name: String },
    #[error("a workload runs on one machine: its document must have one group of one machine")]
    NotOneMachine,
    #[error("port {port} is not among the machine's ports: add it to the document")]
    PortClosed { port: u16 },
    #[error(
        "{name} publishes this port: take it out of the project and run `up` first, or end it with `sublet container rm {name}`"
    )]
    PortInUse { name: String },
    #[error("the domain {domain} needs a port of its own among http_ports")]
    DomainWithoutPort { domain: String },
    #[error("this replaces the machine of {name} and deletes its disk: set replace_machine to allow it")]
    LosesDisk { name: String },
    #[error(
        "cannot take the bundle {file:?}: {error}; write it as upload-NAME into the home's folder `workloads`"
    )]
    Bundle { file: String, error: io::Error },
}

impl ServiceError for WorkloadError {
    fn kind(&self) -> Kind {
        match self {
            Self::Unknown { .. } => Kind::NotFound,
            Self::Ending { .. } => Kind::Unavailable,
            Self::NameTaken { .. }
            | Self::NotOneMachine
            | Self::PortClosed { .. }
            | Self::PortInUse { .. }
            | Self::DomainWithoutPort { .. }
            | Self::LosesDisk { .. }
            | Self::Bundle { .. } => Kind::Invalid,
        }
    }
}
