//! `sublet run` and `sublet compose`, with Docker in real machines. `make containers-test` runs all but [`agent`].

mod agent;
mod compose;
pub(crate) mod market;
mod run;
