//! A fact about the chain that is measured when it is needed, and kept for a while.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::ChainError;

/// The last measurement, and when it was made.
#[derive(Debug)]
pub(crate) struct Measured<T> {
    last: Mutex<Option<(Instant, T)>>,
    /// Callers that come together share one measurement.
    turn: tokio::sync::Mutex<()>,
}

impl<T> Default for Measured<T> {
    fn default() -> Self {
        Self { last: Mutex::new(None), turn: tokio::sync::Mutex::new(()) }
    }
}

impl<T: Copy> Measured<T> {
    /// The last value, unless it is older than `life`.
    pub(crate) fn within(&self, life: Duration) -> Option<T> {
        let (at, value) = (*self.last.lock())?;
        (at.elapsed() <= life).then_some(value)
    }

    /// The same, or else what `measure` gives.
    pub(crate) async fn get(
        &self,
        life: Duration,
        measure: impl Future<Output = Result<T, ChainError>>,
    ) -> Result<T, ChainError> {
        let _turn = self.turn.lock().await;
        if let Some(value) = self.within(life) {
            return Ok(value);
        }
        let value = measure.await?;
        *self.last.lock() = Some((Instant::now(), value));
        Ok(value)
    }
}
