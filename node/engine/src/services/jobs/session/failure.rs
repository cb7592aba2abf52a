//! Why a session ends.

use std::{io, time::Duration};

use crate::{EngineError, services::jobs::error::JobError};

/// The longest wait for a line or a chunk. The agent may first have to hash or copy a large file, while it still reports.
pub(super) const READ_LIMIT: Duration = Duration::from_secs(90);
pub(super) const WRITE_LIMIT: Duration = Duration::from_secs(900);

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
