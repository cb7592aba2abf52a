//! Sandboxes: containers that start in a fraction of a second, in a pool of machines. Times are seconds.

use std::collections::BTreeMap;

use alloy_primitives::B256;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    schema,
    types::{Amount, BidRequest, PostBid},
};

/// The node serves E2B's API at the names below this one. RFC 6761 gives them the loopback address.
pub const DOMAIN: &str = "sandbox.localhost";

/// `PUT /v1/sandbox-pool`. It replaces all settings. Sandboxes that exist keep theirs.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SandboxPoolRequest {
    /// Each machine and its highest price, as for a function. Its image needs Docker and Python 3.11.
    #[schemars(with = "PostBid")]
    pub machine: BidRequest,
    /// What sandboxes get.
    pub options: SandboxOptions,
    /// How it scales, and what it may spend.
    #[serde(default)]
    pub limits: SandboxPoolLimits,
    /// The name of a tar archive with the templates' files, as `POST /v1/bundles` makes one. Without one, the request is
    /// only checked.
    #[serde(default)]
    pub bundle: Option<String>,
}

impl SandboxPoolRequest {
    /// A request that is only checked.
    #[must_use]
    pub fn new(machine: BidRequest, options: SandboxOptions, limits: SandboxPoolLimits) -> Self {
        Self { machine, options, limits, bundle: None }
    }
}

/// What each sandbox gets.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SandboxOptions {
    /// By their names. One must be called `base`.
    pub templates: BTreeMap<String, SandboxImage>,
    /// The most CPU time, in thousandths of a CPU.
    pub millicpus: u32,
    /// The most memory.
    pub memory_mib: u32,
    /// The most that it can write.
    pub disk_mib: u32,
    /// The most processes and threads.
    pub processes: u32,
    /// Host names, patterns such as `*.example.org`, and networks. `*` is the internet, and an empty list nothing.
    pub reach: Vec<String>,
    /// Sandboxes in one machine.
    pub per_machine: u32,
    /// Where the node serves E2B's API, on its loopback address.
    pub port: u16,
}

impl Default for SandboxOptions {
    fn default() -> Self {
        Self {
            templates: BTreeMap::new(),
            millicpus: 1_000,
            memory_mib: 512,
            disk_mib: 1_024,
            processes: 256,
            reach: vec!["*".to_owned()],
            per_machine: 4,
            port: 8790,
        }
    }
}

/// A template.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SandboxImage {
    /// A container image, or a folder of the bundle with `Dockerfile` and `context`.
    pub image: String,
    /// Whether `image` is such a folder.
    pub is_built: bool,
    /// Whether the bundle's `images.tar` has the image. Otherwise machines pull it.
    pub is_sent: bool,
}

/// `POST /v1/sandbox-pool/limits`. It replaces all of them.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SandboxPoolLimits {
    /// Free places that the pool keeps.
    pub spare: u32,
    /// The most machines.
    pub max: u32,
    /// How long a machine stays after it was last needed.
    pub idle: u32,
    /// How long a request waits for a place.
    pub hold: u32,
    /// The most that it may cost in all.
    pub budget: Option<Amount>,
    /// The most that it may cost on one day (UTC).
    pub daily_budget: Option<Amount>,
}

impl Default for SandboxPoolLimits {
    fn default() -> Self {
        // E2B's SDKs wait 60 seconds for a response.
        Self { spare: 1, max: 3, idle: 300, hold: 50, budget: None, daily_budget: None }
    }
}

/// The pool.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct SandboxPoolInfo {
    /// What sandboxes get.
    pub options: SandboxOptions,
    /// How it scales, and what it may spend.
    pub limits: SandboxPoolLimits,
    /// Whether it was stopped, and its last machines end.
    pub is_ending: bool,
    /// Its bids and leases.
    pub machines: u64,
    /// Those that take sandboxes.
    pub ready: u64,
    /// Those that run or are paused.
    pub sandboxes: u64,
    /// Requests that wait for a place.
    pub waiting: u32,
    /// What it has cost, with all that its open leases can still cost.
    pub spent: Amount,
    /// The file on the node's host with the certificate that it shows to clients of TLS.
    pub certificate: String,
    /// What is wrong, with the remedy.
    pub problem: Option<String>,
}

/// `POST /v1/sandboxes`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SandboxRequest {
    /// `base` by default.
    pub template: Option<String>,
    /// Until it is removed; 300 by default.
    pub timeout: Option<u32>,
    /// Variables of all its commands.
    pub environment: BTreeMap<String, String>,
}

/// The query of `GET /v1/sandboxes`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SandboxesWanted {
    /// Also those that have ended within a day.
    pub all: bool,
}

/// What a sandbox does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SandboxState {
    /// It takes commands.
    #[default]
    Running,
    /// It has only its files.
    Paused,
    /// It is over.
    Ended,
}

/// A sandbox.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct SandboxInfo {
    /// Whoever knows it can reach its ports from the node's host.
    pub id: String,
    /// What it does.
    pub state: SandboxState,
    /// Its template's name.
    pub template: String,
    /// The name of the key that has created it; none for the node's owner.
    pub key: Option<String>,
    /// Its machine.
    #[schemars(with = "schema::B256")]
    pub lease: B256,
    /// How long it has existed.
    pub seconds: u64,
    /// Until its timeout; 0 once it has ended.
    pub seconds_left: u64,
    /// Its share of the machine's price for that time.
    pub cost: Amount,
    /// What has ended it.
    pub why: Option<String>,
}

/// `PUT /v1/sandbox-keys/{name}`
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SandboxKeyRequest {
    /// The most that its sandboxes may cost in all.
    pub budget: Option<Amount>,
}

/// An API key for E2B's SDKs.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct SandboxKeyInfo {
    /// What its owner calls it.
    pub name: String,
    /// The value for `E2B_API_KEY`.
    pub secret: String,
    /// How many sandboxes it has created.
    pub sandboxes: u64,
    /// Their time together.
    pub seconds: u64,
    /// Their cost together.
    pub cost: Amount,
    /// The most that they may cost.
    pub budget: Option<Amount>,
}
