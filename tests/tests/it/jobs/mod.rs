//! `sublet job` and `sublet function` with real machines. `make jobs-test` runs all of it.

mod agents;
mod containers;
mod faults;
mod functions;
mod market;
mod programs;

fn passed(name: &str) {
    crate::support::passed("jobs", name);
}
