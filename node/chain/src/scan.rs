//! Reads the history of a filter from the head backwards, through a cache.
//!
//! An endpoint may have pruned old logs, or serve so few blocks at a time that all of them would take hours. So a scan gives
//! what it has reached, and says how far back that is. The next one skips the blocks that were read.

use std::time::Duration;

use alloy::rpc::types::{Filter, Log};
use alloy_primitives::B256;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{
    cache::Cache,
    cursor::{BlockMark, REMEMBERED_BLOCKS},
    error::{ChainError, unreadable_log},
    rpc::{Page, Rpc, Start, position},
};

/// How long one scan reads. A request to the local API may need three, and has a minute.
const TIME_LIMIT: Duration = Duration::from_secs(15);
/// Logs that one scan holds at most: each costs its sender some 40,000 gas.
const MAX_LOGS: usize = 500_000;
/// Nobody reads more; a wallet with more transfers is an exchange's.
const MAX_RECENT: usize = 10_000;
/// How long a node reports that a history was cut short.
const REPORTED_FOR: Duration = Duration::from_secs(600);

/// Logs without a gap up to the head, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct History {
    pub(crate) logs: Vec<Log>,
    /// The oldest block that was read, if older ones were wanted.
    pub(crate) cut_at: Option<u64>,
}

/// What was read of one filter.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Scanned {
    /// First and last blocks, ascending, with gaps between the ranges.
    ranges: Vec<(u64, u64)>,
    logs: Vec<Log>,
}

impl Scanned {
    fn add(&mut self, page: Page) {
        self.logs.extend(page.logs);
        self.ranges.push(page.blocks.into_inner());
        self.ranges.sort_unstable();
        self.ranges.dedup_by(|next, kept| {
            let touches = next.0 <= kept.1.saturating_add(1);
            if touches {
                kept.1 = kept.1.max(next.1);
            }
            touches
        });
    }

    /// The block from which all up to `last` were read.
    fn since(&self, last: u64) -> u64 {
        let around = self.ranges.iter().find(|(from, to)| (*from..=*to).contains(&last));
        around.map_or(last.saturating_add(1), |(from, _)| *from)
    }

    /// The newest blocks of `first..=last` that were not read.
    fn gap(&self, first: u64, last: u64) -> Option<(u64, u64)> {
        let end = self.since(last).checked_sub(1).filter(|end| *end >= first)?;
        let below = self.ranges.iter().rev().find(|(_, to)| *to < end);
        Some((below.map_or(first, |(_, to)| first.max(to + 1)), end))
    }

    fn logs_from(&self, block: u64) -> impl Iterator<Item = &Log> {
        self.logs.iter().filter(move |log| log.block_number >= Some(block))
    }

    fn forget_above(&mut self, block: u64) {
        self.ranges.retain_mut(|(from, to)| {
            *to = block.min(*to);
            from <= to
        });
        self.logs.retain(|log| log.block_number <= Some(block));
    }
}

/// When a scan may stop before its first block: once so many logs pass a test.
pub(crate) type Enough = (usize, fn(&Log) -> bool);

/// A scan that needs every log.
pub(crate) const EVERYTHING: Enough = (usize::MAX, |_| false);

/// Reads the logs of one deployment.
#[derive(Debug)]
pub(crate) struct Scanner {
    rpc: Rpc,
    cache: Cache,
    /// The block of the Market's deployment.
    first_block: u64,
    warn: fn(&ChainError),
    /// The block of the last cut, and when that was.
    last_cut: Mutex<Option<(u64, Instant)>>,
}

impl Scanner {
    pub(crate) fn new(rpc: Rpc, cache: Cache, first_block: u64, warn: fn(&ChainError)) -> Self {
        Self { rpc, cache, first_block, warn, last_cut: Mutex::default() }
    }

    /// The logs that pass any of the filters, each once.
    pub(crate) async fn scan(&self, filters: &[Filter], enough: Enough) -> Result<History, ChainError> {
        self.scan_from(filters, self.first_block, enough).await
    }

    /// The block at which a scan was cut short lately, if one was.
    pub(crate) fn recent_cut(&self) -> Option<u64> {
        let (since, at) = (*self.last_cut.lock())?;
        (at.elapsed() < REPORTED_FOR).then_some(since)
    }

    /// The newest logs that any of the filters lets through, each once, the oldest first.
    pub(crate) async fn past(&self, filters: &[Filter]) -> Result<Vec<Log>, ChainError> {
        let mut logs = self.reached(filters, (MAX_RECENT, |_| true)).await?;
        Ok(logs.split_off(logs.len().saturating_sub(MAX_RECENT)))
    }

    /// As [`Scanner::past`], where the oldest counts as much as the newest: nobody shall hide one behind many others.
    pub(crate) async fn all(&self, filters: &[Filter]) -> Result<Vec<Log>, ChainError> {
        self.reached(filters, EVERYTHING).await
    }

