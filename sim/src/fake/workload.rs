//! A machine's agent for workloads. A bundle is one word, and its containers start at once.

use serde::{Deserialize, Serialize};

/// The part of a disk that belongs to its workload.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FakeWorkload {
    /// The bundle that runs.
    pub bundle: Option<String>,
    revision: Option<String>,
}

impl FakeWorkload {
    /// What a command of the workloads' service prints; `None` for other commands.
    pub(super) fn run(&mut self, command: &str) -> Option<String> {
        if let Some(rest) = command.strip_prefix("call containers 'install' ") {
            // The fake ssh client appends the input to the command.
            let words: Vec<&str> = rest.split_whitespace().map(|word| word.trim_matches('\'')).collect();
            if let [revision, bytes, _container, bundle] = words[..]
                && bytes.parse() == Ok(bundle.len())
            {
                (self.bundle, self.revision) = (Some(bundle.to_owned()), Some(revision.to_owned()));
            }
        } else if command.starts_with("call report ") {
            let report = |revision| format!("revision {revision}\nstate ready\nhas_run true\n");
            return Some(self.revision.as_ref().map(report).unwrap_or_default());
        } else {
            return None;
        }
        Some(String::new())
    }
}
