//! [`DeploymentError`].

use alloy_primitives::B256;
use sublet_core::error::{Kind, ServiceError};

/// Why a deployment cannot be changed or fulfilled.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DeploymentError {
    #[error("cannot ask cloudwatch://{region}/{alarm} for its metric: {why}")]
    Alarm { region: String, alarm: String, why: String },
    #[error("no machine for {host}: {error}")]
    OverBudget { host: String, error: String },
    #[error(
        "no machine is rented for {host} while the adopted lease {lease} may be that machine: close it, or run `sublet status \
         --acknowledge`"
    )]
    MayBeAdopted { host: String, lease: B256 },
    #[error("{host} {otherwise}: {why}")]
    RenewalOverBudget { host: String, otherwise: String, why: String },
    #[error("the lease {id} does not run: see `sublet lease list`")]
    NotRunning { id: B256 },
    #[error("the lease {id} belongs to the deployment {deployment} already")]
    AlreadyManaged { id: B256, deployment: String },
    #[error("a deployment has at most {max} groups")]
    TooManyGroups { max: usize },
    #[error("these machines cannot be described: {error}")]
    Indescribable { error: String },
    #[error("the machine was given files, which a deployment cannot describe: let its user data fetch them")]
    HasFiles,
    #[error("{name} is a function: choose another name, or change it with `sublet function deploy`")]
    IsPool { name: String },
    #[error("there are {max} deployments: destroy one that is not needed, `sublet deploy destroy NAME`")]
    TooMany { max: usize },
    #[error("there is no deployment {name:?}: see `sublet deploy show`")]
    Unknown { name: String },
    #[error("cannot ask http://{group}:{port} for its metric: {why}")]
    Metric { group: String, port: u16, why: String },
    #[error("{why}")]
    BackingOff { why: String },
    #[error("{host} must migrate, but is not running: run `sublet lease start {host}`")]
    Stopped { host: String },
}

impl ServiceError for DeploymentError {
    fn kind(&self) -> Kind {
        match self {
            Self::Alarm { .. }
            | Self::MayBeAdopted { .. }
            | Self::Metric { .. }
            | Self::BackingOff { .. } => Kind::Unavailable,
            Self::OverBudget { .. } | Self::RenewalOverBudget { .. } => Kind::Funds,
            Self::NotRunning { .. }
            | Self::AlreadyManaged { .. }
            | Self::TooManyGroups { .. }
            | Self::Indescribable { .. }
            | Self::HasFiles
            | Self::IsPool { .. }
            | Self::TooMany { .. }
            | Self::Stopped { .. } => Kind::Invalid,
            Self::Unknown { .. } => Kind::NotFound,
        }
    }
}
