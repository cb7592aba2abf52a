//! Why a session ends.

use std::{io, time::Duration};

use alloy_primitives::B256;
use sublet_core::EngineError;

use crate::jobs::{error::JobError, loaded::Loaded};

/// The longest wait for a line or a chunk. The agent may first have to hash or copy a large file, while it still reports.
pub(super) const READ_LIMIT: Duration = Duration::from_secs(90);
pub(super) const WRITE_LIMIT: Duration = Duration::from_secs(900);
const MAX_TRIES: u32 = 5;

#[derive(Debug)]
pub(super) enum Failure {
    /// The next session goes on.
    Cut,
    /// The machine is given up.
    Unfit(String),
    /// The job pauses.
    Local(EngineError),
}

impl From<EngineError> for Failure {
    fn from(error: EngineError) -> Self {
        Self::Local(error)
    }
}

impl From<JobError> for Failure {
    fn from(error: JobError) -> Self {
        Self::Local(error.into())
    }
}

#[derive(Clone, Copy)]
pub(super) enum Direction {
    Upload,
    Download,
}

/// A transfer begins anew in each session, so a link that always breaks before its end must not be paid for ever.
pub(super) async fn limiting_tries(
    loaded: &Loaded,
    lease: B256,
    direction: Direction,
    transfer: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let tries = loaded.with_worker(lease, |worker, _| {
        worker.tries[direction as usize] += 1;
        worker.tries[direction as usize]
    });
    if tries > Some(MAX_TRIES) {
        return Err(Failure::Unfit(format!("{MAX_TRIES} transfers in a row were cut off")));
    }
    transfer.await?;
    loaded.with_worker(lease, |worker, _| worker.tries[direction as usize] = 0);
    Ok(())
}

/// One operation on the stream.
pub(super) async fn within<T>(
    limit: Duration,
    work: impl Future<Output = io::Result<T>>,
) -> Result<T, Failure> {
    tokio::time::timeout(limit, work).await.ok().and_then(Result::ok).ok_or(Failure::Cut)
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    tokio::task::spawn_blocking(work).await.map_err(|_| Failure::Cut)
}
