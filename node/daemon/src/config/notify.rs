//! `[notify]`: who is told when something needs the owner of this node.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    human,
    problem::{HOUR, Problem, SECOND, is_http, time, wrong},
};

/// `[notify]`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NotifySection {
    /// A program and its arguments, run without a shell once for each alert. It receives the alert as JSON on standard
    /// input.
    pub command: Vec<String>,
    /// Receives each alert as a POST request, signed as the Standard Webhooks specification describes.
    #[schemars(extend("format" = "URL"))]
    pub webhook: Option<String>,
    /// How often the node checks for alerts to send; `1s` to `1h`.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub every: Duration,
}

impl Default for NotifySection {
    fn default() -> Self {
        Self { command: Vec::new(), webhook: None, every: Duration::from_secs(15) }
    }
}

impl NotifySection {
    pub(super) fn check(&self) -> Result<(), Problem> {
        if self.command.is_empty() && self.webhook.is_none() {
            let problem = "needs a command or a webhook, for example command = [\"/usr/local/bin/tell-me\"]";
            return wrong("notify", problem);
        }
        if self.command.first().is_some_and(String::is_empty) {
            return wrong(
                "notify.command",
                "must begin with a program, for example [\"/usr/local/bin/tell-me\"]",
            );
        }
        if self.webhook.as_ref().is_some_and(|url| !is_http(url)) {
            let problem = "must be an HTTP URL, for example \"https://hooks.example.org/sublet\"";
            return wrong("notify.webhook", problem);
        }
        time("notify.every", self.every, SECOND, HOUR, 15 * SECOND)
    }
}
