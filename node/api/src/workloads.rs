//! Workloads: a container or a Compose project on the one machine of a deployment.

use alloy_primitives::B256;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_infra::container::{INGRESS, Ports, Workload};
use sublet_market::route::DOMAINS;

use crate::{schema, types::PortLists};

/// `POST /v1/workloads`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct WorkloadRequest {
    /// A deployment document with one machine that has Docker. The workload gets its name.
    pub document: String,
    /// What it consists of.
    pub kind: WorkloadKind,
    /// The name of a tar archive in the home's folder `workloads`, beginning with `upload-`. The node takes it over.
    pub bundle: String,
    /// Ports to open on the machine, beside those of the document. Unlike those, they can change without a new machine.
    #[serde(default)]
    pub ports: PortLists,
    /// After how many seconds from now the workload ends. Without it, an update keeps the end that is set.
    #[serde(default)]
    pub seconds: Option<u32>,
    /// The machine's ports that get a public HTTP address.
    #[serde(default)]
    pub http_ports: Vec<u16>,
    /// Domains of your own, each for one of `http_ports`.
    #[serde(default)]
    pub domains: Vec<WorkloadDomain>,
    /// The node whose ingress serves the addresses. By default, the machine's provider.
    #[serde(default)]
    #[schemars(with = "Option<schema::B256>")]
    pub via: Option<B256>,
    /// Whether an update may replace the machine, which deletes its disk.
    #[serde(default)]
    pub replace_machine: bool,
}

impl WorkloadRequest {
    /// The request for a workload, still without its bundle. Its HTTP ports become public if an ingress is asked for: by the
    /// machine's traits, by a domain or by `via`.
    #[must_use]
    pub fn new(
        kind: WorkloadKind,
        workload: &Workload,
        ports: &Ports,
        domains: Vec<WorkloadDomain>,
        via: Option<B256>,
    ) -> Self {
        let traits = &workload.group.machine.traits;
        let has_ingress =
            traits.contains(INGRESS) || traits.contains(DOMAINS) || via.is_some() || !domains.is_empty();
        Self {
            document: workload.to_yaml(),
            kind,
            ports: (&ports.open).into(),
            http_ports: if has_ingress { ports.http.iter().copied().collect() } else { Vec::new() },
            domains,
            via,
            ..Self::default()
        }
    }
}

/// A domain under which a port of a workload is served.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct WorkloadDomain {
    /// The domain, in lower case.
    pub name: String,
    /// The machine's port.
    pub port: u16,
    /// Whether the machine terminates TLS itself.
    #[serde(default)]
    pub passthrough: bool,
}

/// What a workload consists of.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum WorkloadKind {
    /// A container in the background. The machine ends with it.
    #[default]
    Container,
    /// The same, but a client starts it and reads its output.
    AttachedContainer,
    /// A Compose project. The machine stays until its owner ends it.
    Compose,
}

/// How far a workload is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum WorkloadState {
    /// It has no provider.
    #[default]
    Renting,
    /// Its machine does not answer yet.
    Booting,
    /// Its files are being sent, or its images pulled and built.
    Starting,
    /// Its containers have been started.
    Running,
    /// It could not be started, and its machine is still rented.
    Failed,
    /// Its machine has been given up.
    Ended,
}

/// A container or a Compose project.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct WorkloadInfo {
    /// Also the name of its deployment.
    pub name: String,
    /// What it consists of.
    pub kind: WorkloadKind,
    /// How far it is.
    pub state: WorkloadState,
    /// The lease of the machine that it was last seen on.
    #[schemars(with = "Option<schema::B256>")]
    pub lease: Option<B256>,
    /// The public URLs of its HTTP ports.
    pub addresses: Vec<String>,
    /// As they were asked for.
    pub domains: Vec<WorkloadDomain>,
    /// As it was asked for.
    #[schemars(with = "Option<schema::B256>")]
    pub via: Option<B256>,
    /// When it ends by itself, Unix seconds of chain time.
    pub ends_at: Option<u64>,
    /// What is wrong, with the remedy.
    pub problem: Option<String>,
    /// What is no failure yet, with the remedy: data that no backup has.
    #[serde(default)]
    pub warning: Option<String>,
    /// Of a container that has exited.
    pub exit_code: Option<u8>,
    /// The last lines of pulling, building and starting, and of an exited container. Empty with the `read` scope.
    pub log: Vec<String>,
    /// The number of the last line in `log`.
    pub log_lines: u64,
}
