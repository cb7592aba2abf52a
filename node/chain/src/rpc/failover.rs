//! Failover between RPC endpoints: in use is the first in the operator's order that serves the right chain, is not
//! behind the others, and tells a time that can be true.
//!
//! Whoever notices that the one in use fails calls for an election; the watcher also does so now and then, so
//! that a preferred endpoint that is well again is used again. A faulty endpoint (another chain, a head that
//! stands still, garbage, no answer) is passed over until it has come back.
//!
//! Machines live and die by the chain's time, so nobody wins by claiming the latest one. A head may be ahead of what
//! this node expects by [`MOST_AHEAD`]; beyond that it counts only if most endpoints, and more than one, say the same.

use std::{sync::atomic::Ordering, time::Duration};

use alloy::{eips::BlockNumberOrTag, providers::Provider as _};
use parking_lot::Mutex;
use sublet_base::wall;
use tokio::time::Instant;
use tracing::{debug, info};

use super::{Endpoint, Head, Rpc};
use crate::{deployment::Deployment, error::ChainError};

/// How long an endpoint may take to answer in an election.
pub(crate) const PROBE_LIMIT: Duration = Duration::from_secs(3);
/// Heads that are so many seconds of chain time apart agree. One further behind the best, and by more than
/// [`MOST_BLOCKS_BEHIND`], is not used.
const MOST_SECONDS_APART: u64 = 30;
/// A block or two is the network's delay; on a chain with slow blocks that is more than [`MOST_SECONDS_APART`].
const MOST_BLOCKS_BEHIND: u64 = 2;
/// Seconds that a head may be ahead of the expected time on one endpoint's word: what clocks of hosts are wrong by.
const MOST_AHEAD: u64 = 120;

/// What endpoints have agreed on.
#[derive(Debug)]
pub(super) struct Agreement {
    started: Instant,
    /// The chain's time that most of them told, and when.
    time: Mutex<Option<(u64, Instant)>>,
}

impl Default for Agreement {
    fn default() -> Self {
        Self { started: Instant::now(), time: Mutex::default() }
    }
}

impl Agreement {
    /// What the chain's time should be: the one that was agreed on, carried on by the monotonic clock, or the wall
    /// clock's. The later one, as the first stands still while the host sleeps, and the second may be set wrong.
    fn expected(&self) -> u64 {
        let agreed = self.time.lock().map_or(0, |(time, at)| time.saturating_add(at.elapsed().as_secs()));
        agreed.max(wall::unix_seconds())
    }
}

impl Rpc {
    /// Whether there is a choice.
    pub(crate) fn has_fallbacks(&self) -> bool {
        self.endpoints.len() > 1
    }

    /// Asks every endpoint for its chain, the Market and its head, and uses the best from now on. When none is usable,
    /// nothing changes. Says whether another one is asked than before.
    pub(crate) async fn elect(&self, deployment: &Deployment) -> bool {
        let limit = self.timeout.min(PROBE_LIMIT);
        let probes = self.endpoints.iter().map(|endpoint| probe(endpoint, deployment, limit));
        let heads = futures::future::join_all(probes).await;
        let Some(Choice { index: chosen, agreed }) = choose(&heads, self.agreement.expected()) else {
            return false;
        };
        if let Some(time) = agreed {
            *self.agreement.time.lock() = Some((time, Instant::now()));
        }
        let before = self.current();
        if chosen == before {
            return false;
        }
        let (from, to) = (&self.endpoints[before].label, &self.endpoints[chosen].label);
        info!(%from, %to, "switching to an RPC endpoint that serves better");
        self.current.store(chosen, Ordering::Relaxed);
        true
    }

    /// The newest block, with a time that can be true. A lone endpoint is taken at its word.
    pub(crate) async fn credible_head(&self, deployment: &Deployment) -> Result<Head, ChainError> {
        let head = self.head().await?;
        if !self.has_fallbacks() || self.is_credible(&head) {
            return Ok(head);
        }
        // The time may really have jumped, as on a development chain: then the others say the same.
        self.elect(deployment).await;
        let head = self.head().await?;
        if self.is_credible(&head) {
            return Ok(head);
        }
        let ahead = head.timestamp.saturating_sub(self.agreement.expected());
        Err(ChainError::TimeDisputed { url: self.label().to_owned(), ahead })
    }

    /// How long no two endpoints have agreed.
    pub(crate) fn agreement_age(&self) -> Duration {
        self.agreement.time.lock().map_or(self.agreement.started, |(_, at)| at).elapsed()
    }

    fn is_credible(&self, head: &Head) -> bool {
        head.timestamp <= self.agreement.expected().saturating_add(MOST_AHEAD)
    }

    /// Whether an endpoint with this head knows the present. Where blocks come on demand only, all heads are old.
    pub(crate) fn is_current(&self, head: &Head, newest: &Head) -> bool {
        head.timestamp.saturating_add(MOST_AHEAD + MOST_SECONDS_APART) >= self.agreement.expected()
            || head.number.saturating_add(MOST_BLOCKS_BEHIND) >= newest.number
    }
}

