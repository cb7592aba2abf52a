//! Other chains and content addresses, with Across's contracts and kubo. `make open-test` runs these.

mod bridge;
mod content;
mod kubo;
mod two_chains;

/// Adds a row to `reports/open.json` for a case whose assertions have held.
pub(crate) fn passed(name: &str) {
    crate::support::passed("open", name);
}
