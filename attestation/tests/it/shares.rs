//! Splitting a disk's key, and assembling it from what holders release.

use sublet_attestation::{
    Assembly, DiskKey, Hex, KeyHolder, KeyRecord, LaunchError, PublicKey, Quorum, Refusal, Sealed,
    ShareError, SignedRecord, Tee, Trust,
    emulated::{self, Platform},
};

use crate::samples::{Machine, holder_key, quorum, rng, trust};

/// The key that these releases give, each with its holder's place.
fn assemble<'a>(
    machine: &Machine,
    releases: impl IntoIterator<Item = (usize, &'a Sealed)>,
) -> Option<Vec<u8>> {
    let mut assembly = Assembly::new(machine.record.clone());
    for (at, release) in releases {
        assembly.add(at, release, &machine.share_key).unwrap();
    }
    assembly.key().unwrap().map(|key| key.as_bytes().to_vec())
}

fn releases(machine: &mut Machine) -> Vec<Sealed> {
    (0..machine.holders.len()).map(|at| machine.release(at)).collect()
}

fn split_anew(machine: &mut Machine, quorum: Quorum) {
    let KeyRecord { launch, header, .. } = machine.record;
    machine.record = KeyRecord::split(&machine.disk_key, launch, header, quorum, &mut machine.rng).unwrap();
}

#[test]
fn any_k_of_n_shares_give_the_key_and_fewer_give_none() {
    for (threshold, count) in (1..=5).flat_map(|count| (1..=count).map(move |threshold| (threshold, count))) {
        let mut machine = Machine::new(threshold, count);
        let releases = releases(&mut machine);
        for subset in 0..1_u32 << count {
            let key = assemble(&machine, releases.iter().enumerate().filter(|(at, _)| subset >> at & 1 == 1));
            let expected = (subset.count_ones() >= threshold.into()).then(|| machine.disk_key.as_bytes());
            assert_eq!(key.as_deref(), expected, "{threshold} of {count}, holders {subset:b}");
        }
    }
}

#[test]
fn the_largest_quorum_needs_its_last_share() {
    let mut machine = Machine::new(16, 16);
    let releases = releases(&mut machine);
    assert_eq!(assemble(&machine, releases.iter().enumerate().skip(1)), None);
    assert_eq!(assemble(&machine, releases.iter().enumerate()).unwrap(), machine.disk_key.as_bytes());
}

#[test]
fn fewer_shares_than_k_interpolate_to_something_else() {
    for threshold in 3..=5 {
        let mut machine = Machine::new(threshold, 5);
        let releases = releases(&mut machine);
        machine.record.quorum.threshold -= 1;
        let guess = assemble(&machine, releases.iter().enumerate()).unwrap();
        let same = guess.iter().zip(machine.disk_key.as_bytes()).filter(|(one, other)| one == other).count();
        assert!(same <= 2, "{same} bytes of the key from {} shares", threshold - 1);
    }
}

#[test]
fn one_holders_share_counts_once() {
    let mut machine = Machine::new(2, 3);
    let (first, again) = (machine.release(0), machine.release(0));
    assert_eq!(assemble(&machine, [(0, &first), (0, &again)]), None);
}

#[test]
fn a_wrong_or_swapped_share_is_detected_and_spoils_nothing() {
    let mut machine = Machine::new(2, 3);
    let releases = releases(&mut machine);
    let mut assembly = Assembly::new(machine.record.clone());
    assembly.add(0, &releases[0], &machine.share_key).unwrap();
    let mut changed = releases[1].clone();
    changed.ciphertext.0[1] ^= 1;
    for (at, wrong) in [
        (1, &changed),
        (1, &releases[2]),
        (0, &releases[1]),
        (3, &releases[1]),
        (1, &machine.record.envelopes[1]),
    ] {
        assert_eq!(assembly.add(at, wrong, &machine.share_key), Err(ShareError::WrongShare(at)));
    }
    // The key of another boot.
    assert_eq!(assembly.add(1, &releases[1], &holder_key(99)), Err(ShareError::WrongShare(1)));
    assert!(assembly.key().unwrap().is_none());
    assembly.add(2, &releases[2], &machine.share_key).unwrap();
    assert_eq!(assembly.key().unwrap().unwrap().as_bytes(), machine.disk_key.as_bytes());
}

