//! Self-contained requests for containers, Compose projects and jobs. They name no file or variable of the node's host, so a
//! browser or a remote program can send them.

use std::collections::BTreeMap;

use alloy_primitives::B256;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{Resources, Traits, text_number};

use crate::{
    jobs::JobOptions,
    schema,
    types::{Amount, BidRequest, PortLists, PostBid},
    workloads::{WorkloadDomain, WorkloadInfo},
};

/// `POST /v1/launch/workload`, with either `container` or `compose`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct WorkloadLaunch {
    /// At most 12 lower-case letters, digits and hyphens. No deployment may have it.
    pub name: String,
    /// A container in the background. The machine ends with it.
    #[serde(default)]
    pub container: Option<ContainerLaunch>,
    /// The text of a Compose file without builds, bind mounts or other files.
    #[serde(default)]
    pub compose: Option<String>,
    /// The container's environment, or the values that the Compose file interpolates.
    #[serde(default)]
    pub variables: BTreeMap<String, String>,
    /// The machine to rent.
    pub machine: MachineLaunch,
    /// After how many seconds it ends; they are paid in advance. Without it, the machine is renewed hour by hour.
    #[serde(default)]
    pub seconds: Option<u32>,
    /// The most to spend in all.
    #[serde(default)]
    pub budget: Option<Amount>,
    /// The most to spend on one day (UTC).
    #[serde(default)]
    pub daily_budget: Option<Amount>,
    /// Domains of your own, each for a published TCP port, which becomes public.
    #[serde(default)]
    pub domains: Vec<WorkloadDomain>,
    /// The node whose ingress serves the addresses. By default, the machine's provider.
    #[serde(default)]
    #[schemars(with = "Option<schema::B256>")]
    pub via: Option<B256>,
    /// The private network to join, in which containers reach others by name. It is created if it is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_network: Option<String>,
    /// Only check the request.
    #[serde(default)]
    pub dry_run: bool,
}

/// A container whose image the machine pulls, without a login.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ContainerLaunch {
    /// `[REGISTRY/]NAME[:TAG]`
    pub image: String,
    /// The program and arguments to run in place of the image's.
    #[serde(default)]
    pub command: Vec<String>,
    /// Ports to publish, as `sublet run --publish` takes them: `80`, `8080:80`, `9000/http`, `3000/private` or `53/udp`.
    #[serde(default)]
    pub ports: Vec<String>,
    /// Volumes that are backed up, as `NAME:/TARGET` or `NAME:/TARGET:ro`.
    #[serde(default)]
    pub volumes: Vec<String>,
    /// When Docker restarts it: `no`, `on-failure`, `on-failure:N`, `always` or `unless-stopped`.
    #[serde(default)]
    pub restart: Option<String>,
}

/// The machine of a workload.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct MachineLaunch {
    /// Its smallest size. A container gets all its GPUs.
    #[schemars(with = "schema::Resources")]
    pub unit: Resources,
    /// An image with Docker; by default `docker`, or `docker-gpu` with GPUs.
    #[serde(default)]
    pub image: Option<String>,
    /// What the offer must have. Pulling needs `net=internet`. HTTP ports become public with `ingress=http`, a domain or `via`.
    #[serde(default)]
    #[schemars(with = "schema::Traits")]
    pub traits: Traits,
    /// The most to pay, base units a second.
    #[serde(with = "text_number")]
    #[schemars(with = "String")]
    pub max_rate: u64,
    /// Whether interruptible offers are taken too.
    #[serde(default)]
    pub interruptible: bool,
    /// The minimum measured speed of one vCPU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_speed: Option<u32>,
}

/// What a launch consists of.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct LaunchInfo {
    /// Its deployment's document, which `POST /v1/plans` prices.
    pub document: String,
    /// The images that the machine pulls. The node does not check that they exist.
    pub images: Vec<String>,
    /// The ports that the machine opens.
    pub ports: PortLists,
    /// Those that get a public address if there is an ingress.
    pub http_ports: Vec<u16>,
    /// The volumes that are backed up. One that exists already is restored.
    pub volumes: Vec<String>,
    /// What `budget` needs beside the rent at `max_rate`: the price of rejecting a machine that fails, and any deposit for
    /// validators. It is spent only on those.
    pub reserve: Amount,
    /// What was started; nothing in a dry run.
    pub workload: Option<WorkloadInfo>,
}

/// `POST /v1/launch/job`. With `range` and `lines`, there is a task for each combination; with neither, a single task.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct JobLaunch {
    /// Lower-case letters, digits and hyphens.
    pub name: String,
    /// The program and its arguments, with the placeholders `{out}`, `{name}` and `{1}` to `{99}`.
    pub command: Vec<String>,
    /// One task for each number, as `{1}`: `1..100` includes both ends.
    #[serde(default)]
    pub range: Option<String>,
    /// One task for each line, whose tab-separated fields are the next parameters.
    #[serde(default)]
    pub lines: Option<String>,
    /// The most that all its leases may cost.
    pub budget: Amount,
    /// The smallest machine and its highest price. `duration` is the time that is paid at once.
    #[schemars(with = "PostBid")]
    pub machine: BidRequest,
    /// All else, but for `bundle`.
    #[serde(default)]
    pub options: JobOptions,
}

impl JobLaunch {
    /// A job of a single task, with the default options.
    #[must_use]
    pub fn new(name: String, command: Vec<String>, budget: Amount, machine: BidRequest) -> Self {
        Self { name, command, range: None, lines: None, budget, machine, options: JobOptions::default() }
    }
}
