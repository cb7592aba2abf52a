//! Orders transactions into blocks: at once when there are some, and all that have come meanwhile in one.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use alloy::consensus::Transaction as _;
use alloy_primitives::B256;
use sublet_base::wall;
use sublet_market::OrderKey;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

use crate::{
    Error, Replica, Transaction,
    block::{GAS_LIMIT, MAX_BLOCK_BYTES},
    error::blocking,
};

/// The time between blocks without transactions. They tell the time, and a node that sees none for 30 s reports a stall.
pub const HEARTBEAT: Duration = Duration::from_secs(15);

/// Submissions that wait for a block: several blocks' worth.
const QUEUE_LEN: usize = 1_024;

/// When blocks are made, and which time they get.
pub(crate) struct Pace {
    /// The time between blocks without transactions.
    pub(crate) heartbeat: Duration,
    /// Seconds by which the chain's clock is late.
    pub(crate) behind: Arc<AtomicU64>,
}

/// Transactions that go into one block.
struct Submission {
    transactions: Vec<Transaction>,
    reply: oneshot::Sender<Result<u64, Error>>,
}

impl Submission {
    /// Gas and bytes.
    fn size(&self) -> (u64, usize) {
        let all = self.transactions.iter();
        (all.clone().map(|tx| tx.envelope.gas_limit()).sum(), all.map(|tx| tx.raw.len()).sum())
    }
}

/// Takes transactions while its task runs. Clones share that.
#[derive(Debug, Clone)]
pub struct Sequencer(mpsc::Sender<Submission>);

impl Sequencer {
    /// A sequencer of the node `host`, and its task. That ends once every clone is dropped.
    pub fn new(replica: Arc<Replica>, key: OrderKey, host: B256) -> (Self, impl Future<Output = ()> + Send) {
        Self::at_pace(replica, key, host, Pace { heartbeat: HEARTBEAT, behind: Arc::default() })
    }

    pub(crate) fn at_pace(
        replica: Arc<Replica>,
        key: OrderKey,
        host: B256,
        pace: Pace,
    ) -> (Self, impl Future<Output = ()> + Send) {
        let (sender, queue) = mpsc::channel(QUEUE_LEN);
        (Self(sender), Task { replica, key, host, pace, queue, next: None, is_failing: false }.run())
    }

    /// Returns the height of the transactions' block once that is on disk.
    ///
    /// # Errors
    /// [`Error::Refused`] for the first that is in no block. After another error they may be in one.
    pub async fn submit(&self, transactions: Vec<Transaction>) -> Result<u64, Error> {
        let (reply, answer) = oneshot::channel();
        self.0.try_send(Submission { transactions, reply }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => Error::Refused("too many requests: try again".to_owned()),
            mpsc::error::TrySendError::Closed(_) => Error::NotHost,
        })?;
        answer.await.unwrap_or(Err(Error::Stopping))
    }
}

struct Task {
    replica: Arc<Replica>,
    key: OrderKey,
    host: B256,
    pace: Pace,
    queue: mpsc::Receiver<Submission>,
    /// It did not fit into the last block.
    next: Option<Submission>,
    is_failing: bool,
}

impl Task {
    async fn run(mut self) {
        // The first block tells members the time at once.
        let mut batch = Vec::new();
        loop {
            self.make_block(batch).await;
            if self.next.is_none() {
                // Refused transactions make no block, and must not put the next one off.
                let age = if self.is_failing { Duration::ZERO } else { self.replica.tip().seen.elapsed() };
                match timeout(self.pace.heartbeat.saturating_sub(age), self.queue.recv()).await {
                    Ok(None) => return,
                    Ok(submission) => self.next = submission,
                    Err(_) => {}
                }
            }
            batch = self.take_batch();
        }
    }

    /// The waiting submissions that fit into a block.
    fn take_batch(&mut self) -> Vec<Submission> {
        let mut batch = Vec::new();
        let mut gas = 0;
        let mut bytes = 0;
        while let Some(submission) = self.next.take().or_else(|| self.queue.try_recv().ok()) {
            let (its_gas, its_bytes) = submission.size();
            gas += its_gas;
            bytes += its_bytes;
            if !batch.is_empty() && (gas > GAS_LIMIT || bytes > MAX_BLOCK_BYTES) {
                self.next = Some(submission);
                break;
            }
            batch.push(submission);
        }
        // A wallet's transactions can overtake each other on their way.
        batch.sort_by_key(|it| it.transactions.first().map(|tx| tx.envelope.nonce()));
        batch
    }

    async fn make_block(&mut self, batch: Vec<Submission>) {
        let all: Vec<Transaction> = batch.iter().flat_map(|it| it.transactions.clone()).collect();
        let replica = Arc::clone(&self.replica);
        let key = self.key.clone();
        let host = self.host;
        let time = wall::unix_seconds().saturating_sub(self.pace.behind.load(Ordering::Relaxed));
        let made = blocking(move || replica.append((&key, host), time, &all)).await;
        let was_failing = std::mem::replace(&mut self.is_failing, made.is_err());
        match made {
            Ok(results) => {
                let mut results = results.into_iter();
                for Submission { transactions, reply } in batch {
                    let own: Vec<_> = results.by_ref().take(transactions.len()).collect();
                    let block =
                        own.into_iter().try_fold(0, |last: u64, one| one.map(|block| last.max(block)));
                    let _ = reply.send(block.map_err(Error::Refused));
                }
            }
            Err(error) => {
                if !was_failing {
                    tracing::error!(%error, "cannot make a block: the market stands still until that is mended");
                }
                for submission in batch {
                    let _ = submission.reply.send(Err(Error::NoBlock(error.to_string())));
                }
            }
        }
    }
}
