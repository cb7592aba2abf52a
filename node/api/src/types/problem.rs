//! What the API says when it says no.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What went wrong.
#[derive(Debug, Clone, JsonSchema)] // Serde's traits are implemented in `legacy`.
pub struct ErrorBody {
    /// One line, with the remedy.
    #[schemars(rename = "detail")]
    pub error: String,
    /// Stable: `invalid`, `funds`, `gas`, `not_found`, `refused`, `chain`, `unavailable`, `unauthorized`, `forbidden`,
    /// `internal`.
    pub code: String,
}

/// The body of every error: problem details by RFC 9457, as `application/problem+json`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Problem {
    /// `about:blank`: the title is the status in words, and `code` says more.
    pub r#type: String,
    /// The HTTP status in words.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What went wrong.
    #[serde(flatten)]
    pub body: ErrorBody,
}
