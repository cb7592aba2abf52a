//! Contexts and rented nodes, as the user of a laptop behind a router sees them: `make remote-test`.
//!
//! Emulated machines make each test take minutes. So it has many cases, and goes on after one that has failed if it can.

mod project;
mod vouchers;
mod world;

pub(crate) use self::world::is_isolated;

mod remote_suite {
    mod jobs;
    mod machines;
    mod moves;
    mod pages;
    mod rented;
    mod scopes;
}

/// The rows go into `reports/remote.json`.
const REPORT: &str = "remote";
