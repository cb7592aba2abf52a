//! Volumes with real restic. `make test` runs all but [`machines`], and `make volumes-test` all of them.

mod commands;
mod machines;
mod repositories;
mod storage;

/// Adds a row to `reports/volumes.json` for a case whose assertions have held.
fn passed(name: &str) {
    crate::support::passed("volumes", name);
}
