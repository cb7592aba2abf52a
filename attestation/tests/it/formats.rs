//! What disks and manifests store must keep its value, and what is sent must fit into a message.
//!
//! The digests here were computed by a separate implementation in Python.

use serde::{Serialize, de::DeserializeOwned};
use sublet_attestation::{
    Attested, Claims, DiskKey, DiskState, Endorsements, Hex, Holder, Images, KeyRecord, Launch, MinimumTcb,
    PublicKey, Quorum, Release, Sealed, SignedRecord, Tcb, Tee, agent, peer,
    snp::{MAX_CERTIFICATE_BYTES, MAX_CRL_BYTES},
};

use crate::samples::{IMAGES, Machine, quorum, rng};

fn two_holders() -> Quorum {
    let holder = |node: u8| Holder { node: Hex([node; 32]), key: PublicKey(Hex([node + 1; 32])) };
    Quorum { threshold: 2, holders: vec![holder(10), holder(12)] }
}

#[test]
fn a_launch_document_keeps_its_digest() {
    let tcb = |fmc| Tcb { fmc, bootloader: fmc + 1, tee: fmc + 2, snp: fmc + 3, microcode: fmc + 4 };
    let launch = Launch {
        salt: Hex([1; 32]),
        images: IMAGES,
        min_tcb: MinimumTcb { milan: tcb(1), genoa: tcb(6), turin: tcb(11) },
        login_keys: Hex([4; 32]),
        quorum: Some(two_holders()),
        workload: None,
    };
    assert_eq!(
        launch.digest().to_string(),
        "9179c29425a742c0cd51eb27dea6b732085326aa1327519b860067a286295c83"
    );
    let trial = Launch { images: Images { emulated: None, ..IMAGES }, quorum: None, ..launch };
    assert_eq!(
        trial.digest().to_string(),
        "37a20db1ca53a6c5b9ca2e468d7674dfd541c3d5dcb6a589c77bccd703b8d5bc"
    );
    assert_eq!(
        Launch::digest_of_keys(["ssh-ed25519 AAAA one", "ssh-ed25519 BBBB"]).to_string(),
        "720e8826b8f88117a8b3f9eed71bfde4a208d468b464e2c968f303baf878cee7"
    );
}

#[test]
fn claims_keep_their_report_data() {
    let claims = Claims {
        nonce: Hex([1; 32]),
        lease: Hex([2; 32]),
        manifest: Hex([3; 32]),
        share_key: PublicKey(Hex([4; 32])),
        disk: DiskState::Open,
        host_key: Some("ssh-ed25519 AAAA".to_owned()),
        started: None,
    };
    assert_eq!(
        claims.report_data().to_string(),
        "22bbf8fbed46ec3f728cf030f80b774b4f9982590d7ecc2353ef726fda03aff8\
         56f9792a683fcbc2fec9a6ca3b5f16e02b339378d3a01f73df9f53356a61bfc2"
    );
}

#[test]
fn a_key_record_keeps_its_report_data_and_its_commitments() {
    let envelope = |byte: u8| Sealed { encapsulated: Hex([byte; 32]), ciphertext: vec![byte + 1; 49].into() };
    let record = KeyRecord {
        launch: Hex([1; 32]),
        header: Hex([2; 32]),
        quorum: two_holders(),
        envelopes: vec![envelope(3), envelope(5)],
        commitments: vec![Hex([7; 32]), Hex([8; 32])],
    };
    assert_eq!(
        record.report_data().to_string(),
        "7dd3960c1475c2670e410d8fcdb27ea1c88a1345fafaf8610e930f88aeafaa28\
         72bfffebf822db3cd6d2af80a1ae3dee16ab74c69ad6d6fcf4312278a3b8434d"
    );
    let key = DiskKey::from_bytes(&[9; 32]).unwrap();
    let split = KeyRecord::split(&key, record.launch, record.header, quorum(1, 1), &mut rng()).unwrap();
    assert_eq!(
        split.commitments[0].to_string(),
        "c3db35def108bffe1614dafa4736492c04c3a0f721fcf6ed6a8e12e50700bbf2"
    );
}

#[track_caller]
fn assert_fits<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(message: &T) {
    let json = serde_json::to_vec(message).unwrap();
    assert!(json.len() <= agent::MAX_MESSAGE_BYTES as usize, "{} bytes", json.len());
    assert_eq!(&serde_json::from_slice::<T>(&json).unwrap(), message);
}

#[test]
fn the_largest_messages_fit() {
    let mut machine = Machine::new(16, 16);
    let endorsements = Endorsements {
        leaf: vec![0; MAX_CERTIFICATE_BYTES].into(),
        intermediate: vec![0; MAX_CERTIFICATE_BYTES].into(),
        crl: vec![0; MAX_CRL_BYTES].into(),
    };
    let Release { launch, envelope, attested: Attested { mut claims, mut evidence } } = machine.request(0);
    claims.host_key = Some(format!("ssh-ed25519 {}", "A".repeat(68)));
    evidence.endorsements = endorsements.clone();
    let (lease, tee, report) = (claims.lease, Tee::SevSnp, evidence.report.clone());
    let attested = Attested { claims: claims.clone(), evidence };
    let shares = vec![(15, machine.release(15)); 16];
    let record = Some(Box::new(SignedRecord { record: machine.record, tee, report: report.clone() }));

    let release = Release { launch: launch.clone(), envelope, attested: attested.clone() };
    assert_fits(&peer::Request::Release(Box::new(release)));
    assert_fits(&peer::Request::Agent { lease, request: agent::Request::Unlock { endorsements, shares } });
    assert_fits(&peer::Answer::Trial { launch: Box::new(launch), attested: Box::new(attested) });
    assert_fits(&peer::Answer::Agent(agent::Answer::Status { disk: DiskState::Locked, record }));
    assert_fits(&peer::Answer::Agent(agent::Answer::Report { claims, tee, report }));
}
