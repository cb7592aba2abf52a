//! What an accept may hold before it is settled, for how long and for whom: it costs its buyer nothing, and its provider
//! capacity.
//!
//! A hold is as short as the chain allows. A buyer that lets it lapse waits for the next, longer each time. And buyers
//! that nothing speaks for, of whom anybody can make any number, hold a share of what is not leased at most. Where a
//! single unit is more than that share, they have it for that share of the time: the pauses are for the others.

use alloy_primitives::{Address, B256};
use sublet_market::{Bid, Decline, DeclineCode, Maker, Resources};
use sublet_store::Promise;

use super::Admission;
use crate::{commitments::Commitments, declines::decline};

/// Blocks in which a settlement must find its place.
const BLOCKS: u64 = 2;
/// Seconds beside them: for the way to the buyer, its last read of the chain, and the way into a block.
const MARGIN: u64 = 10;
/// The longest hold, seconds, however slow the chain is.
const LONGEST: u64 = 300;
/// How long, in seconds, a promise that has lapsed is kept at least: as long as any pause after it.
pub(crate) const LAPSED_FOR: u64 = 3_600;

/// A part of what this node sells: units of one series, and what they are made of.
#[derive(Debug, Clone, Copy)]
pub(super) struct Part {
    pub(super) units: u32,
    pub(super) resources: Resources,
}

impl Part {
    fn and(self, promise: &Promise, series: u64) -> Option<Self> {
        let units = if promise.series == series { promise.spec.units } else { 0 };
        Some(Self {
            units: self.units.checked_add(units)?,
            resources: self.resources.checked_add(&promise.resources())?,
        })
    }

    /// Whether it is at most so many hundredths of `whole`.
    fn is_within(&self, percent: u32, whole: &Self) -> bool {
        let taken = self.resources.checked_mul(100);
        let share = whole.resources.checked_mul(percent);
        u64::from(self.units) * 100 <= u64::from(whole.units) * u64::from(percent)
            && taken.zip(share).is_some_and(|(taken, share)| share.covers(&taken))
    }
}

impl Commitments {
    /// Whether a buyer that nothing speaks for may hold `wanted` of a series, beside which `left` is free. Such buyers
    /// hold `percent` of what is not leased at most.
    pub(super) fn has_room_for_unknown(
        &self,
        series: u64,
        wanted: Part,
        left: Part,
        percent: u32,
        now: u64,
    ) -> bool {
        let sum = |part: Part, only_unknown: bool| {
            let mut held = self.unsettled().filter(|promise| promise.unknown_buyer || !only_unknown);
            held.try_fold(part, |sum, promise| sum.and(promise, series))
        };
        let fits = sum(wanted, true).zip(sum(left, false));
        if fits.is_some_and(|(taken, whole)| taken.is_within(percent, &whole)) {
            return true;
        }
        let alone = !self.unsettled().any(|promise| promise.unknown_buyer);
        alone && !self.lapsed().any(|promise| promise.unknown_buyer && now < rests_until(promise, percent))
    }
}

/// Until when others have what was held for nothing: of both times together, the hold is `percent`.
fn rests_until(promise: &Promise, percent: u32) -> u64 {
    let held = promise.accept.order.settle_by.saturating_sub(promise.accepted_at);
    let rest = held.saturating_mul(100_u64.saturating_sub(percent.into())) / u64::from(percent.max(1));
    promise.lapsed_at.saturating_add(rest.min(LAPSED_FOR))
}

/// How long an accept may wait for its settlement, seconds.
fn hold(configured: u64, block_time: u64) -> u64 {
    let blocks = if block_time == 0 { 0 } else { block_time.saturating_mul(BLOCKS).saturating_add(MARGIN) };
    configured.max(blocks.min(LONGEST))
}

impl Admission {
    /// The last second in which an accept of now can be settled.
    pub(super) fn settle_by(&self, bid: &Bid) -> u64 {
        let lasts = hold(self.config.settle_within.as_secs(), self.core.pace.block_time());
        self.core.now().saturating_add(lasts).min(bid.valid_until)
    }

