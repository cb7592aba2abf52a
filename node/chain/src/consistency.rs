//! Read-your-writes over an endpoint that balances requests between nodes, some of which lag.
//!
//! `latest` and `pending` mean whatever the answering node has. So for a while after a transaction, requests name a block at
//! or after that of its receipt, and a node that lacks it must say so.

use std::time::Duration;

use alloy::eips::BlockNumberOrTag;

use super::{
    error::ChainError,
    rpc::{Head, Rpc},
    transport::AFTER_LAG,
};
use crate::last_receipt::{READS_PINNED, WRITES_PINNED};

impl Rpc {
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
}

/// Asks until the answer is current, for about two seconds, and gives the last one.
pub(crate) async fn outwait_lag<T, F: Future<Output = Result<T, ChainError>>>(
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
