//! [`DeploymentError`].

use alloy_primitives::{Address, B256};
use sublet_core::error::{Kind, ServiceError};
use sublet_fleet::back_off::BackingOff;
use sublet_infra::{DocumentError, budget::OverBudget};
use sublet_market::amount::{format_at_least, format_hourly};
use sublet_store::{Deployment, Loss};

/// Why a deployment cannot be changed or fulfilled.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DeploymentError {
    #[error("cannot ask cloudwatch://{region}/{alarm} for its metric: {why}")]
    Alarm { region: String, alarm: String, why: Box<dyn std::error::Error + Send + Sync> },
    #[error("no machine for {host}: {why}")]
    OverBudget { host: String, why: Shortfall },
    #[error(
        "no machine is rented for {host} while the adopted lease {lease} may be that machine: close it, or run `sublet status \
         --acknowledge`"
    )]
    MayBeAdopted { host: String, lease: B256 },
    #[error("{host} ends with its funds: {why}")]
    NotRenewed { host: String, why: Shortfall },
    #[error("{host} is not paid as far ahead as its file says: {why}")]
    NotPaidAhead { host: String, why: Shortfall },
    #[error("the lease {id} does not run: see `sublet lease list`")]
    NotRunning { id: B256 },
    #[error("the lease {id} belongs to the deployment {deployment} already")]
    AlreadyManaged { id: B256, deployment: String },
    #[error("a deployment has at most {max} groups")]
    TooManyGroups { max: usize },
    #[error("these machines cannot be described: {error}")]
    Indescribable { error: DocumentError },
    #[error("the machine was given files, which a deployment cannot describe: let its user data fetch them")]
    HasFiles,
    #[error("{name} is a function: choose another name, or change it with `sublet function deploy`")]
    IsPool { name: String },
    #[error(
        "sandboxes is the pool of sandboxes: choose another name, or change it with `sublet sandbox serve`"
    )]
    IsSandboxPool,
    #[error(
        "{name} is stopped for a move to another node: repeat `sublet context move {name}`, or undo that with --cancel"
    )]
    Suspended { name: String },
    #[error(
        "{name} belongs to the context {context}, whose budget pays for it: choose another name, or remove it first"
    )]
    OfContext { name: String, context: String },
    #[error("the name {name} is in use outside this context: choose another")]
    OutsideContext { name: String },
    #[error("there are {max} deployments: destroy one that is not needed, `sublet deploy destroy NAME`")]
    TooMany { max: usize },
    #[error("there is no deployment {name:?}: see `sublet deploy show`")]
    Unknown { name: String },
    #[error("cannot ask http://{group}:{port} for its metric: {why}")]
    Metric { group: String, port: u16, why: MetricError },
    #[error("{host}: {why}")]
    BackingOff { host: String, why: BackingOff },
    #[error("{host}: {} machines in a row have failed (the last: {}); it is paused: remove the cause, then run `sublet deploy apply` again", loss.failures, loss.why)]
    Paused { host: String, loss: Loss },
    #[error("{host} must migrate, but is not running: run `sublet lease start {host}`")]
    Stopped { host: String },
}

/// Why a budget does not suffice, with the remedy. A pool has no document, so its variants name a command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Shortfall {
    #[error(transparent)]
    Document(OverBudget),
    #[error("the rest of its budget pays for no more: raise it with `sublet {0} --budget`")]
    PoolTotal(String),
    #[error("the rest of today's budget (UTC) pays for no more: raise it with `sublet {0} --daily-budget`")]
    PoolDay(String),
}

impl Shortfall {
    pub(super) fn of(deployment: &Deployment, error: OverBudget) -> Self {
        let command = || match deployment.is_sandbox_pool() {
            true => "sandbox set".to_owned(),
            false => format!("function set {}", deployment.template.name),
        };
        match error {
            _ if !deployment.is_pool => Self::Document(error),
            OverBudget::Total { .. } => Self::PoolTotal(command()),
            OverBudget::Day { .. } => Self::PoolDay(command()),
        }
    }
}

/// A place stays empty because of its price limit. Rates are base units a second.
#[derive(Debug, thiserror::Error)]
#[error(
    "{host}: the cheapest offer that fits, of {provider}, asks {}, above the price limit of {}: {}",
    format_hourly(self.rate),
    format_hourly(self.limit),
    self.setting.remedy(self.rate)
)]
pub(super) struct AboveLimit {
    pub(super) host: String,
    pub(super) provider: Address,
    pub(super) rate: u64,
    pub(super) limit: u64,
    pub(super) setting: LimitSetting,
}

/// Where its owner sets a price limit.
#[derive(Debug)]
pub(super) enum LimitSetting {
    /// In the document's group of this name.
    Group(String),
    /// For the container or Compose project of this name.
    Workload(String),
    /// For the function of this name.
    Function(String),
    Sandboxes,
}

impl LimitSetting {
    /// How to allow a rate.
    fn remedy(&self, rate: u64) -> String {
        // Rounded up, because a price for an hour is read rounded down.
        let amount = format_at_least(u128::from(rate) * 3_600);
        let number = amount.split_once(' ').map_or(amount.as_str(), |(number, _symbol)| number);
        match self {
            Self::Group(group) => {
                format!(
                    "give {group} `max_price: {amount}/h` in the file, and run `sublet deploy apply FILE`"
                )
            }
            Self::Workload(name) => format!("run `sublet container update {name} --max-rate {number}/h`"),
            Self::Function(name) => {
                format!("repeat the `sublet function deploy` of {name} with `--max-rate {number}/h`")
            }
            Self::Sandboxes => format!("repeat `sublet sandbox serve` with `--max-rate {number}/h`"),
        }
    }
}

/// Why a Prometheus server has given no metric.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MetricError {
    #[error("its answer has not one number: write a query that gives one, such as sum(…)")]
    NoNumber,
    #[error("no answer within {0} s")]
    Silent(u64),
    #[error(transparent)]
    Io(std::io::Error),
}

impl ServiceError for DeploymentError {
    fn kind(&self) -> Kind {
        match self {
            Self::Alarm { .. }
            | Self::MayBeAdopted { .. }
            | Self::Metric { .. }
            | Self::Paused { .. }
            | Self::BackingOff { .. } => Kind::Unavailable,
            Self::OverBudget { .. } | Self::NotRenewed { .. } | Self::NotPaidAhead { .. } => Kind::Funds,
            Self::Unknown { .. } => Kind::NotFound,
            _ => Kind::Invalid,
        }
    }
}
