//! Turns the time for which an event must stand into a number of blocks, by the chain's measured block time.

use std::time::Duration;

use crate::{client::Chain, error::ChainError, rpc::Head};

/// Blocks over which the block time is first measured.
const FIRST_SAMPLE: u64 = 100;
/// After that it is measured over the last one to two spans of so many seconds. Timestamps are whole seconds.
const SPAN_SECONDS: u64 = 60;
/// The maximum of `chain.confirmations`.
const MAX_BLOCKS: u64 = 10_000;

/// How many blocks must lie on top of an event. It measures by the heads that are polled anyway.
#[derive(Debug)]
pub(crate) struct Confirmations {
    min_blocks: u64,
    min_time: Duration,
    /// Two earlier heads, the older one first.
    marks: Option<[Head; 2]>,
}

impl Confirmations {
    pub(crate) fn new(min_blocks: u64, min_time: Duration) -> Self {
        Self { min_blocks, min_time, marks: None }
    }

    /// The number of blocks while `head` is the newest. Only the first call makes a request.
    pub(crate) async fn at(&mut self, chain: &Chain, head: Head) -> Result<u64, ChainError> {
        if self.marks.is_none() && !self.min_time.is_zero() {
            // The time of a genesis block is arbitrary.
            let first = head.number.saturating_sub(FIRST_SAMPLE).max(1);
            self.marks = Some([chain.rpc().block(first).await?.unwrap_or(head), head]);
        }
        Ok(self.observe(head))
    }

    fn observe(&mut self, head: Head) -> u64 {
        let Some([mut older, mut newer]) = self.marks else { return self.min_blocks };
        let seconds_since = |mark: Head| head.timestamp.saturating_sub(mark.timestamp);
        if seconds_since(newer) >= SPAN_SECONDS {
            older = newer;
            newer = head;
            self.marks = Some([older, newer]);
        }
        let min_ms = u64::try_from(self.min_time.as_millis()).unwrap_or(u64::MAX);
        let at_pace = |mark: Head, seconds: u64| {
            let blocks = head.number.saturating_sub(mark.number);
            blocks.saturating_mul(min_ms).div_ceil(seconds.max(1).saturating_mul(1_000))
        };
        // A halt of the chain lowers the longer average, so the shorter one counts too, with its rounding error taken off.
        let measured =
            at_pace(older, seconds_since(older)).max(at_pace(newer, seconds_since(newer).saturating_add(1)));
        measured.min(MAX_BLOCKS).max(self.min_blocks)
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    /// A chain, and a watcher that wants two blocks and four seconds.
    struct Watched {
        number: u64,
        now_ms: u64,
        confirmations: Confirmations,
    }

    impl Watched {
        fn new(block_ms: u64) -> Self {
            let head = |number, ms: u64| Head { number, hash: B256::ZERO, timestamp: ms / 1_000 };
            let now_ms = FIRST_SAMPLE * block_ms;
            let mut confirmations = Confirmations::new(2, Duration::from_secs(4));
            confirmations.marks = Some([head(0, 0), head(FIRST_SAMPLE, now_ms)]);
            Self { number: FIRST_SAMPLE, now_ms, confirmations }
        }

        /// The confirmations after so many more blocks.
        fn after(&mut self, blocks: u64, block_ms: u64) -> u64 {
            let mut wanted = 0;
            for _ in 0..blocks {
                self.number += 1;
                self.now_ms += block_ms;
                let head = Head { number: self.number, hash: B256::ZERO, timestamp: self.now_ms / 1_000 };
                wanted = self.confirmations.observe(head);
            }
            wanted
        }
    }

    #[test]
    fn the_time_becomes_blocks_and_never_fewer_than_are_configured() {
        for (block_ms, blocks) in [(200, 20), (1_000, 4), (2_000, 2), (12_000, 2)] {
            assert_eq!(Watched::new(block_ms).after(5, block_ms), blocks, "{block_ms} ms");
        }
    }

    #[test]
    fn a_new_block_time_is_followed_in_both_directions() {
        let mut chain = Watched::new(2_000);
        assert_eq!(chain.after(1_000, 200), 20);
        assert_eq!(chain.after(100, 2_000), 2);
    }

    #[test]
    fn a_halt_does_not_count_as_slow_blocks() {
        let mut chain = Watched::new(200);
        chain.after(1, 3_600_000);
        assert_eq!(chain.after(95, 200), 19);
    }
}
