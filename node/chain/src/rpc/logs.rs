//! The only caller of `eth_getLogs`. It finds the widest range that an endpoint serves by bisection, and remembers it.
//! Behind a narrow limit it asks for several ranges in one JSON-RPC batch.

use std::{ops::RangeInclusive, time::Duration};

use alloy::{
    providers::Provider as _,
    rpc::{
        client::BatchRequest,
        types::{Filter, Log},
    },
    transports::{RpcError, TransportError, TransportResult},
};
use parking_lot::MutexGuard;
use tokio::time::Instant;

use super::Rpc;
use crate::{error::ChainError, transport::mentions};

/// Requests that a caller with a cursor makes before it moves the cursor.
const PAGES_A_STEP: u64 = 20;
/// Blocks that are skipped beyond the pruned ones, because pruning goes on during the search.
const PRUNING_MARGIN: u64 = 64;
/// The error code for expired history (EIP-4444).
const EXPIRED: i64 = 4_444;
const PRUNED: [&str; 2] = ["pruned", "history unavailable"];
const TOO_WIDE: [&str; 7] = ["range", "limit", "exceed", "too many", "too large", "too big", "more than"];
/// Blocks that one request spans at most.
const MAX_SPAN: u64 = 100_000;
/// A request for more blocks than this may time out because of its size.
const SLOW_SPAN: u64 = 2_000;
/// Ranges in one batch: free plans often take no more.
const BATCH: u64 = 10;
/// How long ranges are asked for one by one after a batch has failed.
const UNBATCHED_FOR: Duration = Duration::from_secs(600);
/// A limit is tried again after this time: it may have been one on results, in a busy range.
const REMEMBERED_FOR: Duration = Duration::from_secs(3_600);

/// The end of a range at which reading starts.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Start {
    Oldest,
    Newest,
}

impl Start {
    /// So many blocks from this end of `first..=last`.
    fn take(self, span: u64, first: u64, last: u64) -> (u64, u64) {
        match self {
            Self::Oldest => (first, first + (span - 1)),
            Self::Newest => (last - (span - 1), last),
        }
    }
}

/// All logs of some blocks, the oldest first.
#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) blocks: RangeInclusive<u64>,
    pub(crate) logs: Vec<Log>,
}

#[derive(Debug, PartialEq, Eq)]
enum Cause {
    Pruned,
    TooWide,
    /// A refusal in unknown words, which a narrower range may or may not avoid.
    Unknown,
    Unavailable,
}

fn cause(error: &TransportError) -> Cause {
    match error {
        RpcError::ErrorResp(said) if said.code == EXPIRED || mentions(&said.message, &PRUNED) => {
            Cause::Pruned
        }
        RpcError::ErrorResp(said) if mentions(&said.message, &["extends beyond"]) => Cause::Unavailable,
        RpcError::ErrorResp(said) if mentions(&said.message, &TOO_WIDE) => Cause::TooWide,
        RpcError::ErrorResp(_) => Cause::Unknown,
        RpcError::Transport(kind)
            if kind.as_http_error().is_some_and(|http| matches!(http.status, 400 | 413)) =>
        {
            Cause::TooWide
        }
        _ => Cause::Unavailable,
    }
}

/// What is known of an endpoint's limit, in blocks.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SpanLimit {
    served: u64,
    refused: Option<(u64, Instant)>,
    batch_failed: Option<Instant>,
}

impl SpanLimit {
    /// The span to ask for next.
    fn span(&self) -> u64 {
        match self.refused.filter(|(_, at)| at.elapsed() < REMEMBERED_FOR) {
            None => MAX_SPAN,
            Some((refused, _)) if self.served == 0 => (refused / 4).max(1),
            Some((refused, _)) => self.served.midpoint(refused),
        }
    }

    /// The blocks that one batch spans, once the limit is known exactly and if it is narrow.
    fn batch_span(&self) -> Option<u64> {
        let is_allowed = self.batch_failed.is_none_or(|at| at.elapsed() >= UNBATCHED_FOR);
        (is_allowed && self.span() == self.served).then(|| (self.served * BATCH).min(SLOW_SPAN))
    }

    fn note_served(&mut self, span: u64) {
        self.served = self.served.max(span);
    }

    fn note_refused(&mut self, span: u64) {
        if span <= self.served {
            self.served = 0;
        }
        self.refused = Some((span, Instant::now()));
    }
}

impl Rpc {
    /// As many blocks from one end of `first..=last` as the endpoint serves in one request.
    pub(crate) async fn log_page(
        &self,
        filter: &Filter,
        first: u64,
        last: u64,
        start: Start,
    ) -> Result<Page, ChainError> {
        // Remembered only once a request succeeds: an endpoint that refuses everything has no limit on ranges.
        let (mut limit, mut at_most) = (*self.span_limit(), last.saturating_sub(first).saturating_add(1));
        if let Some(span) =
            limit.batch_span().map(|span| span.min(at_most)).filter(|span| *span > limit.served)
        {
            let (from, to) = start.take(span, first, last);
            if let Ok(Ok(logs)) = self.ask_raw(self.log_batch(filter, from..=to, limit.served)).await {
                return Ok(Page { blocks: from..=to, logs });
            }
            // The single request below finds out whether more is wrong than the batch.
            limit.batch_failed = Some(Instant::now());
        }
        loop {
            let span = limit.span().min(at_most);
            let (from, to) = start.take(span, first, last);
            let ranged = filter.clone().from_block(from).to_block(to);
            let (cause, error) = match self.ask_raw(self.provider().get_logs(&ranged)).await {
                Ok(Ok(mut logs)) => {
                    limit.note_served(span);
                    *self.span_limit() = limit;
                    logs.sort_by_key(position);
                    return Ok(Page { blocks: from..=to, logs });
                }
                Ok(Err(error)) => (cause(&error), self.error("eth_getLogs", &error)),
                Err(timeout) if span > SLOW_SPAN => (Cause::TooWide, timeout),
                Err(timeout) => return Err(timeout),
            };
            match cause {
                Cause::Pruned => {
                    return Err(ChainError::LogsPruned { url: self.label().to_owned(), block: from });
                }
                Cause::TooWide if span > 1 => limit.note_refused(span),
                Cause::Unknown if span > 1 => at_most = (span / 4).max(1),
                _ => return Err(error),
            }
        }
    }

