//! What became of bids, by size, and the one change that would have earned most.

use std::collections::{BTreeMap, HashMap};

use alloy_primitives::{Address, B256};
use sublet_core::prices::Price;
use sublet_market::Resources;

use super::judge::{Cause, SeenBid};

/// How long after its last second a bid's settlement may still be unconfirmed, seconds.
const CONFIRMATION_SECONDS: u64 = 60;

/// How many bids ended in each way.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// This node sold the machine.
    pub won: u32,
    /// An offer fitted, and another provider was cheaper or the buyer's limit was lower.
    pub lost_on_price: u32,
    /// No offer fitted.
    pub unfit: u32,
    /// An offer fitted at a winning price, but the buyer chose another provider or nobody.
    pub passed_over: u32,
    /// An offer fits, and the bid is still open.
    pub open: u32,
}

/// The bids for one size. Prices are medians, in base units a second.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SizeRow {
    /// What the whole machine was to have.
    pub size: Resources,
    /// What became of them.
    pub outcomes: Outcomes,
    /// The buyers' price limit.
    pub limit: u64,
    /// What the settled ones paid.
    pub paid: Option<u64>,
    /// This node's list price.
    pub own: Option<u64>,
}

/// What a provider could do differently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Lower all prices by so many percent.
    LowerPrices(u8),
    /// Remove the one thing that made bids unfit.
    Remove(Cause),
}

/// A change, and what it would have brought.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advice {
    /// The change.
    pub change: Change,
    /// Further bids won.
    pub bids: u32,
    /// Further rent for the time that they prepaid, less what lower prices cost on the bids that were won anyway. Base units.
    pub rent: u128,
}

/// Recent demand.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// When the oldest bid was seen.
    pub since: Option<u64>,
    /// Of all bids.
    pub outcomes: Outcomes,
    /// The most wanted size first.
    pub sizes: Vec<SizeRow>,
    /// Why bids were unfit, the most frequent reason first. A bid counts for each of its reasons.
    pub causes: Vec<(Cause, u32)>,
    /// `None` if no single change would have earned more.
    pub advice: Option<Advice>,
}

/// A bid with its settlement.
struct Ended<'a> {
    bid: &'a SeenBid,
    /// The rate of its lease.
    paid: Option<u64>,
    is_won: bool,
    is_open: bool,
}

impl Ended<'_> {
    /// The highest rate that would have won it.
    fn to_win(&self) -> u64 {
        self.paid.map_or(self.bid.max_rate, |paid| paid.saturating_sub(1))
    }

    fn is_too_dear(&self) -> bool {
        self.bid.own_rate.is_some_and(|own| own > self.paid.unwrap_or(self.bid.max_rate))
    }

    fn rent_at(&self, rate: u64) -> u128 {
        u128::from(rate).saturating_mul(self.bid.duration.into())
    }

    fn count_in(&self, outcomes: &mut Outcomes) {
        let count = if self.is_won {
            &mut outcomes.won
        } else if !self.bid.causes.is_empty() {
            &mut outcomes.unfit
        } else if self.is_too_dear() {
            &mut outcomes.lost_on_price
        } else if self.is_open {
            &mut outcomes.open
        } else {
            &mut outcomes.passed_over
        };
        *count += 1;
    }
}

