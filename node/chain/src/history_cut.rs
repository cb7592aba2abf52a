//! Tracks histories that an endpoint could not serve whole.

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::ChainError;

/// Reports histories that were cut short.
#[derive(Debug)]
pub(crate) struct Reach {
    /// The block of the last cut, and when that was.
    pub(crate) last: Mutex<Option<(u64, Instant)>>,
    pub(crate) warn: fn(&ChainError),
}

impl Reach {
    pub(crate) fn new(warn: fn(&ChainError)) -> Self {
        Self { last: Mutex::default(), warn }
    }
}
