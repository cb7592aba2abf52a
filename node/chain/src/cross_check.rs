//! What the endpoint in use leaves out of the Market's log, and others tell.
//!
//! Events wake a node: a provider that never hears of a lease starts no machine and loses its bond. So where several
//! endpoints are configured, the blocks that were read are looked up with the others now and then, and what is new there
//! is handed on late. An endpoint that invents events gains nothing by it: what follows an event is read from the
//! chain's state, and what cannot be undone needs two endpoints that agree (see `witness`).

use std::collections::BTreeSet;

use alloy::rpc::types::{Filter, Log};
use alloy_primitives::Address;

use super::{
    cursor::BlockMark,
    error::ChainError,
    rpc::{PROBE_LIMIT, Rpc},
};

/// Events that are remembered between two looks: a node that reads the chain from its beginning passes more, and has
/// nothing at stake in them.
const MOST_TOLD: usize = 10_000;

/// The part of the log that only one endpoint has told of.
#[derive(Debug)]
pub(crate) struct CrossCheck {
    /// The first block of it.
    from: u64,
    /// The events that it told, by block and place.
    told: BTreeSet<(u64, u64)>,
}

fn place(log: &Log) -> Option<(u64, u64)> {
    log.block_number.zip(log.log_index)
}

impl CrossCheck {
    /// Nothing below `from` is looked up.
    pub(crate) fn starting_at(from: u64) -> Self {
        Self { from, told: BTreeSet::new() }
    }

    /// Remembers what was told of the blocks below `next`.
    pub(crate) fn note(&mut self, logs: &[Log], next: u64) {
        self.told.extend(logs.iter().filter_map(place));
        if self.told.len() > MOST_TOLD {
            *self = Self::starting_at(next);
        }
    }

    /// The blocks from `next` on are read again, after a reorganisation.
    pub(crate) fn rewind(&mut self, next: u64) {
        self.from = self.from.min(next);
        self.told.retain(|(block, _)| *block < next);
    }

    /// What the endpoints that are not in use tell of the blocks up to `end`, and was not told. Who does not answer, or has
    /// another block there, says nothing; when nobody answers, the next look is at these blocks too.
    pub(crate) async fn left_out(&mut self, rpc: &Rpc, market: Address, end: BlockMark) -> Vec<Log> {
        if end.number < self.from {
            return Vec::new();
        }
        let (filter, from) = (Filter::new().address(market), self.from);
        let asked = rpc.others(PROBE_LIMIT).map(|other| {
            let filter = &filter;
            async move { tokio::time::timeout(PROBE_LIMIT, logs(&other, filter, from, end)).await.ok()?.ok()? }
        });
        let answers: Vec<Vec<Log>> = futures::future::join_all(asked).await.into_iter().flatten().collect();
        if answers.is_empty() {
            return Vec::new();
        }
        let mut told = std::mem::take(&mut self.told);
        self.from = end.number + 1;
        let mut new: Vec<Log> = answers.into_iter().flatten().collect();
        new.retain(|log| place(log).is_some_and(|place| told.insert(place)));
        new.sort_by_key(place);
        if !new.is_empty() {
            tracing::warn!(
                events = new.len(),
                endpoint = rpc.label(),
                "this endpoint has left out events that another one tells: take it out of chain.rpc_url or \
                 chain.fallback_rpc_urls if that goes on"
            );
        }
        new
    }
}

/// `None` from an endpoint that is not on the same chain of blocks.
async fn logs(rpc: &Rpc, filter: &Filter, from: u64, end: BlockMark) -> Result<Option<Vec<Log>>, ChainError> {
    // One that serves narrow ranges would never finish a long backlog in time, and would check nothing from then on.
    let logs = rpc.logs(filter, from.max(end.number.saturating_sub(rpc.log_step())), end.number).await?;
    let same = rpc.block(end.number).await?.is_some_and(|block| block.hash == end.hash);
    Ok(same.then_some(logs))
}
