//! What committees have agreed on.

use alloy_primitives::Address;
use sublet_chain::{Committees, SlotFinding};
use sublet_market::sla::{SignedAttestation, SlaTerms};
use sublet_store::Attested;

use super::committee_of;

/// A seat, who has it, and what it says.
type Vote = (u8, Address, SignedAttestation);

/// All of a slot's committee who say that the promise was kept, or that it was not; nothing if they are too few.
pub(super) fn majority(
    committees: &Committees,
    terms: &SlaTerms,
    attested: &Attested,
    up: bool,
) -> Option<Vec<Vote>> {
    let (needed, votes) = votes_of(committees, terms, attested, up);
    (needed > 0 && votes.len() >= needed).then_some(votes)
}

/// The same with no more votes than are needed, as the contract takes them.
pub(crate) fn agreed(
    committees: &Committees,
    terms: &SlaTerms,
    attested: &Attested,
    up: bool,
) -> Option<SlotFinding> {
    let (needed, votes) = votes_of(committees, terms, attested, up);
    (needed > 0 && votes.len() >= needed).then(|| finding(attested.slot, votes.into_iter().take(needed)))
}

/// How many of a slot's probes failed, and how many there were; `None` if they are fewer than a quorum. Each validator probes at
/// a moment of its own, so this is the part of the slot that the machine was down. A single vote against all others, or a tenth of
/// them, is taken for a fault of those validators.
pub(super) fn down_share(committees: &Committees, terms: &SlaTerms, attested: &Attested) -> Option<(u8, u8)> {
    let (needed, up) = votes_of(committees, terms, attested, true);
    let (_, down) = votes_of(committees, terms, attested, false);
    let all = up.len() + down.len();
    let is_noise = |few: usize, many: usize| few < many && (few < 2 || few * 10 <= all);
    let down = match (up.len(), down.len()) {
        (up, down) if is_noise(down, up) => 0,
        (up, down) if is_noise(up, down) => all,
        (_, down) => down,
    };
    let small = |count: usize| u8::try_from(count).unwrap_or(u8::MAX);
    (needed > 0 && all >= needed).then(|| (small(down), small(all)))
}

/// How many votes are needed, and those that say `up`.
fn votes_of(committees: &Committees, terms: &SlaTerms, attested: &Attested, up: bool) -> (usize, Vec<Vote>) {
    let Attested { lease, slot, votes } = attested;
    let seats: Vec<_> = committee_of(committees, *lease, *slot, terms).collect();
    let needed = terms.needed(seats.len());
    let said = seats.into_iter().filter_map(|(seat, validator)| {
        let so = |(other, vote): &&(Address, SignedAttestation)| {
            *other == validator && terms.is_kept(&vote.attestation) == up
        };
        votes.iter().find(so).map(|(_, vote)| (seat, validator, *vote))
    });
    (needed, said.collect())
}

/// As the contract takes votes on a slot.
pub(super) fn finding(slot: u64, votes: impl IntoIterator<Item = Vote>) -> SlotFinding {
    SlotFinding { slot, votes: votes.into_iter().map(|(seat, _, vote)| (seat, vote)).collect() }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;
    use sublet_market::{samples::key, sla::Attestation};

    use super::*;

    #[test]
    fn down_votes_count_without_a_quorum_unless_they_are_few() {
        let terms = SlaTerms::default();
        let row: Vec<Address> = (1..=30).map(Address::repeat_byte).collect();
        let (committees, signature) = (Committees { seed: B256::ZERO, row }, key(1).sign_digest(B256::ZERO));
        let share = |down: usize, all: usize| {
            let vote = |(n, validator): (usize, &Address)| {
                let attestation = Attestation { lease: B256::ZERO, slot: 600, up: n >= down, latency_ms: 0 };
                (*validator, SignedAttestation { attestation, signature })
            };
            let votes = committees.row.iter().enumerate().take(all).map(vote).collect();
            down_share(&committees, &terms, &Attested { lease: B256::ZERO, slot: 600, votes })
        };
        assert_eq!([share(9, 30), share(15, 30)], [Some((9, 30)), Some((15, 30))]);
        assert_eq!([share(3, 30), share(27, 30), share(5, 20)], [Some((0, 30)), Some((30, 30)), None]);
    }

    #[test]
    fn two_liars_of_five_agree_on_nothing_and_three_honest_ones_do() {
        let terms: SlaTerms = "90/2m/20s/3of5/5000ms".parse().unwrap();
        let row: Vec<Address> = (1..=5).map(|n| key(n).address()).collect();
        let committees = Committees { seed: B256::ZERO, row };
        let vote = |n: u8, up| {
            let attestation = Attestation { lease: B256::ZERO, slot: 20, up, latency_ms: 0 };
            (key(n).address(), SignedAttestation { attestation, signature: key(n).sign_digest(B256::ZERO) })
        };
        let votes = vec![vote(4, true), vote(5, true), vote(1, false), vote(2, false), vote(9, false)];
        let mut slot = Attested { lease: B256::ZERO, slot: 20, votes };
        assert_eq!(
            (agreed(&committees, &terms, &slot, true), agreed(&committees, &terms, &slot, false)),
            (None, None)
        );
        slot.votes.push(vote(3, false));
        let found = agreed(&committees, &terms, &slot, false).unwrap();
        assert_eq!(found.votes.iter().map(|(seat, _)| *seat).collect::<Vec<_>>(), [0, 1, 2]);
        assert!(slot.contradiction().is_none());
        slot.votes.push(vote(3, true));
        assert_eq!(slot.contradiction().unwrap().0, key(3).address());
        // All who agree are paid.
        slot.votes.push(vote(4, false));
        assert_eq!(majority(&committees, &terms, &slot, false).unwrap().len(), 4);
    }
}
