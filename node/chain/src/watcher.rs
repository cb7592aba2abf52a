//! Reads the Market's log from the chain and hands it on, in order and at least once.
//!
//! Inputs: heads and logs from the RPC. Outputs: [`ChainEvent`]s through a bounded channel. A batch carries
//! the cursor behind it: whoever applies the batch stores that cursor in the same step, and gives it back at
//! the next start, so that nothing is lost however the process ends. A batch may come twice, applying it must
//! be idempotent.
//!
//! Each block range is read between two looks at the hash of its last block, and the block under the cursor
//! is checked against its remembered hash in between, so a range always continues the chain that was read
//! before. When it does not, [`ChainEvent::Reorg`] tells down to which block events still stand, and reading
//! goes on from there. Before anything is reverted the RPC must show that it serves the deployment at all,
//! and then say the same again: one that has gone astray to another chain is an RPC that fails. An RPC that
//! fails is asked for ever, with growing pauses; where there are several, another takes its place.
//!
//! While the watcher keeps up, the first of those looks is a head of an earlier poll, and the check of the cursor is the last
//! poll's second look. A new block then takes three requests, and a poll without one takes one.

mod config;
mod heads;
pub(crate) mod tempo;

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use alloy::rpc::types::{Filter, Log};
use sublet_base::wall;
use sublet_market::LoggedEvent;
use tokio::{sync::mpsc, time::Instant};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use self::heads::Heads;
use super::{
    client::Chain,
    confirmations::Confirmations,
    cross_check::CrossCheck,
    cursor::{BlockMark, Cursor},
    error::ChainError,
    event,
    rpc::Head,
    verify::serves,
};

pub use self::config::WatchConfig;

/// Events that wait for a slow consumer; then the watcher waits too.
const CHANNEL: usize = 64;
/// Heads that are kept until they are confirmed.
const KEPT_HEADS: usize = 256;
/// How often a resting node compares its endpoints. For so long, one of them can hide the end of a lease.
const COMPARE_AT_REST: Duration = Duration::from_secs(300);
/// A poll that takes longer has left new blocks unread.
const LONG_ROUND: Duration = Duration::from_secs(5);
/// Seconds before a node's creation from which it reads, in case the host's clock was set in between.
const CLOCK_MARGIN: u64 = 600;

/// What of the blocks that were read is on the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Common {
    All,
    /// Up to this one; nothing of what is remembered if there is none.
    UpTo(Option<BlockMark>),
}

/// What the watcher tells.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChainEvent {
    /// The Market's events of the next blocks, oldest first; often none. Every event up to chain time
    /// `timestamp` has been handed on with this batch. Store `cursor` once the events are applied.
    Batch {
        /// What happened.
        events: Vec<LoggedEvent>,
        /// Where to go on after a restart.
        cursor: Cursor,
        /// The time of the last block that was read, Unix seconds.
        timestamp: u64,
    },
    /// A new newest block. Batches that its height confirms have come before; at rest, those of the last head.
    Head(Head),
    /// Events of blocks above `to_block` that were handed on may never have happened; what happened instead follows.
    Reorg {
        /// The last block that still stands.
        to_block: u64,
    },
    /// The endpoint has pruned the logs of unread blocks. Their events are not handed on: read the state instead.
    Gap {
        /// The first block that is skipped.
        from: u64,
        /// The last one.
        to: u64,
    },
    /// The RPC began to fail, or answers again.
    Health {
        /// Whether it answers.
        ok: bool,
        /// Why not.
        error: Option<String>,
    },
}

/// Starts to watch from `start`, the stored cursor of an earlier run, or else from the node's creation or the deployment.
/// Ends when `stop` is cancelled or the receiver is dropped.
#[must_use]
pub fn watch(
    chain: Chain,
    start: Option<Cursor>,
    config: WatchConfig,
    stop: CancellationToken,
) -> mpsc::Receiver<ChainEvent> {
    let (events, receiver) = mpsc::channel(CHANNEL);
    let skips_to = config.created_at.filter(|_| start.is_none());
    let cursor = start.unwrap_or_else(|| Cursor::starting_at(chain.deployment().block));
    let watcher = Watcher {
        skips_to,
        confirmations: Confirmations::new(config.confirmations, config.confirmation_time),
        ahead: VecDeque::new(),
        heads: Heads::new(config.ws_url.clone()),
        second: CrossCheck::starting_at(cursor.next()),
        read_until: 0,
        told: None,
        healthy: true,
        compared: Instant::now(),
        chain,
        config,
        cursor,
        events,
    };
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            _ = watcher.run() => {}
        }
    });
    receiver
}

/// Why a round ends early.
enum Halt {
    /// The consumer is gone: the watcher ends.
    Deaf,
    /// The RPC failed: try again later.
    Failed(ChainError),
}