    /// Whether this node deals with a buyer now.
    pub(super) fn check_buyer(&self, bid: &Bid, buyer: &Maker) -> Result<(), Decline> {
        let now = self.core.now();
        let minimum = self.config.min_buyer_points;
        if buyer.points < minimum {
            let text = format!("the buyer has {} points, this provider wants {minimum}", buyer.points);
            return Err(decline(DeclineCode::BuyerPoints, &text));
        }
        match self.declined_until(&bid.buyer, &bid.node).saturating_sub(now) {
            0 => Ok(()),
            left => {
                let text = format!("a recent accept for this buyer was not settled: ask again in {left} s");
                Err(decline(DeclineCode::Backoff, &text))
            }
        }
    }

    /// Until when a buyer gets no accept, chain time; 0 if nothing keeps it waiting.
    pub fn declined_until(&self, account: &Address, node: &B256) -> u64 {
        let now = self.core.now();
        let backoff = self.config.backoff.as_secs();
        let until = self.core.partners.backs_off_until(account, node, backoff, now);
        if now < until { until } else { 0 }
    }

    /// Whether nothing speaks for a buyer: neither points nor a lease that it has, or had, with this node.
    pub(super) fn is_unknown(&self, bid: &Bid, buyer: &Maker, commitments: &Commitments) -> bool {
        buyer.points == 0
            && !commitments.has_lease_of(bid.buyer)
            && !self.core.partners.has_paid(&bid.buyer, self.core.now())
    }
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::ProviderPhase;
    use sublet_store::Store;

    use super::*;
    use sublet_core::samples;

    const NOW: u64 = 1_000_100;
    const HALF: u32 = 50;
    const SERIES: u64 = 7;

    /// A promise of one unit for an unknown buyer, or for a known one.
    fn held(n: u8, unknown_buyer: bool) -> Promise {
        let id = B256::repeat_byte(n);
        Promise { id, series: SERIES, unknown_buyer, ..samples::promise(ProviderPhase::Held) }
    }

    fn unit() -> Resources {
        held(0, true).resources()
    }

    fn units(count: u32) -> Part {
        Part { units: count, resources: unit().checked_mul(count).unwrap() }
    }

    /// Whether one unit more is held for an unknown buyer, where so many are left.
    fn has_room(promises: &[Promise], left: u32, now: u64) -> bool {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("db")).unwrap();
        promises.iter().for_each(|promise| store.put(promise).unwrap());
        let commitments = Commitments::read(&store).unwrap();
        commitments.has_room_for_unknown(SERIES, units(1), units(left), HALF, now)
    }

    #[test]
    fn unknown_buyers_hold_half_of_what_is_not_leased() {
        let unknown = |count| (0..count).map(|n| held(n, true)).collect::<Vec<_>>();
        assert!(has_room(&unknown(0), 4, NOW) && has_room(&unknown(1), 3, NOW));
        assert!(!has_room(&unknown(2), 2, NOW), "half of four are held");
        let known: Vec<_> = (0..2).map(|n| held(n, false)).collect();
        assert!(has_room(&known, 2, NOW), "who is known takes nothing of that share");
        let mut leased = unknown(2);
        leased.iter_mut().for_each(|promise| promise.phase = ProviderPhase::Leased);
        assert!(has_room(&leased, 2, NOW), "who has settled holds nothing for nothing");
    }

    #[test]
    fn a_single_unit_is_sold_to_newcomers_for_half_of_the_time() {
        assert!(has_room(&[], 1, NOW));
        assert!(!has_room(&[held(1, true)], 1, NOW), "never the last two at once");
        let lapsed = Promise {
            phase: ProviderPhase::Lapsed,
            accepted_at: NOW - 40,
            lapsed_at: NOW + 40,
            ..held(1, true)
        };
        assert!(!has_room(std::slice::from_ref(&lapsed), 1, NOW + 79), "others have as much of it");
        assert!(has_room(std::slice::from_ref(&lapsed), 1, NOW + 80));
        assert!(has_room(std::slice::from_ref(&lapsed), 2, NOW + 41), "one of two is half");
        assert_eq!(rests_until(&lapsed, 100), NOW + 40);
        assert_eq!(rests_until(&lapsed, 20), NOW + 40 + 160);
    }

    #[test]
    fn a_hold_is_as_long_as_two_blocks_where_these_are_slow() {
        assert_eq!([0, 1, 2, 10].map(|block| hold(30, block)), [30; 4]);
        assert_eq!([12, 60, 1_000].map(|block| hold(30, block)), [34, 130, LONGEST]);
        assert_eq!(hold(120, 12), 120, "the operator wants more");
    }
}
