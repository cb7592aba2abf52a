//! Who runs which worker of an application in an epoch: the rule of the contract `Application` (its library `Lot`), so that
//! every node works out the same without asking it.
//!
//! In: the hosts that are in the epoch with their seats, the epoch's seed, how many workers there are in which groups. The
//! hosts are shuffled by swap-or-not (Hoang, Morris, Rogaway 2012), their seats laid out one after the other and dealt: one
//! to each group, then a second one to each. Seats of one host are neighbours, so they fall into different groups as long
//! as there are as many that still take workers. What is left over is in reserve. Applications of the second version deal by
//! [`allot_seats`].

mod seats;

use alloy_primitives::{Address, B256, U256, keccak256};
use serde::{Deserialize, Serialize};

pub use self::seats::allot_seats;

/// As many rounds as the beacon chain's shuffle has.
const ROUNDS: u32 = 90;
/// Bits of one hash.
const CHUNK: usize = 256;

/// A host that is in an epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Member {
    /// Its account.
    pub host: Address,
    /// How many workers it can be given.
    pub seats: u16,
}

/// So many groups of so many workers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Groups {
    /// How many groups.
    pub count: u32,
    /// Workers in each.
    pub workers: u32,
}

/// A worker and who runs it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Worker {
    /// The entry of the specification, from 0 on.
    pub group: u16,
    /// Which of the entry's groups, from 0 on.
    pub instance: u32,
    /// Which worker of that, from 0 on.
    pub worker: u32,
    /// Who runs it.
    pub host: Address,
    /// On which of its seats.
    pub seat: u16,
}

impl Member {
    /// From the contract's `members()`: host 160 bits, seats 16, the rest for others.
    #[must_use]
    pub fn unpack(word: U256) -> Self {
        let [bytes, seats] = [word.to_be_bytes::<32>(), word.wrapping_shr(80).to_be_bytes::<32>()];
        let host = bytes.first_chunk::<20>().copied().unwrap_or_default();
        Self { host: host.into(), seats: u16::from_be_bytes(seats.last_chunk().copied().unwrap_or_default()) }
    }
}

impl Worker {
    /// From the contract's `allotment()`: host 160 bits, seat 16, group 16, instance 32, worker 32.
    #[must_use]
    pub fn unpack(word: U256) -> Self {
        let Member { host, seats: seat } = Member::unpack(word);
        let tail = |shift: usize| word.wrapping_shr(shift).to_be_bytes::<32>();
        let short = |shift| u16::from_be_bytes(tail(shift).last_chunk().copied().unwrap_or_default());
        let long = |shift| u32::from_be_bytes(tail(shift).last_chunk().copied().unwrap_or_default());
        Self { group: short(64), instance: long(32), worker: long(0), host, seat }
    }
}

/// Shuffles a list by the seed.
fn shuffle<T>(list: &mut [T], seed: B256) {
    let Some(last) = list.len().checked_sub(1).filter(|last| *last > 0) else { return };
    for round in 0..ROUNDS {
        let key = keccak256([seed.as_slice(), &round.to_be_bytes()].concat());
        let length = U256::from(list.len());
        let pivot =
            U256::from_be_bytes(key.0).checked_rem(length).unwrap_or_default().saturating_to::<usize>();
        swap(list, key, 0, pivot);
        swap(list, key, pivot.saturating_add(1), last);
    }
}

/// Swaps what stands mirrored between two places, or not, by one bit each.
fn swap<T>(list: &mut [T], key: B256, mut low: usize, mut high: usize) {
    let mut source = (usize::MAX, B256::ZERO);
    while low < high {
        let chunk = high / CHUNK;
        if source.0 != chunk {
            let number = u32::try_from(chunk).unwrap_or(u32::MAX);
            source = (chunk, keccak256([key.as_slice(), &number.to_be_bytes()].concat()));
        }
        if has_bit(&source.1, high % CHUNK) {
            list.swap(low, high);
        }
        low = low.saturating_add(1);
        high = high.saturating_sub(1);
    }
}

/// Whether a bit of a hash is set; the lowest one is the first.
fn has_bit(hash: &B256, bit: usize) -> bool {
    let byte = hash.iter().rev().nth(bit / 8).copied().unwrap_or_default();
    byte.rotate_right(u32::try_from(bit % 8).unwrap_or_default()) & 1 == 1
}

