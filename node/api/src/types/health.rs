//! The results of a node's health checks.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How serious a finding is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// It works.
    Ok,
    /// It works now, and something should be done.
    Warning,
    /// It keeps the node from its work.
    Failed,
    /// It could not be looked at.
    Skipped,
}

/// What one look has found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Finding {
    /// What was looked at.
    pub part: String,
    /// How it is.
    pub verdict: Verdict,
    /// What was seen.
    pub detail: String,
    /// What to do, if anything.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
}

impl Finding {
    /// A part that works.
    pub fn ok(part: &str, detail: impl Into<String>) -> Self {
        Self { part: part.to_owned(), verdict: Verdict::Ok, detail: detail.into(), remedy: None }
    }

    /// A finding with a remedy.
    pub fn of(part: &str, verdict: Verdict, detail: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { part: part.to_owned(), verdict, detail: detail.into(), remedy: Some(remedy.into()) }
    }
}
