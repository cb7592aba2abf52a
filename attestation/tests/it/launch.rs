//! Launch documents, and the claims that a report binds.

use sublet_attestation::{
    Attested, Claims, DiskState, Hex, Launch, LaunchError, MinimumTcb, PublicKey, Refusal, Trust,
    emulated::OLD_TCB,
};

use crate::samples::{Machine, NOW, holder_key, launch, quorum, trust};

/// One change of each part of a document.
pub(crate) const CHANGES: [fn(&mut Launch); 13] = [
    |one| one.salt.0[0] ^= 1,
    |one| one.images.hardware.memory.0[0] ^= 1,
    |one| one.images.hardware.reset_address ^= 1,
    |one| one.images.emulated = None,
    |one| one.images.emulated = Some(one.images.hardware),
    |one| one.min_tcb.turin.fmc ^= 1,
    |one| one.min_tcb = MinimumTcb::NONE,
    |one| one.login_keys = Launch::digest_of_keys(["ssh-ed25519 AAAA buyer", "ssh-ed25519 BBBB provider"]),
    |one| one.quorum = None,
    |one| one.quorum.as_mut().unwrap().threshold -= 1,
    |one| one.quorum.as_mut().unwrap().holders.swap(0, 1),
    |one| one.quorum.as_mut().unwrap().holders[1].node.0[0] ^= 1,
    |one| one.quorum.as_mut().unwrap().holders[1].key = holder_key(99).public(),
];

#[test]
fn a_document_is_read_as_it_was_written() {
    for launch in [launch(1, 1), launch(16, 16), Launch { quorum: None, ..launch(1, 1) }] {
        assert_eq!(Launch::read(&launch.to_bytes()).as_ref(), Ok(&launch));
        assert_eq!(
            Launch::read(&serde_json::to_vec_pretty(&launch).unwrap()).unwrap().digest(),
            launch.digest()
        );
    }
}

#[test]
fn an_impossible_quorum_is_refused() {
    let read = |quorum| Launch::read(&Launch { quorum: Some(quorum), ..launch(1, 1) }.to_bytes());
    assert_eq!(read(quorum(0, 0)), Err(LaunchError::Holders(0)));
    assert_eq!(read(quorum(2, 17)), Err(LaunchError::Holders(17)));
    for threshold in [0, 4] {
        assert_eq!(read(quorum(threshold, 3)), Err(LaunchError::Threshold { threshold, holders: 3 }));
    }
    let (mut same_node, mut same_key) = (quorum(2, 3), quorum(2, 3));
    same_node.holders[2].node = same_node.holders[0].node;
    same_key.holders[2].key = same_key.holders[0].key;
    assert_eq!([read(same_node), read(same_key)], [Err(LaunchError::Repeated), Err(LaunchError::Repeated)]);
}

#[test]
fn a_document_with_unknown_or_repeated_fields_or_without_end_is_unreadable() {
    let text = String::from_utf8(launch(2, 3).to_bytes()).unwrap();
    for other in [
        text.replacen('{', r#"{"debug":true,"#, 1),
        text.replacen('{', r#"{"quorum":null,"#, 1),
        text.clone() + &" ".repeat(8_192),
        String::new(),
    ] {
        assert!(matches!(Launch::read(other.as_bytes()), Err(LaunchError::Unreadable(_))), "{other}");
    }
}

#[test]
fn login_keys_count_by_their_lines() {
    let digest = |text: &str| Launch::digest_of_keys(text.lines());
    assert_eq!(digest("one\ntwo"), digest("\n  one \n\ntwo\n"));
    for other in ["one", "onetwo", "two\none", "one\ntwo\nthree"] {
        assert_ne!(digest("one\ntwo"), digest(other));
    }
}

#[test]
fn a_machine_of_a_changed_document_is_refused() {
    let (mut machine, nonce) = (Machine::new(2, 3), Hex([1; 32]));
    machine.attest(nonce).verify(&machine.launch, nonce, &trust(), NOW).unwrap();
    for (number, change) in CHANGES.iter().enumerate() {
        let mut changed = machine.launch.clone();
        change(&mut changed);
        machine.platform.host_data = changed.digest();
        let verified = machine.attest(nonce).verify(&machine.launch, nonce, &trust(), NOW);
        assert!(matches!(verified, Err(Refusal::HostData { .. })), "change {number}");
    }
}

#[test]
fn a_changed_claim_or_another_nonce_is_refused() {
    let (machine, nonce, other) = (Machine::new(2, 3), Hex([1; 32]), Hex([0; 32]));
    let Attested { claims, evidence } = machine.attest(nonce);
    let verify = |claims: Claims| {
        let nonce = claims.nonce;
        Attested { claims, evidence: evidence.clone() }.verify(&machine.launch, nonce, &trust(), NOW)
    };
    let states = [DiskState::None, DiskState::Opening, DiskState::Open, DiskState::Damaged];
    let changed = [
        Claims { nonce: other, ..claims.clone() },
        Claims { lease: other, ..claims.clone() },
        Claims { manifest: other, ..claims.clone() },
        Claims { lease: claims.manifest, manifest: claims.lease, ..claims.clone() },
        Claims { share_key: PublicKey(other), ..claims.clone() },
        Claims { host_key: Some("ssh-ed25519 BBBB".to_owned()), ..claims.clone() },
    ];
    for changed in changed.into_iter().chain(states.map(|disk| Claims { disk, ..claims.clone() })) {
        assert_eq!(verify(changed.clone()), Err(Refusal::ReportData), "{changed:?}");
    }
    let mislabelled = Attested { claims: Claims { nonce: other, ..claims }, evidence };
    assert_eq!(mislabelled.verify(&machine.launch, nonce, &trust(), NOW), Err(Refusal::ReportData));
    assert_eq!(machine.attest(nonce).verify(&machine.launch, other, &trust(), NOW), Err(Refusal::ReportData));
}

#[test]
fn the_stricter_of_document_and_verifier_counts() {
    let nonce = Hex([1; 32]);
    let verify = |change: fn(&mut Launch), trust: Trust| {
        let mut machine = Machine::new(1, 1);
        change(&mut machine.launch);
        (machine.platform.host_data, machine.platform.tcb) = (machine.launch.digest(), OLD_TCB);
        machine.attest(nonce).verify(&machine.launch, nonce, &trust, NOW)
    };
    let lax = || Trust { emulated: true, min_tcb: MinimumTcb::NONE };
    verify(|one| one.min_tcb = MinimumTcb::NONE, lax()).unwrap();
    assert!(matches!(verify(|_| (), lax()), Err(Refusal::OldTcb { .. })));
    assert!(matches!(verify(|one| one.min_tcb = MinimumTcb::NONE, trust()), Err(Refusal::OldTcb { .. })));
    assert_eq!(verify(|_| (), Trust::default()), Err(Refusal::Emulated));
    assert_eq!(verify(|one| one.images.emulated = None, lax()), Err(Refusal::Emulated));
}
