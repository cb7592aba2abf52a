//! A machine's agent for workloads. A bundle is one word, and its containers start at once.

use serde::{Deserialize, Serialize};

/// Stands in for the command by which the fake ssh client uploads a bundle.
pub(super) const UPLOAD: &str = "upload ";

/// The part of a disk that belongs to its workload.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FakeWorkload {
    /// The bundle that runs.
    pub bundle: Option<String>,
    revision: Option<String>,
    incoming: Option<String>,
}

impl FakeWorkload {
    /// What a command of the workloads' service prints; `None` for other commands.
    pub(super) fn run(&mut self, command: &str) -> Option<String> {
        let first_word = |text: &str| text.split_whitespace().next().map(str::to_owned);
        if let Some(bundle) = command.strip_prefix(UPLOAD) {
            self.incoming = first_word(bundle);
        } else if let Some((_, arguments)) = command.rsplit_once("exec bash agent.sh install ") {
            if let Some(bundle) = self.incoming.take() {
                (self.bundle, self.revision) = (Some(bundle), first_word(arguments));
            }
        } else if command.contains("[ -s revision ]") {
            let report = |revision| format!("revision {revision}\nstate ready\nhas_run true\n");
            return Some(self.revision.as_ref().map(report).unwrap_or_default());
        } else {
            return None;
        }
        Some(String::new())
    }
}
