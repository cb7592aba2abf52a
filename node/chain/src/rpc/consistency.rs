//! Read-your-writes over an endpoint that balances requests between nodes, some of which lag.
//!
//! `latest` and `pending` mean whatever the answering node has. So for a while after a transaction, requests name a block at
//! or after that of its receipt, and a node that lacks it must say so.

use std::{sync::Arc, time::Duration};

use alloy::{eips::BlockNumberOrTag, rpc::types::Block};
use alloy_primitives::B256;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sublet_base::wall;

use super::{Head, Rpc};
use crate::{
    cache::Cache,
    error::{ChainError, unreadable_log},
    receipt::Receipt,
    transport::AFTER_LAG,
};

/// Seconds after a receipt in which reads name their block, at the cost of one more request each.
const READS_PINNED: u64 = 30;
/// The same for transactions. It ends, so that a development chain that was set back can be used again.
const WRITES_PINNED: u64 = 600;
const KEY: &str = "last receipt";

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Seen {
    block: u64,
    /// Unix seconds of the wall clock, which processes share.
    at: u64,
}

/// The block of this home's last receipt.
#[derive(Debug, Default)]
pub(super) struct LastReceipt {
    cache: Cache,
    seen: Mutex<Option<Seen>>,
}

impl LastReceipt {
    fn note(&self, block: u64) {
        let block = block.max(self.within(READS_PINNED).unwrap_or_default());
        let seen = Seen { block, at: wall::unix_seconds() };
        *self.seen.lock() = Some(seen);
        self.cache.save(KEY, &seen);
    }

    fn within(&self, seconds: u64) -> Option<u64> {
        let seen = (*self.seen.lock())?;
        (wall::unix_seconds().abs_diff(seen.at) <= seconds).then_some(seen.block)
    }
}

impl Rpc {
    /// Shares the block of the last receipt with the home's other processes. Earlier clones do not take part.
    pub(crate) fn share_last_receipt(&mut self, cache: Cache) {
        self.last_receipt = Arc::new(LastReceipt { seen: Mutex::new(cache.load(KEY)), cache });
    }

    /// The newest block, named so that it includes this home's transactions.
    pub(crate) async fn read_block(&self) -> Result<BlockNumberOrTag, ChainError> {
        Ok(match self.last_receipt.within(READS_PINNED) {
            Some(block) => self.height_from(block).await?.into(),
            None => BlockNumberOrTag::Latest,
        })
    }

    /// The height that the next transaction must build on, if another went out lately.
    pub(crate) async fn write_block(&self) -> Result<Option<u64>, ChainError> {
        match self.last_receipt.within(WRITES_PINNED) {
            Some(block) => self.height_from(block).await.map(Some),
            None => Ok(None),
        }
    }

    /// The newest height, which must not be below `seen` or a recent receipt.
    pub(crate) async fn height_from(&self, seen: u64) -> Result<u64, ChainError> {
        let read = seen.max(self.last_receipt.within(READS_PINNED).unwrap_or_default());
        let head = outwait_lag(|| self.block_number(), |head| *head >= read).await?;
        if head < read {
            return Err(ChainError::Behind { url: self.label().to_owned(), head, read });
        }
        Ok(head)
    }

    /// A block at or below a head that was seen.
    pub(crate) async fn known_block(&self, number: u64) -> Result<Head, ChainError> {
        outwait_lag(|| self.block(number), Option::is_some).await?.ok_or(ChainError::Moved { block: number })
    }

    /// The same with its whole header.
    pub(crate) async fn known_full_block(&self, number: u64) -> Result<Block, ChainError> {
        let found = outwait_lag(|| self.full_block(number), Option::is_some).await?;
        found.ok_or_else(|| unreadable_log(format!("the endpoint does not have block {number}")))
    }

    /// The receipt of a transaction of this home, which later reads must see.
    pub(crate) async fn own_receipt(&self, hash: B256) -> Result<Option<Receipt>, ChainError> {
        let receipt = self.receipt(hash).await?;
        if let Some(block) = receipt.as_ref().and_then(|receipt| receipt.block_number) {
            self.last_receipt.note(block);
        }
        Ok(receipt)
    }

    /// The receipt of a transaction that was mined a moment ago.
    pub(crate) async fn recent_receipt(&self, hash: B256) -> Result<Option<Receipt>, ChainError> {
        outwait_lag(|| self.receipt(hash), Option::is_some).await
    }
}

/// Asks until the answer is current, for about two seconds, and gives the last one.
async fn outwait_lag<T, F: Future<Output = Result<T, ChainError>>>(
    ask: impl Fn() -> F,
    is_current: impl Fn(&T) -> bool,
) -> Result<T, ChainError> {
    let mut pauses = AFTER_LAG.into_iter();
    loop {
        let answer = ask().await?;
        let Some(pause) = pauses.next().filter(|_| !is_current(&answer)) else { return Ok(answer) };
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
}
