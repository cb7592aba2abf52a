//! When a holder releases its share.

use sublet_attestation::{
    Claims, Hex, KeyHolder, PublicKey, Refusal, Release, ReleaseError, Trust,
    emulated::{DEBUG_POLICY, OLD_TCB, Platform},
};

use crate::{
    launch::CHANGES,
    samples::{Machine, NOW, holder_key, trust},
};

/// What the first holder says.
fn ask(machine: &mut Machine, request: &Release, now: u64) -> Result<(), ReleaseError> {
    machine.holders[0].release(request, &trust(), now, &mut machine.rng).map(drop)
}

#[test]
fn a_nonce_counts_once_and_for_two_minutes() {
    let mut machine = Machine::new(2, 3);
    let (first, second) = (machine.request(0), machine.request(0));
    assert_eq!(ask(&mut machine, &first, NOW - 121), Err(ReleaseError::Stale));
    assert_eq!(ask(&mut machine, &first, NOW + 121), Err(ReleaseError::Stale));
    // Chain time may step back.
    ask(&mut machine, &first, NOW - 1).unwrap();
    assert_eq!(ask(&mut machine, &first, NOW), Err(ReleaseError::Stale));
    // A release forgets old nonces, but none that still counts.
    ask(&mut machine, &second, NOW + 120).unwrap();
    assert_eq!(ask(&mut machine, &first, NOW + 120), Err(ReleaseError::Stale));
}

#[test]
fn a_nonce_of_another_holder_or_from_before_a_restart_does_not_count() {
    let mut machine = Machine::new(2, 3);
    let foreign = Release { attested: machine.request(1).attested, ..machine.request(0) };
    assert_eq!(ask(&mut machine, &foreign, NOW), Err(ReleaseError::Stale));
    let earlier = machine.request(0);
    machine.holders[0] = KeyHolder::new(holder_key(0), &mut machine.rng);
    assert_eq!(ask(&mut machine, &earlier, NOW), Err(ReleaseError::Stale));
    machine.release(0);
}

#[test]
fn a_nonce_cannot_be_made_younger_or_made_up() {
    let mut machine = Machine::new(2, 3);
    let request = machine.request(0);
    for at in [7, 8, 15, 16, 31] {
        let mut nonce = request.attested.claims.nonce;
        nonce.0[at] ^= 1;
        let changed = Release { attested: machine.attest(nonce), ..request.clone() };
        assert_eq!(ask(&mut machine, &changed, NOW + 1), Err(ReleaseError::Stale), "byte {at}");
    }
}

#[test]
fn a_replayed_report_or_another_share_key_gets_nothing_and_uses_up_no_nonce() {
    let mut machine = Machine::new(2, 3);
    let (old, fresh) = (machine.request(0), machine.request(0));
    let (mut replayed, mut diverted) = (fresh.clone(), fresh.clone());
    replayed.attested.evidence = old.attested.evidence;
    diverted.attested.claims.share_key = holder_key(99).public();
    for request in [replayed, diverted] {
        assert_eq!(ask(&mut machine, &request, NOW), Err(Refusal::ReportData.into()));
    }
    ask(&mut machine, &fresh, NOW).unwrap();
}

#[test]
fn a_machine_that_fails_a_check_gets_nothing() {
    let mut machine = Machine::new(2, 3);
    let good = machine.platform;
    for (platform, word) in [
        (Platform { measurement: Hex([0; 48]), ..good }, "measurement"),
        (Platform { host_data: Hex([0; 32]), ..good }, "host data"),
        (Platform { policy: DEBUG_POLICY, ..good }, "debug"),
        (Platform { tcb: OLD_TCB, ..good }, "TCB"),
    ] {
        machine.platform = platform;
        let request = machine.request(0);
        let error = ask(&mut machine, &request, NOW).unwrap_err();
        assert!(matches!(error, ReleaseError::Refused(_)) && error.to_string().contains(word), "{error}");
    }
}

#[test]
fn a_holder_does_not_trust_the_test_root_by_default() {
    let mut machine = Machine::new(2, 3);
    let request = machine.request(0);
    let released = machine.holders[0].release(&request, &Trust::default(), NOW, &mut machine.rng);
    assert_eq!(released, Err(Refusal::Emulated.into()));
}

#[test]
fn an_envelope_does_not_open_for_a_true_machine_of_another_document() {
    for (number, change) in CHANGES.iter().enumerate() {
        let mut machine = Machine::new(2, 3);
        change(&mut machine.launch);
        machine.platform.host_data = machine.launch.digest();
        let request = machine.request(0);
        assert_eq!(ask(&mut machine, &request, NOW), Err(ReleaseError::Envelope), "change {number}");
    }
}

#[test]
fn only_the_holders_own_unchanged_envelope_opens() {
    let mut machine = Machine::new(2, 3);
    let request = machine.request(0);
    let mut changed = request.envelope.clone();
    changed.ciphertext.0[0] ^= 1;
    // A release that is encrypted to the holder itself travels the other way.
    machine.share_key = holder_key(0);
    for envelope in [changed, machine.record.envelopes[1].clone(), machine.release(1)] {
        assert_eq!(
            ask(&mut machine, &Release { envelope, ..request.clone() }, NOW),
            Err(ReleaseError::Envelope)
        );
    }
}

#[test]
fn no_share_is_encrypted_to_a_key_of_small_order() {
    let mut machine = Machine::new(2, 3);
    let mut request = machine.request(0);
    request.attested =
        machine.attest_claims(Claims { share_key: PublicKey(Hex([0; 32])), ..request.attested.claims });
    assert_eq!(ask(&mut machine, &request, NOW), Err(ReleaseError::ShareKey));
}