pub(super) fn of(seen: &[SeenBid], sales: &HashMap<B256, Price>, own: Address, now: u64) -> Report {
    let ended = seen.iter().map(|bid| {
        let sale = sales.get(&bid.id);
        Ended {
            bid,
            paid: sale.map(|sale| sale.price_per_second.saturating_mul(bid.units.into())),
            is_won: sale.is_some_and(|sale| sale.provider == Some(own)),
            is_open: sale.is_none() && now <= bid.valid_until.saturating_add(CONFIRMATION_SECONDS),
        }
    });
    let ended: Vec<Ended<'_>> = ended.collect();
    let mut by_size: BTreeMap<Resources, Vec<&Ended<'_>>> = BTreeMap::new();
    let mut outcomes = Outcomes::default();
    let mut causes: BTreeMap<Cause, u32> = BTreeMap::new();
    for one in &ended {
        by_size.entry(one.bid.size).or_default().push(one);
        one.count_in(&mut outcomes);
        for cause in one.bid.causes.iter().filter(|_| !one.is_won) {
            *causes.entry(cause.clone()).or_default() += 1;
        }
    }
    let mut groups: Vec<_> = by_size.into_iter().collect();
    groups.sort_by_key(|(_, group)| std::cmp::Reverse(group.len()));
    let mut causes: Vec<_> = causes.into_iter().collect();
    causes.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let removals = causes.iter().filter_map(|(cause, _)| without(cause, &ended));
    let cuts = (1..100).rev().filter_map(|percent| cheaper_by(percent, &ended));
    Report {
        since: seen.iter().map(|bid| bid.at).min(),
        outcomes,
        sizes: groups.into_iter().map(|(size, group)| row(size, &group)).collect(),
        advice: cuts.chain(removals).max_by_key(|advice| advice.rent),
        causes,
    }
}

fn row(size: Resources, group: &[&Ended<'_>]) -> SizeRow {
    let median = |price: fn(&Ended<'_>) -> Option<u64>| {
        let mut prices: Vec<u64> = group.iter().filter_map(|one| price(one)).collect();
        prices.sort_unstable();
        prices.get(prices.len().checked_sub(1)? / 2).copied()
    };
    let mut outcomes = Outcomes::default();
    group.iter().for_each(|one| one.count_in(&mut outcomes));
    SizeRow {
        size,
        outcomes,
        limit: median(|one| Some(one.bid.max_rate)).unwrap_or_default(),
        paid: median(|one| one.paid),
        own: median(|one| one.bid.own_rate),
    }
}

/// What the bids would have brought that failed on this alone, at a price that would have won them.
fn without(cause: &Cause, ended: &[Ended<'_>]) -> Option<Advice> {
    if matches!(cause, Cause::Refused | Cause::Points | Cause::HostTooSmall) {
        return None;
    }
    let gained = ended
        .iter()
        .filter(|one| !one.is_won && one.bid.causes == std::slice::from_ref(cause) && !one.is_too_dear());
    let rents: Vec<u128> = gained.map(|one| one.rent_at(one.bid.own_rate.unwrap_or(one.to_win()))).collect();
    advice(Change::Remove(cause.clone()), &rents, 0)
}

/// What lower prices would have brought. Only bids that somebody paid for count: an open bid at a low limit costs nothing to post.
fn cheaper_by(percent: u8, ended: &[Ended<'_>]) -> Option<Advice> {
    let cut = |rate: u64| u64::try_from(u128::from(rate) * u128::from(percent) / 100).unwrap_or(rate);
    let lost = ended.iter().filter(|one| !one.is_won && one.paid.is_some() && one.bid.causes.is_empty());
    let gained = lost.filter(|one| one.is_too_dear()).filter_map(|one| {
        let rate = one.bid.own_rate.map(|own| own.saturating_sub(cut(own)))?;
        (rate <= one.to_win()).then(|| one.rent_at(rate))
    });
    let won = ended.iter().filter(|one| one.is_won).filter_map(|one| Some(one.rent_at(cut(one.paid?))));
    advice(Change::LowerPrices(percent), &gained.collect::<Vec<_>>(), won.fold(0, u128::saturating_add))
}

fn advice(change: Change, rents: &[u128], cost: u128) -> Option<Advice> {
    let rent = rents.iter().copied().fold(0, u128::saturating_add).saturating_sub(cost);
    (rent > 0).then(|| Advice { change, bids: u32::try_from(rents.len()).unwrap_or(u32::MAX), rent })
}
