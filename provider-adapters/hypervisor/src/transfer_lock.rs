//! Allows one snapshot transfer at a time for each machine.

use std::{fs::File, path::Path};

use sublet_adapter::AdapterError;

use crate::folder;

/// Locked while something is on its way out of or into a machine's folder.
const LOCK: &str = "transfer.lock";

pub(crate) fn turn(dir: &Path) -> Result<File, AdapterError> {
    let turn = folder::lock(dir, LOCK).map_err(|error| failed("begin", &error))?;
    turn.ok_or_else(|| {
        let problem = "a snapshot of this machine is on its way already";
        AdapterError::retryable(problem, "wait until it has arrived")
    })
}

/// Whether a snapshot of a machine's folder is being written out, which must stay as it is until then.
pub(crate) fn is_busy(dir: &Path) -> bool {
    matches!(folder::lock(dir, LOCK), Ok(None))
}

pub(crate) fn failed(what: &str, error: &dyn std::fmt::Display) -> AdapterError {
    AdapterError::retryable(format!("could not {what}: {error}"), "try again, or look into the host's disk")
}
