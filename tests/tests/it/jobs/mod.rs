//! `sublet job` and `sublet function` with real machines. `make jobs-test` runs all of it.

mod agents;
mod functions;
mod guest;
mod market;
mod programs;

mod jobs_suite {
    mod containers;
    mod faults;
    mod isolation;
}

fn passed(name: &str) {
    crate::support::passed("jobs", name);
}
