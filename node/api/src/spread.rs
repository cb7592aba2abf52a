//! How an application's workers are spread over operators, regions and clouds.

use alloy_primitives::Address;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// The body of `POST /v1/applications/{address}/spread`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SpreadRequest {
    /// The DIDs of the issuers whose credentials count. Without any, only accounts are told apart.
    pub issuers: Vec<String>,
}

/// The workers of the current epoch, by what their hosts' credentials say. Each list has the largest share first.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Spread {
    /// How many workers have a host.
    pub workers: u32,
    /// By their hosts' accounts.
    pub accounts: Vec<WorkerShare>,
    /// By the claim `legal_name`.
    pub operators: Vec<WorkerShare>,
    /// By the claim `region`.
    pub regions: Vec<WorkerShare>,
    /// By the claim `cloud`.
    pub clouds: Vec<WorkerShare>,
    /// The hosts that have shown no credential that counts.
    pub unverified: Vec<UnverifiedHost>,
}

/// The workers whose hosts have one value. A host with several values counts for each.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct WorkerShare {
    /// The value; null for the hosts that have none.
    pub value: Option<String>,
    /// How many workers.
    pub workers: u32,
}

/// A host of which nothing is known but its account.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct UnverifiedHost {
    /// Its account.
    #[schemars(with = "schema::Address")]
    pub host: Address,
    /// The reason.
    pub why: String,
}
