//! Machines that run at another provider than the first: [`migration`] moves one, and [`resale`] rents one for a provider's own buyer.

pub mod migration;
pub mod resale;

use alloy_primitives::B256;
use sublet_core::EngineError;
use sublet_runtime::JobEnd;

/// Logs the failure of a lease's job as `problem`.
fn job_end(lease: B256, problem: &str, done: Result<(), EngineError>) -> JobEnd {
    let Err(error) = done else { return JobEnd::Done };
    tracing::warn!(%lease, %error, "{problem}");
    JobEnd::Failed
}
