//! Where what is differs from what is wanted.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How urgent a condition is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Good to know.
    Note,
    /// Something stops soon, or was lost.
    Warning,
    /// Something does not work, or costs money for nothing.
    Problem,
}

/// `GET /v1/conditions`: something that the node's owner should know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Condition {
    /// A stable name, such as `machine_down`.
    pub kind: String,
    /// What it is about: a lease's id, an offer's series, a deployment's name, or nothing.
    pub subject: String,
    /// How urgent it is.
    pub severity: Severity,
    /// What is the case.
    pub what: String,
    /// What to do about it.
    pub remedy: String,
    /// When it happened, for an incident, which stays until it is acknowledged. Other conditions end with their cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incident_at: Option<u64>,
}

/// `POST /v1/conditions/acknowledge`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Acknowledge {
    /// Only the incidents of this subject; all without it.
    #[serde(default)]
    pub subject: Option<String>,
}