/// The head of an endpoint that answers and serves the chain.
async fn probe(endpoint: &Endpoint, deployment: &Deployment, limit: Duration) -> Option<Head> {
    let provider = &endpoint.provider;
    // Development chains all have the same id: the Market tells them apart.
    let questions = async {
        tokio::try_join!(
            provider.get_chain_id(),
            async { provider.get_code_at(deployment.market).await },
            async { provider.get_block_by_number(BlockNumberOrTag::Latest).await },
        )
    };
    let (served, code, block) = tokio::time::timeout(limit, questions).await.ok()?.ok()?;
    if served != deployment.chain_id || code.is_empty() {
        debug!(endpoint = endpoint.label, served, "this RPC endpoint serves another chain");
        return None;
    }
    Some(Head::from(&block?.header))
}

/// How an election ends.
#[derive(Debug, PartialEq, Eq)]
struct Choice {
    index: usize,
    /// The time that most endpoints tell, and more than one.
    agreed: Option<u64>,
}

/// The first whose time can be true and that is not behind the best. `expected` is what the time should be.
fn choose(heads: &[Option<Head>], expected: u64) -> Option<Choice> {
    let answered: Vec<Head> = heads.iter().flatten().copied().collect();
    // The earliest time of those that agree with a head, if they are most: who is late in a group moves it nowhere.
    let agreed = |head: &Head| {
        let near = answered.iter().filter(|o| o.timestamp.abs_diff(head.timestamp) <= MOST_SECONDS_APART);
        let (count, earliest) = near.fold((0, u64::MAX), |(n, least), o| (n + 1, least.min(o.timestamp)));
        (count > 1 && 2 * count > answered.len()).then_some(earliest)
    };
    let credible =
        |head: &Head| head.timestamp <= expected.saturating_add(MOST_AHEAD) || agreed(head).is_some();
    // Most can stand still together, as endpoints of one operator do: then the one that goes on is the better.
    let vouched = |head: &Head| agreed(head).is_some_and(|time| time.saturating_add(MOST_AHEAD) >= expected);
    let usable = answered.iter().filter(|head| credible(head));
    let best = usable.max_by_key(|head| (vouched(head), head.timestamp, head.number))?;
    let index = heads.iter().position(|head| {
        head.as_ref().filter(|head| credible(head)).is_some_and(|head| {
            // Earlier by much, at the same height or above, is no delay but another chain, or a lie.
            let blocks = best.number.saturating_sub(head.number);
            let behind = head.timestamp.saturating_add(MOST_SECONDS_APART) < best.timestamp
                && !(1..=MOST_BLOCKS_BEHIND).contains(&blocks);
            !behind && head.timestamp <= best.timestamp.saturating_add(MOST_SECONDS_APART)
        })
    })?;
    Some(Choice { index, agreed: agreed(best) })
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    const NOW: u64 = 1_000_000;
    const DAY: u64 = 86_400;

    fn head(number: u64, timestamp: u64) -> Option<Head> {
        Some(Head { number, hash: B256::ZERO, timestamp })
    }

    fn chosen(heads: &[Option<Head>]) -> Option<usize> {
        choose(heads, NOW).map(|choice| choice.index)
    }

    #[test]
    fn the_first_usable_one_is_chosen() {
        assert_eq!(chosen(&[None, None]), None);
        assert_eq!(chosen(&[None, head(5, NOW)]), Some(1));
        assert_eq!(chosen(&[head(5, NOW), head(5, NOW)]), Some(0));
    }

    #[test]
    fn a_little_behind_is_no_reason_to_switch() {
        assert_eq!(chosen(&[head(98, NOW - 40), head(100, NOW)]), Some(0), "two slow blocks");
        assert_eq!(chosen(&[head(70, NOW - 30), head(100, NOW)]), Some(0), "thirty fast blocks");
        assert_eq!(chosen(&[head(69, NOW - 31), head(100, NOW)]), Some(1), "it stands still");
        assert_eq!(chosen(&[head(69, NOW - 900), head(69, NOW - 900), head(100, NOW)]), Some(2), "both do");
    }

    #[test]
    fn nobody_wins_by_claiming_the_latest_time() {
        let (honest, liar) = (head(100, NOW), head(9_999, NOW + DAY));
        assert_eq!(chosen(&[honest, liar]), Some(0));
        assert_eq!(chosen(&[liar, honest]), Some(1));
        assert_eq!(chosen(&[liar, None]), None, "nor while it is the only one that answers");
        assert_eq!(chosen(&[liar, honest, honest]), Some(1));
        // What clocks are wrong by is no lie yet; where most agree, it is passed over all the same.
        let ahead = head(101, NOW + 100);
        assert_eq!(chosen(&[ahead, honest]), Some(0));
        assert_eq!(chosen(&[ahead, honest, honest]), Some(1));
    }

    #[test]
    fn a_time_that_most_tell_is_believed_whatever_the_clock_of_this_host_says() {
        let warped = head(100, NOW + DAY);
        assert_eq!(choose(&[warped, warped], NOW), Some(Choice { index: 0, agreed: Some(NOW + DAY) }));
        assert_eq!(chosen(&[head(100, NOW), warped, warped]), Some(1));
        // Who sits at the edge of a group does not move it.
        let edge = head(101, NOW + 30);
        assert_eq!(choose(&[edge, head(100, NOW)], NOW).unwrap().agreed, Some(NOW));
        assert_eq!(choose(&[head(100, NOW)], NOW).unwrap().agreed, None, "one alone agrees with nobody");
    }
}