/// All workers that have a host, in the order of the deal.
#[must_use]
pub fn allot(members: &[Member], seed: B256, groups: &[Groups]) -> Vec<Worker> {
    let mut members = members.to_vec();
    shuffle(&mut members, seed);
    let seats = members.iter().flat_map(|member| (0..member.seats).map(move |seat| (member.host, seat)));
    let dealt = places(groups).zip(seats);
    dealt
        .map(|((group, instance, worker), (host, seat))| Worker { group, instance, worker, host, seat })
        .collect()
}

/// Entry, group and worker of each turn: the first workers of all groups, then the second ones.
fn places(groups: &[Groups]) -> impl Iterator<Item = (u16, u32, u32)> {
    let rounds = groups.iter().map(|group| group.workers).max().unwrap_or_default();
    (0..rounds).flat_map(move |worker| {
        let taking = (0_u16..).zip(groups).filter(move |(_, group)| group.workers > worker);
        taking.flat_map(move |(group, all)| (0..all.count).map(move |instance| (group, instance, worker)))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    fn hosts(count: u64, seats: u16) -> Vec<Member> {
        (1..=count).map(|n| Member { host: Address::left_padding_from(&n.to_be_bytes()), seats }).collect()
    }

    fn seed(n: u32) -> B256 {
        keccak256(n.to_be_bytes())
    }

    #[test]
    fn a_network_of_five_thousand_workers_is_full_and_spread() {
        let groups = [Groups { count: 20, workers: 250 }];
        let workers = allot(&hosts(1_000, 5), seed(1), &groups);
        assert_eq!(workers.len(), 5_000);
        let places: BTreeSet<_> = workers.iter().map(|one| (one.instance, one.worker)).collect();
        assert_eq!(places.len(), 5_000, "each worker has one host");
        let mut groups_of: BTreeMap<Address, BTreeSet<u32>> = BTreeMap::new();
        for one in &workers {
            groups_of.entry(one.host).or_default().insert(one.instance);
        }
        assert!(groups_of.values().all(|groups| groups.len() == 5), "seats of one host meet in no group");
    }

    /// Where a host's first seat falls over many epochs: chi-square with 19 degrees of freedom, which is above 43.8 once in
    /// a thousand times for an even lot. The seeds are fixed, so the test says the same each time.
    #[test]
    fn every_group_is_as_likely() {
        let (groups, epochs) = ([Groups { count: 20, workers: 2 }], 1_000_u32);
        let members = hosts(40, 1);
        let mut seen = [0_u32; 20];
        for epoch in 0..epochs {
            let workers = allot(&members, seed(epoch), &groups);
            let mine = workers.iter().find(|one| one.host == members[7].host).unwrap();
            seen[mine.instance as usize] += 1;
        }
        let expected = f64::from(epochs) / 20.0;
        let chi: f64 = seen.iter().map(|&count| (f64::from(count) - expected).powi(2) / expected).sum();
        assert!(chi < 43.8, "{chi}: {seen:?}");
    }

    #[test]
    fn small_groups_fill_up_and_what_is_left_is_in_reserve() {
        let groups = [Groups { count: 1, workers: 3 }, Groups { count: 2, workers: 1 }];
        let workers = allot(&hosts(9, 1), seed(2), &groups);
        let places: Vec<_> = workers.iter().map(|one| (one.group, one.instance, one.worker)).collect();
        assert_eq!(places, [(0, 0, 0), (1, 0, 0), (1, 1, 0), (0, 0, 1), (0, 0, 2)]);
        assert_eq!(allot(&hosts(2, 1), seed(2), &groups).len(), 2, "fewer seats than workers");
        assert!(allot(&[], seed(2), &groups).is_empty());
        assert!(allot(&hosts(2, 1), seed(2), &[]).is_empty());
    }

    /// Stake decides, not accounts: a hundred seats are a hundred workers, whoever holds them.
    #[test]
    fn many_accounts_get_no_more_workers_than_one() {
        let groups = [Groups { count: 10, workers: 20 }];
        let honest = hosts(300, 1);
        let mean = |rest: &[Member]| {
            let members = [&honest[..], rest].concat();
            let own = |worker: &Worker| rest.iter().any(|one| one.host == worker.host);
            let count = |n| allot(&members, seed(n), &groups).iter().filter(|worker| own(worker)).count();
            (0..100).map(count).sum::<usize>() as f64 / 100.0
        };
        let one = mean(&[Member { host: Address::repeat_byte(1), seats: 100 }]);
        let many: Vec<_> =
            (1..=100).map(|n| Member { host: Address::repeat_byte(100 + n), seats: 1 }).collect();
        let many = mean(&many);
        assert!((one - 50.0).abs() < 15.0 && (many - 50.0).abs() < 2.0, "{one} and {many} of 200");
    }
}
