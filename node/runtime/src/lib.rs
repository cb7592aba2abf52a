//! Schedules reconcilers: a [`Runner`] owns the loop and the handling of errors, and [`Jobs`] runs the slow steps that a pass starts.
//!
//! ```
//! use std::time::Duration;
//!
//! use alloy_primitives::B256;
//! use sublet_runtime::{JobEnd, Jobs, Runner};
//! use tokio_util::sync::CancellationToken;
//!
//! async fn reconcile(lease: B256, stop: CancellationToken) {
//!     let jobs = Jobs::new(stop.clone());
//!     let pass = || async {
//!         jobs.start(lease, async { JobEnd::Later(Duration::from_secs(60)) });
//!         std::io::Result::Ok(())
//!     };
//!     Runner::every(Duration::from_secs(1), &stop).woken_by(jobs.finished()).draining(&jobs).run("the leases", pass).await;
//! }
//! ```

mod jobs;
mod runner;

pub use self::{
    jobs::{JobEnd, Jobs},
    runner::{DRAIN_LIMIT, Reconciler, Runner, changed},
};
