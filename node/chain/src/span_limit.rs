//! Learns an endpoint's limit on the block range of a log request.

use std::time::Duration;

use tokio::time::Instant;

/// Blocks that one request spans at most.
pub(crate) const MAX_SPAN: u64 = 100_000;
/// A request for more blocks than this may time out because of its size.
pub(crate) const SLOW_SPAN: u64 = 2_000;
/// Ranges in one batch: free plans often take no more.
const BATCH: u64 = 10;
/// How long ranges are asked for one by one after a batch has failed.
const UNBATCHED_FOR: Duration = Duration::from_secs(600);
/// A limit is tried again after this time: it may have been one on results, in a busy range.
const REMEMBERED_FOR: Duration = Duration::from_secs(3_600);

/// What is known of an endpoint's limit, in blocks.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SpanLimit {
    pub(crate) served: u64,
    pub(crate) refused: Option<(u64, Instant)>,
    pub(crate) batch_failed: Option<Instant>,
}

impl SpanLimit {
    /// The span to ask for next.
    pub(crate) fn span(&self) -> u64 {
        match self.refused.filter(|(_, at)| at.elapsed() < REMEMBERED_FOR) {
            None => MAX_SPAN,
            Some((refused, _)) if self.served == 0 => (refused / 4).max(1),
            Some((refused, _)) => self.served.midpoint(refused),
        }
    }

    /// The blocks that one batch spans, once the limit is known exactly and if it is narrow.
    pub(crate) fn batch_span(&self) -> Option<u64> {
        let is_allowed = self.batch_failed.is_none_or(|at| at.elapsed() >= UNBATCHED_FOR);
        (is_allowed && self.span() == self.served).then(|| (self.served * BATCH).min(SLOW_SPAN))
    }

    pub(crate) fn note_served(&mut self, span: u64) {
        self.served = self.served.max(span);
    }

    pub(crate) fn note_refused(&mut self, span: u64) {
        if span <= self.served {
            self.served = 0;
        }
        self.refused = Some((span, Instant::now()));
    }
}
