//! The lot of the second version (the contracts' library `Lot2`): it deals single seats, so each has the same chance whoever
//! holds it.
//!
//! All seats lie in a row. A Feistel network over the smallest square that holds them permutes them, with cycle walking, and a
//! rotation makes the chances exactly equal.

use alloy_primitives::{B256, U256, keccak256};

use super::{Groups, Member, Worker, places};

const ROUNDS: u64 = 8;
/// Smaller squares shuffle badly.
const LEAST_SIDE: u64 = 16;

/// All workers that have a host, in the order of the deal.
#[must_use]
pub fn allot_seats(members: &[Member], seed: B256, groups: &[Groups]) -> Vec<Worker> {
    let mut seats = 0_u64;
    let mut starts = Vec::with_capacity(members.len());
    for member in members {
        starts.push(seats);
        seats = seats.saturating_add(member.seats.into());
    }
    let dealt = |(turn, (group, instance, worker))| {
        let seat = seat_at(turn, seats, seed)?;
        let holder = starts.partition_point(|start| *start <= seat).checked_sub(1)?;
        let seat = u16::try_from(seat.checked_sub(*starts.get(holder)?)?).ok()?;
        Some(Worker { group, instance, worker, host: members.get(holder)?.host, seat })
    };
    (0..seats).zip(places(groups)).filter_map(dealt).collect()
}

/// The seat of the row that has a turn; `None` for an empty row.
fn seat_at(turn: u64, seats: u64, seed: B256) -> Option<u64> {
    let side = seats.checked_sub(1)?.isqrt().saturating_add(1).max(LEAST_SIDE);
    let mut index = permuted(turn, side, seed)?;
    while index >= seats {
        index = permuted(index, side, seed)?;
    }
    Some(added(index, seed, seats))
}

fn permuted(index: u64, side: u64, seed: B256) -> Option<u64> {
    let (mut left, mut right) = (index.checked_div(side)?, index.checked_rem(side)?);
    for round in 0..ROUNDS {
        let word = B256::from(U256::from(round.wrapping_shl(32) | right));
        (left, right) = (right, added(left, keccak256([seed.0, word.0].as_flattened()), side));
    }
    left.checked_mul(side)?.checked_add(right)
}

/// The EVM's `addmod`.
fn added(number: u64, word: B256, modulus: u64) -> u64 {
    U256::from(number).add_mod(U256::from_be_bytes(word.0), U256::from(modulus)).saturating_to()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use alloy_primitives::Address;

    use super::*;

    fn member(n: u8, seats: u16) -> Member {
        Member { host: Address::repeat_byte(n), seats }
    }

    #[test]
    fn no_seat_is_dealt_twice() {
        for seats in [1, 2, 3, 255, 256, 257, 1_100] {
            let members = [member(1, seats / 2), member(2, 0), member(3, seats - seats / 2)];
            let workers = allot_seats(&members, keccak256([1]), &[Groups { count: 2, workers: 600 }]);
            let dealt: BTreeSet<_> = workers.iter().map(|one| (one.host, one.seat)).collect();
            assert_eq!((workers.len(), dealt.len()), (seats.into(), seats.into()));
        }
        assert!(allot_seats(&[], B256::ZERO, &[Groups { count: 1, workers: 1 }]).is_empty());
    }

    /// 50 of 550 seats, 20 workers, 400 epochs: 727 workers are expected, with a standard deviation of 25.
    #[test]
    fn a_stake_gets_its_share_however_it_is_split() {
        for accounts in [1, 5, 50] {
            let own = (0..accounts).map(|n| member(100 + n, 50 / u16::from(accounts)));
            let members: Vec<_> = (1..=10).map(|n| member(n, 50)).chain(own).collect();
            let deal = |n: u32| {
                allot_seats(&members, keccak256(n.to_be_bytes()), &[Groups { count: 4, workers: 5 }])
            };
            let got = (0..400).flat_map(deal).filter(|worker| worker.host[0] >= 100).count();
            assert!(got.abs_diff(727) < 80, "{got} workers for {accounts} accounts");
        }
    }
}
