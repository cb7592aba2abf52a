//! `sublet job` with real machines. `make jobs-test` runs all of it.

mod agents;
mod containers;
mod faults;
mod market;
mod programs;

fn passed(name: &str) {
    crate::support::passed("jobs", name);
}