    /// For lists, of which the newer part is of use by itself. A cut is reported.
    pub(crate) async fn reached(&self, filters: &[Filter], enough: Enough) -> Result<Vec<Log>, ChainError> {
        let history = self.scan(filters, enough).await?;
        if let Some(since) = history.cut_at {
            (self.warn)(&self.cut_at(since));
            *self.last_cut.lock() = Some((since, Instant::now()));
        }
        Ok(history.logs)
    }

    /// For sums: fails unless it has every log that is from block `first` on and not older than `time` (Unix seconds).
    pub(crate) async fn complete(
        &self,
        filters: &[Filter],
        first: u64,
        time: u64,
    ) -> Result<Vec<Log>, ChainError> {
        let history = self.scan_from(filters, first.max(self.first_block), EVERYTHING).await?;
        match history.cut_at {
            Some(since) if self.rpc.block(since).await?.is_none_or(|block| block.timestamp >= time) => {
                Err(self.cut_at(since))
            }
            _ => Ok(history.logs),
        }
    }

    pub(crate) fn cut_at(&self, since: u64) -> ChainError {
        ChainError::HistoryCut { url: self.rpc.label().to_owned(), since }
    }

    /// Block, transaction and time of a log.
    pub(crate) async fn place(&self, log: &Log) -> Result<(u64, B256, u64), ChainError> {
        let (Some(block), Some(tx)) = (log.block_number, log.transaction_hash) else {
            return Err(unreadable_log("it is of no mined transaction"));
        };
        let timestamp = match log.block_timestamp {
            Some(timestamp) => timestamp,
            None => self.rpc.block(block).await?.map_or(0, |block| block.timestamp),
        };
        Ok((block, tx, timestamp))
    }

    async fn scan_from(&self, filters: &[Filter], first: u64, enough: Enough) -> Result<History, ChainError> {
        let last = self.rpc.height_from(0).await?;
        let scans = filters.iter().map(|filter| Box::pin(self.scan_one(filter, first, last, enough)));
        let mut all = History::default();
        for one in futures::future::try_join_all(scans).await? {
            all.logs.extend(one.logs);
            all.cut_at = all.cut_at.max(one.cut_at);
        }
        all.logs.retain(|log| log.block_number >= all.cut_at);
        all.logs.sort_by_key(position);
        all.logs.dedup_by_key(|log| position(log));
        Ok(all)
    }

    async fn scan_one(
        &self,
        filter: &Filter,
        first: u64,
        last: u64,
        enough: Enough,
    ) -> Result<History, ChainError> {
        let rpc = &self.rpc;
        let key = key_of(filter);
        let mut scanned = match self.cache.load::<(BlockMark, Scanned)>(&key) {
            Some((mark, scanned)) if rpc.block(mark.number).await?.map(BlockMark::from) == Some(mark) => {
                scanned
            }
            _ => Scanned::default(),
        };
        let has_enough = |scanned: &Scanned| {
            scanned.logs_from(scanned.since(last)).filter(|log| enough.1(log)).count() >= enough.0
        };
        let started = Instant::now();
        let mut oldest = first;
        let mut failure = None;
        while let Some((from, to)) = scanned.gap(oldest, last)
            && !has_enough(&scanned)
            && scanned.logs.len() < MAX_LOGS
            && started.elapsed() < TIME_LIMIT
            && failure.is_none()
        {
            match rpc.log_page(filter, from, to, Start::Newest).await {
                Ok(page) => scanned.add(page),
                Err(ChainError::LogsPruned { block, .. }) => {
                    oldest = rpc.oldest_logs(filter, block, last).await?
                }
                Err(error) => failure = Some(error),
            }
        }
        let since = scanned.since(last).max(first);
        let cut_at = (since > first && !has_enough(&scanned)).then_some(since);
        let logs = scanned.logs_from(since).cloned().collect();
        // Newer blocks may be reorganised, or be missing from the answer of a node that lags.
        let settled = last.saturating_sub(REMEMBERED_BLOCKS);
        scanned.forget_above(settled);
        if !scanned.ranges.is_empty() {
            self.cache.save(&key, &(BlockMark::from(rpc.known_block(settled).await?), scanned));
        }
        failure.map_or(Ok(History { logs, cut_at }), Err)
    }
}

/// The same for equal filters, whose sets have no order.
fn key_of(filter: &Filter) -> String {
    let addresses: std::collections::BTreeSet<_> = filter.address.iter().collect();
    let topics = filter.topics.each_ref().map(|set| set.iter().collect::<std::collections::BTreeSet<_>>());
    format!("logs {addresses:?} {topics:?}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_blocks_that_were_not_read_are_asked_for_the_newest_first() {
        let mut scanned = Scanned { ranges: vec![(20, 29), (50, 59)], logs: Vec::new() };
        let mut gaps = Vec::new();
        while let Some((from, to)) = scanned.gap(5, 100) {
            gaps.push((from, to));
            scanned.add(Page { blocks: from..=to, logs: Vec::new() });
        }
        assert_eq!(gaps, [(60, 100), (30, 49), (5, 19)]);
        scanned.forget_above(36);
        assert_eq!((scanned.ranges.as_slice(), scanned.since(100)), ([(5, 36)].as_slice(), 101));
    }
}