    /// Asks for `blocks` in ranges of `span`, all in one HTTP request. Fails unless every range is answered.
    async fn log_batch(
        &self,
        filter: &Filter,
        blocks: RangeInclusive<u64>,
        span: u64,
    ) -> TransportResult<Vec<Log>> {
        let (mut batch, last) = (BatchRequest::new(self.provider().client()), *blocks.end());
        let mut answers = Vec::new();
        for from in blocks.step_by(usize::try_from(span).unwrap_or(usize::MAX)) {
            let ranged = filter.clone().from_block(from).to_block(last.min(from.saturating_add(span - 1)));
            answers.push(batch.add_call::<_, Vec<Log>>("eth_getLogs", &(ranged,))?);
        }
        batch.send().await?;
        let mut logs = Vec::new();
        for answer in answers {
            logs.extend(answer.await?);
        }
        logs.sort_by_key(position);
        Ok(logs)
    }

    /// All logs of `first..=last`, the oldest first.
    pub(crate) async fn logs(
        &self,
        filter: &Filter,
        mut first: u64,
        last: u64,
    ) -> Result<Vec<Log>, ChainError> {
        let mut logs = Vec::new();
        while first <= last {
            let page = self.log_page(filter, first, last, Start::Oldest).await?;
            logs.extend(page.logs);
            let Some(next) = page.blocks.end().checked_add(1) else { break };
            first = next;
        }
        Ok(logs)
    }

    /// The next step of a caller whose cursor is at `first`. Blocks that the endpoint has pruned are skipped, with a warning.
    pub(crate) async fn next_logs(&self, filter: &Filter, first: u64, last: u64) -> Result<Page, ChainError> {
        let mut page = match self.log_page(filter, first, last, Start::Oldest).await {
            Err(pruned @ ChainError::LogsPruned { .. }) => {
                let oldest = self.oldest_logs(filter, first, last).await?;
                tracing::warn!("skipping to block {oldest}: {pruned}");
                self.log_page(filter, oldest, last, Start::Oldest).await?
            }
            page => page?,
        };
        let (from, read) = page.blocks.into_inner();
        let to = last.min(read.saturating_add(self.log_step()));
        page.logs.extend(self.logs(filter, read.saturating_add(1), to).await?);
        Ok(Page { blocks: from..=to, logs: page.logs })
    }

    /// The block up to `last` from which the endpoint has logs, given one that it has `pruned`.
    pub(crate) async fn oldest_logs(
        &self,
        filter: &Filter,
        mut pruned: u64,
        last: u64,
    ) -> Result<u64, ChainError> {
        self.logs(filter, last, last).await?;
        let mut kept = last;
        while kept.saturating_sub(pruned) > PRUNING_MARGIN {
            let middle = pruned.midpoint(kept);
            match self.logs(filter, middle, middle).await {
                Ok(_) => kept = middle,
                Err(ChainError::LogsPruned { .. }) => pruned = middle,
                Err(error) => return Err(error),
            }
        }
        Ok(kept.saturating_add(PRUNING_MARGIN).min(last))
    }

    /// Blocks that take a bearable number of requests.
    pub(crate) fn log_step(&self) -> u64 {
        (self.span_limit().span() * PAGES_A_STEP).min(MAX_SPAN)
    }

    /// The widest range that was served, if a wider one was refused.
    pub(crate) fn log_cap(&self) -> Option<u64> {
        let limit = *self.span_limit();
        limit.refused.map(|_| limit.served)
    }

    fn span_limit(&self) -> MutexGuard<'_, SpanLimit> {
        self.endpoints[self.current()].span_limit.lock()
    }
}

/// The place of a log on the chain.
pub(crate) fn position(log: &Log) -> (Option<u64>, Option<u64>) {
    (log.block_number, log.log_index)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asks 100 times, and counts the refusals.
    fn refusals(limit: &mut SpanLimit, cap: u64) -> usize {
        let mut is_refused = || {
            let span = limit.span();
            if span > cap {
                limit.note_refused(span)
            } else {
                limit.note_served(span)
            }
            span > cap
        };
        (0..100).filter(|_| is_refused()).count()
    }

    #[test]
    fn any_cap_is_found_exactly_also_after_it_was_lowered() {
        let mut lowered = SpanLimit::default();
        for cap in [99_999, 10_000, 2_000, 500, 10, 2, 1] {
            for limit in [&mut SpanLimit::default(), &mut lowered] {
                assert!(refusals(limit, cap) <= 17, "{cap}");
                assert_eq!((limit.span(), refusals(limit, cap)), (cap, 0));
            }
        }
    }
}