#[test]
fn shares_of_two_records_do_not_mix() {
    let mut machine = Machine::new(2, 3);
    let (old, old_record) = (machine.release(0), machine.record.clone());
    split_anew(&mut machine, quorum(2, 3));
    let new = machine.release(1);
    assert_eq!(
        Assembly::new(machine.record.clone()).add(0, &old, &machine.share_key),
        Err(ShareError::WrongShare(0))
    );
    // Nor do they where no hash is in the way.
    machine.record.commitments[0] = old_record.commitments[0];
    assert_ne!(assemble(&machine, [(0, &old), (1, &new)]).unwrap(), machine.disk_key.as_bytes());
}

#[test]
fn holders_that_the_launch_does_not_name_can_take_over() {
    let mut machine = Machine::new(2, 3);
    let mut others = quorum(2, 5);
    others.holders.drain(..3);
    split_anew(&mut machine, others);
    machine.holders = [3, 4].map(|number| KeyHolder::new(holder_key(number), &mut machine.rng)).into();
    let releases = releases(&mut machine);
    assert_eq!(assemble(&machine, releases.iter().enumerate()).unwrap(), machine.disk_key.as_bytes());
}

#[test]
fn a_key_is_not_split_for_an_impossible_quorum_or_a_key_of_small_order() {
    let key = DiskKey::generate(&mut rng());
    let split = |quorum| KeyRecord::split(&key, Hex([1; 32]), Hex([2; 32]), quorum, &mut rng());
    assert_eq!(split(quorum(3, 2)), Err(LaunchError::Threshold { threshold: 3, holders: 2 }.into()));
    let mut weak = quorum(2, 3);
    weak.holders[1].key = PublicKey(Hex([0; 32]));
    assert_eq!(split(weak), Err(ShareError::HolderKey(1)));
}

#[test]
fn a_forged_record_is_refused() {
    let machine = Machine::new(2, 3);
    let verify = |platform: Platform, record: &KeyRecord, trust: Trust| {
        let report = platform.report(&machine.record.report_data()).unwrap();
        let endorsements = emulated::endorsements(&report.0).unwrap();
        SignedRecord { record: record.clone(), tee: Tee::SevSnp, report }.verify(
            &machine.launch,
            endorsements,
            &trust,
        )
    };
    verify(machine.platform, &machine.record, trust()).unwrap();
    let changes: [fn(&mut KeyRecord); 8] = [
        |one| one.launch.0[0] ^= 1,
        |one| one.header.0[0] ^= 1,
        |one| one.quorum.threshold = 1,
        |one| one.quorum.holders[2].key = holder_key(99).public(),
        |one| one.commitments.swap(0, 1),
        |one| one.envelopes[2].encapsulated.0[0] ^= 1,
        |one| one.envelopes[2].ciphertext.0[0] ^= 1,
        |one| one.envelopes.truncate(2),
    ];
    for (number, change) in changes.iter().enumerate() {
        let mut record = machine.record.clone();
        change(&mut record);
        assert_eq!(verify(machine.platform, &record, trust()), Err(Refusal::ReportData), "change {number}");
    }
    // The provider's own machine of the same image can vouch for anything.
    let other = Platform { host_data: Hex([0; 32]), ..machine.platform };
    assert!(matches!(verify(other, &machine.record, trust()), Err(Refusal::HostData { .. })));
    assert_eq!(verify(machine.platform, &machine.record, Trust::default()), Err(Refusal::Emulated));
}
