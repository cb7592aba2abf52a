//! The chain's pace, by its newest blocks: how long one takes, and whether there was one at all while somebody had to act.

use std::collections::VecDeque;

use parking_lot::Mutex;

/// Blocks that are remembered.
const MOST: usize = 256;

/// Seconds that a settlement needs at least: with less left it would come too late.
pub const SETTLE_MARGIN: u64 = 5;
/// Seconds beside its blocks in which who was told to settle must have done so: for the way there, a poll of the chain,
/// the way into a block, and observing that block.
const SETTLEMENT_MARGIN: u64 = 20;
/// What a block takes on a chain of which none was seen yet, seconds.
const USUAL_BLOCK: u64 = 12;
/// The longest that an accept may wait by the contract's rules, seconds.
const LONGEST: u64 = 300;

/// Height and time, in Unix seconds, of the newest blocks that were seen, the latest last.
#[derive(Debug, Default)]
pub struct Pace(Mutex<VecDeque<(u64, u64)>>);

impl Pace {
    /// Notes the newest block. One that takes the place of others is as new as they were.
    pub fn note(&self, height: u64, timestamp: u64) {
        let mut blocks = self.0.lock();
        while blocks.back().is_some_and(|(last, _)| *last >= height) {
            blocks.pop_back();
        }
        blocks.push_back((height, timestamp));
        if blocks.len() > MOST {
            blocks.pop_front();
        }
    }

    /// Seconds from one block to the next, rounded up; 0 before two were seen.
    pub fn block_time(&self) -> u64 {
        let blocks = self.0.lock();
        let (Some(first), Some(last)) = (blocks.front(), blocks.back()) else { return 0 };
        let count = last.0.saturating_sub(first.0).max(1);
        last.1.saturating_sub(first.1).div_ceil(count)
    }

    /// How long a settlement may take that is sent at once, seconds: two blocks and a margin.
    pub fn settlement_time(&self) -> u64 {
        let block = match self.block_time() {
            0 => USUAL_BLOCK,
            seconds => seconds,
        };
        block.saturating_mul(2).saturating_add(SETTLEMENT_MARGIN).min(LONGEST)
    }

    /// Whether no transaction can have been mined after `from` and up to `until`, because the chain stood still. Only
    /// what was seen counts: two blocks, one right after the other, around all of that time.
    pub fn stood_still(&self, from: u64, until: u64) -> bool {
        let blocks = self.0.lock();
        let mut pairs = blocks.iter().zip(blocks.iter().skip(1));
        pairs.any(|(one, next)| next.0 == one.0 + 1 && one.1 <= from && next.1 > until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pace(blocks: &[(u64, u64)]) -> Pace {
        let pace = Pace::default();
        blocks.iter().for_each(|(height, time)| pace.note(*height, *time));
        pace
    }

    #[test]
    fn the_time_of_a_block_is_measured_also_where_some_were_missed() {
        assert_eq!(pace(&[]).block_time(), 0);
        assert_eq!(pace(&[(5, 100)]).block_time(), 0);
        assert_eq!(pace(&[(5, 100), (6, 112), (9, 148)]).block_time(), 12);
        assert_eq!(pace(&[(5, 100), (8, 101)]).block_time(), 1, "rounded up");
        let many: Vec<_> = (0..10_000).map(|n| (n, 2 * n)).collect();
        let pace = pace(&many);
        assert_eq!((pace.block_time(), pace.0.lock().len()), (2, MOST));
    }

    #[test]
    fn only_a_gap_that_was_seen_excuses() {
        let blocks = pace(&[(5, 100), (6, 112), (7, 900), (9, 2_000)]);
        assert!(blocks.stood_still(112, 899));
        assert!(!blocks.stood_still(111, 300), "there was one at 112");
        assert!(!blocks.stood_still(300, 900), "there was one at 900");
        assert!(!blocks.stood_still(950, 1_000), "block 8 was not seen: it may have been then");
        assert!(!blocks.stood_still(10, 20) && !blocks.stood_still(3_000, 4_000));
        // A reorganisation replaces what was seen.
        blocks.note(7, 124);
        assert!(!blocks.stood_still(112, 899));
    }
}