impl From<ChainError> for Halt {
    fn from(error: ChainError) -> Self {
        Self::Failed(error)
    }
}

struct Watcher {
    chain: Chain,
    config: WatchConfig,
    /// Sets `config.confirmations` at each poll.
    confirmations: Confirmations,
    /// Everything below its next block was handed on.
    cursor: Cursor,
    /// The creation time of a new node, until the cursor is moved there.
    skips_to: Option<u64>,
    /// Heads that were seen before the cursor's block was last found on the chain, the oldest first. One that is still on the
    /// chain descends from that block.
    ahead: VecDeque<Head>,
    heads: Heads,
    /// What no other endpoint was asked about yet.
    second: CrossCheck,
    /// The time of the last block that was read, Unix seconds.
    read_until: u64,
    /// The head that the consumer knows.
    told: Option<Head>,
    healthy: bool,
    /// When the endpoints were last compared.
    compared: Instant,
    events: mpsc::Sender<ChainEvent>,
}

impl Watcher {
    /// Ends when the consumer is gone.
    async fn run(mut self) -> Result<(), Halt> {
        let mut backoff = self.config.poll;
        loop {
            let is_idle = self.is_idle();
            let is_brief = is_idle && !self.chain.tempo().has_extra_poll();
            let started = Instant::now();
            let polled = Box::pin(self.round(is_brief)).await;
            if polled.is_ok() && (is_idle || started.elapsed() < LONG_ROUND) {
                self.chain.tempo().note_backlog(0);
            }
            if !is_brief || polled.is_err() {
                self.chain.tempo().polled();
            }
            let is_news = match polled {
                Ok(is_news) => is_news,
                Err(Halt::Deaf) => return Err(Halt::Deaf),
                Err(Halt::Failed(error)) => {
                    debug!(%error, "the chain does not answer");
                    self.tell_health(Some(error.to_string())).await?;
                    backoff = (backoff * 2).min(self.config.max_backoff).max(self.config.poll);
                    if self.elect().await {
                        backoff = self.config.poll;
                    }
                    tokio::time::sleep(backoff).await;
                    continue;
                }
            };
            backoff = self.config.poll;
            self.tell_health(None).await?;
            Box::pin(self.compare(is_idle)).await?;
            // Only after a new block: a chain or an endpoint that stands still must be noticed.
            if is_idle && is_news {
                self.heads.close();
                self.chain.tempo().rest(self.config.idle_poll).await;
            } else {
                self.heads.next(self.config.poll, self.told.map_or(0, |head| head.number)).await;
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.config.idle_poll > self.config.poll && !self.chain.tempo().is_wanted()
    }

    async fn tell_health(&mut self, error: Option<String>) -> Result<(), Halt> {
        let ok = error.is_none();
        if std::mem::replace(&mut self.healthy, ok) == ok {
            return Ok(());
        }
        self.tell(ChainEvent::Health { ok, error }).await
    }

    /// Holds the endpoint in use against the others, when that is due.
    async fn compare(&mut self, is_idle: bool) -> Result<(), Halt> {
        let is_calm = is_idle && self.chain.silence() < self.config.compare_every;
        if self.compared.elapsed() < if is_calm { COMPARE_AT_REST } else { self.config.compare_every } {
            return Ok(());
        }
        self.elect().await;
        self.tell_left_out().await
    }

    /// Looks which endpoint serves best. Says whether another one is asked from now on.
    async fn elect(&mut self) -> bool {
        self.compared = Instant::now();
        let rpc = self.chain.rpc();
        rpc.has_fallbacks() && rpc.elect(self.chain.deployment()).await
    }

    /// Hands on what the endpoint in use has left out of the blocks that were read. Fails when the consumer is gone.
    async fn tell_left_out(&mut self) -> Result<(), Halt> {
        let (rpc, market) = (self.chain.rpc(), self.chain.deployment().market);
        let Some(end) = self.cursor.newest().filter(|_| rpc.has_fallbacks()) else { return Ok(()) };
        let logs = self.second.left_out(rpc, market, end).await;
        let events = match self.decode(&logs).await {
            Ok(events) if !events.is_empty() => events,
            Ok(_) => return Ok(()),
            Err(error) => {
                debug!(%error, "cannot read what another endpoint tells");
                return Ok(());
            }
        };
        let (cursor, timestamp) = (self.cursor.clone(), self.read_until);
        self.tell(ChainEvent::Batch { events, cursor, timestamp }).await
    }

    async fn tell(&self, event: ChainEvent) -> Result<(), Halt> {
        self.events.send(event).await.map_err(|_| Halt::Deaf)
    }

    /// One look at the head, and everything that it confirms. Says whether the head is new. A brief one reads only up to the
    /// last poll's head, which takes half as many requests.
    async fn round(&mut self, is_brief: bool) -> Result<bool, Halt> {
        let (mut head, mut reorganised) = (self.chain.credible_head().await?, false);
        self.config.confirmations = Box::pin(self.confirmations.at(&self.chain, head)).await?;
        self.skip_to_creation(head).await?;
        let mut last = head.number.saturating_sub(self.config.confirmations);
        // At rest the depth is enough, unless it takes longer than the rest.
        if !(is_brief && self.told.is_some_and(|told| told.number <= last)) {
            last = self.confirmed(head).await?;
        }
        let is_read = self.told == Some(head) && self.cursor.next() > last;
        self.note_backlog(last);
        if !is_read && !self.read_to_known_head(last, is_brief).await? {
            (head, reorganised) = self.check_cursor(head).await?;
            if reorganised {
                last = self.confirmed(head).await?;
            }
            while self.cursor.next() <= last {
                self.read_up_to(last, head).await?;
                self.note_backlog(last);
            }
        }
        self.ahead.retain(|known| (self.cursor.next()..head.number).contains(&known.number));
        self.ahead.truncate(KEPT_HEADS);
        self.ahead.push_back(head);
        // A head below the known one, without a reorg, is an RPC node that lags behind its peers; unless it is later:
        // then the known one was none, and whoever told it is not asked any more.
        let news = self.told.is_none_or(|told| {
            head.number > told.number
                || (head.number == told.number && head.hash != told.hash)
                || head.timestamp > told.timestamp
                || reorganised
        });
        if news {
            self.chain.clock().set(head);
            self.told = Some(head);
            self.tell(ChainEvent::Head(head)).await?;
        }
        Ok(news)
    }

    fn note_backlog(&self, last: u64) {
        if let Some(beyond) = last.checked_sub(self.cursor.next()) {
            self.chain.tempo().note_backlog(beyond.saturating_add(1));
        }
    }

    /// The height of the newest confirmed block.
    async fn confirmed(&self, head: Head) -> Result<u64, ChainError> {
        let tagged = self.config.finality.block(self.chain.rpc()).await?.map_or(0, |block| block.number);
        Ok(head.number.saturating_sub(self.config.confirmations).max(tagged.min(head.number)))
    }

    async fn skip_to_creation(&mut self, head: Head) -> Result<(), ChainError> {
        let Some(created) = self.skips_to else { return Ok(()) };
        // The chain's clock may be behind the host's.
        let by_age = head.timestamp.saturating_sub(wall::unix_seconds().saturating_sub(created));
        let since = created.min(by_age).saturating_sub(CLOCK_MARGIN);
        // A pruned header is that of an old block.
        let deployed = self.chain.block_timestamp(self.cursor.next()).await.ok().flatten();
        if deployed.is_none_or(|at| at < since)
            && let Some(first) = self.chain.history().first_block_since(since).await?
        {
            let first = first.header.number.saturating_sub(self.config.confirmations).max(self.cursor.next());
            (self.cursor, self.second) = (Cursor::starting_at(first), CrossCheck::starting_at(first));
        }
        self.skips_to = None;
        Ok(())
    }

    /// Reads up to `last`, or at rest nearly so, if that block was a head before and is still on the chain. Says whether it was.
    async fn read_to_known_head(&mut self, last: u64, is_brief: bool) -> Result<bool, Halt> {
        let reach = self.cursor.next()..=last.min(self.batch_end());
        let end = self.ahead.iter().rev().find(|known| reach.contains(&known.number)).copied();
        let Some(end) = end.filter(|end| end.number == last || (is_brief && self.told == Some(*end))) else {
            return Ok(false);
        };
        match self.read_batch(end).await {
            Err(Halt::Failed(ChainError::Moved { .. } | ChainError::LogsPruned { .. })) => {
                self.ahead.clear();
                Ok(false)
            }
            read => read.map(|()| true),
        }
    }

    /// The last block that the next batch may have.
    fn batch_end(&self) -> u64 {
        let blocks = self.config.max_range.clamp(1, self.chain.rpc().log_step());
        self.cursor.next().saturating_add(blocks - 1)
    }

    /// Looks whether the block under the cursor is still on the chain; if not, rewinds to one that is. Gives
    /// the head to go on from, and whether it had to.
    async fn check_cursor(&mut self, head: Head) -> Result<(Head, bool), Halt> {
        if self.common(head).await? == Common::All {
            return Ok((head, false));
        }
        serves(self.chain.rpc(), self.chain.deployment()).await?;
        // Whoever answered may have been another chain's endpoint behind the same name: only what is said now counts.
        let head = self.chain.credible_head().await?;
        match self.common(head).await? {
            Common::All => Err(ChainError::Moved { block: head.number }.into()),
            Common::UpTo(stands) => {
                self.rewind(stands).await?;
                Ok((head, true))
            }
        }
    }

    /// What of the blocks that were read is on the chain of this head.
    async fn common(&self, head: Head) -> Result<Common, ChainError> {
        let Some(newest) = self.cursor.newest() else { return Ok(Common::All) };
        // Blocks above the head say nothing: an RPC node may lag behind its peers.
        let mut visible = self.cursor.newest_first().filter(|mark| mark.number <= head.number).peekable();
        let Some(highest) = visible.peek().copied() else {
            let url = self.chain.rpc_label().to_owned();
            return Err(ChainError::Behind { url, head: head.number, read: newest.number });
        };
        for mark in visible {
            if self.is_on_chain(mark, head).await? {
                return Ok(if mark == highest { Common::All } else { Common::UpTo(Some(mark)) });
            }
        }
        Ok(Common::UpTo(None))
    }

    async fn is_on_chain(&self, mark: BlockMark, head: Head) -> Result<bool, ChainError> {
        if mark.number == head.number {
            return Ok(mark.hash == head.hash);
        }
        // No block where the head says that there is one is the answer of a node that lags behind.
        Ok(self.block(mark.number).await?.hash == mark.hash)
    }

    async fn rewind(&mut self, stands: Option<BlockMark>) -> Result<(), Halt> {
        let start = self.chain.deployment().block;
        self.cursor.rewind(stands, start);
        self.ahead.clear();
        self.second.rewind(self.cursor.next());
        let to_block = self.cursor.next().saturating_sub(1);
        if stands.is_some() {
            info!(to_block, "the chain was reorganised");
        } else {
            warn!(
                to_block,
                "the reorganisation is deeper than the remembered blocks: reading the chain again from the \
                 deployment"
            );
        }
        self.tell(ChainEvent::Reorg { to_block }).await
    }

    /// Reads and hands on the next range of blocks, up to `last` at most.
    async fn read_up_to(&mut self, last: u64, head: Head) -> Result<(), Halt> {
        let (from, to) = (self.cursor.next(), last.min(self.batch_end()));
        let end = if to == head.number { head } else { self.block(to).await? };
        if let Some(mark) = self.cursor.newest().filter(|_| end != head) {
            // The range must continue what was read; the next round finds out where it parts.
            let under = self.block(mark.number).await?;
            if under.hash != mark.hash {
                return Err(ChainError::Moved { block: mark.number }.into());
            }
        }
        match self.read_batch(end).await {
            Err(Halt::Failed(ChainError::LogsPruned { block, .. })) => {
                let oldest = self.chain.rpc().oldest_logs(&self.filter(), block, last).await?;
                if oldest <= from {
                    return Err(ChainError::Moved { block }.into());
                }
                self.cursor = Cursor::starting_at(oldest);
                self.tell(ChainEvent::Gap { from, to: oldest - 1 }).await
            }
            read => read,
        }
    }

    /// Reads and hands on the blocks up to `end`, which descends from the cursor's block.
    async fn read_batch(&mut self, end: Head) -> Result<(), Halt> {
        let to = end.number;
        let logs = self.chain.rpc().logs(&self.filter(), self.cursor.next(), to).await?;
        if self.block(to).await?.hash != end.hash {
            return Err(ChainError::Moved { block: to }.into());
        }
        let events = self.decode(&logs).await?;
        for log in &logs {
            if let (Some(number), Some(hash)) = (log.block_number, log.block_hash) {
                self.cursor.remember(BlockMark { number, hash });
            }
        }
        self.cursor.advance(end.into());
        self.read_until = end.timestamp;
        if self.chain.has_fallbacks() {
            self.second.note(&logs, self.cursor.next());
        }
        self.tell(ChainEvent::Batch { events, cursor: self.cursor.clone(), timestamp: end.timestamp }).await
    }

    async fn block(&self, number: u64) -> Result<Head, ChainError> {
        self.chain.rpc().known_block(number).await
    }

    fn filter(&self) -> Filter {
        Filter::new().address(self.chain.deployment().market)
    }

    async fn decode(&self, logs: &[Log]) -> Result<Vec<LoggedEvent>, ChainError> {
        let mut times = BTreeMap::new();
        let mut events = Vec::with_capacity(logs.len());
        for log in logs {
            let Some(event) = event::decode(log)? else { continue };
            let (Some(block), Some(log_index), Some(tx)) =
                (log.block_number, log.log_index, log.transaction_hash)
            else {
                return Err(ChainError::Decode {
                    what: "a log",
                    reason: "it is of no mined transaction".into(),
                });
            };
            let known = log.block_timestamp.or_else(|| times.get(&block).copied());
            let timestamp = match known {
                Some(timestamp) => timestamp,
                None => self.block(block).await?.timestamp,
            };
            times.insert(block, timestamp);
            events.push(LoggedEvent { block, timestamp, tx, log_index, event });
        }
        Ok(events)
    }
}
