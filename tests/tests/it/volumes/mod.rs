//! Volumes with real restic. `make test` runs [`repositories`] and [`commands`], and `make volumes-test` all of them.

mod commands;
mod machines;
mod repositories;

/// Adds a row to `reports/volumes.json` for a case whose assertions have held.
fn passed(name: &str) {
    crate::support::passed("volumes", name);
}
