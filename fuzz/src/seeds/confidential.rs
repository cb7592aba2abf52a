//! What confidential machines, their providers and their key holders send.

use std::sync::LazyLock;

use serde::Serialize;
use sublet_attestation::{
    Attested, Blob, Claims, DiskState, Evidence, Hex, Holder, ImageMeasurement, Images, KeyRecord, Launch,
    MinimumTcb, PublicKey, Quorum, Release, Sealed, SignedRecord, Tee, Workload,
    agent::{self, WorkerRequest},
    emulated::{self, Platform},
    peer,
};

use super::after;

/// Unix seconds at which the emulated root is valid.
pub(crate) const NOW: u64 = 1_800_000_000;
const IMAGE: ImageMeasurement = ImageMeasurement { memory: Hex([3; 48]), reset_address: 0x80_B004 };

/// A true answer of a machine of [`launch`] with two holders.
pub(crate) static ATTESTED: LazyLock<Attested> = LazyLock::new(|| {
    let claims = Claims {
        nonce: Hex([1; 32]),
        lease: Hex([2; 32]),
        manifest: Hex([3; 32]),
        share_key: PublicKey(Hex([4; 32])),
        disk: DiskState::Open,
        host_key: Some("ssh-ed25519 AAAA".to_owned()),
        started: None,
    };
    let report = report(&claims.report_data());
    let endorsements = emulated::endorsements(&report.0).unwrap_or_default();
    Attested { claims, evidence: Evidence { tee: Tee::SevSnp, report, endorsements } }
});

pub(crate) fn launch(holders: u8) -> Launch {
    Launch {
        salt: Hex([1; 32]),
        images: Images {
            hardware: ImageMeasurement { memory: Hex([2; 48]), ..IMAGE },
            emulated: Some(IMAGE),
        },
        min_tcb: MinimumTcb::NONE,
        login_keys: Hex([4; 32]),
        quorum: (holders > 0).then(|| quorum(holders)),
        workload: None,
    }
}

fn quorum(holders: u8) -> Quorum {
    let holder = |number| Holder { node: Hex([number; 32]), key: PublicKey(Hex([!number; 32])) };
    Quorum { threshold: holders / 2 + 1, holders: (0..holders).map(holder).collect() }
}

fn report(data: &Hex<64>) -> Blob {
    Platform::new(IMAGE.with_vcpus(2).unwrap_or_default(), launch(2).digest())
        .report(data)
        .unwrap_or_default()
}

fn sealed() -> Sealed {
    Sealed { encapsulated: Hex([9; 32]), ciphertext: vec![5; 49].into() }
}

fn json(control: u8, message: &impl Serialize) -> Vec<u8> {
    after(control, &serde_json::to_vec(message).unwrap_or_default())
}

pub(crate) fn evidence() -> Vec<Vec<u8>> {
    let Evidence { report, endorsements, .. } = &ATTESTED.evidence;
    vec![
        after(0, &report.0),
        after(1, &endorsements.leaf.0),
        after(2, &endorsements.intermediate.0),
        after(3, &endorsements.crl.0),
        after(3, emulated::REVOKING_CRL),
        after(4, b"-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n"),
    ]
}

pub(crate) fn launches() -> Vec<Vec<u8>> {
    let mut all = [0, 2, 16].map(|holders| launch(holders).to_bytes()).to_vec();
    all.push(br#"{"\n\u001b[2J":0}"#.to_vec());
    all
}

pub(crate) fn seals() -> Vec<Vec<u8>> {
    let seal = |holders, count| {
        let launch = Launch { workload: Some(Hex([8; 32])), ..launch(holders) };
        let (envelopes, commitments) = (vec![sealed(); count], vec![Hex([7; 32]); count]);
        serde_json::to_vec(&(&launch, "confidential", Hex([9; 32]), envelopes, commitments))
            .unwrap_or_default()
    };
    vec![seal(2, 2), seal(5, 5), seal(2, 1)]
}

pub(crate) fn agent_messages() -> Vec<Vec<u8>> {
    let Attested { claims, evidence: Evidence { tee, report: attested, endorsements } } = ATTESTED.clone();
    let record = KeyRecord {
        launch: launch(2).digest(),
        header: Hex([6; 32]),
        quorum: quorum(2),
        envelopes: vec![sealed(); 2],
        commitments: vec![Hex([7; 32]); 2],
    };
    let share = WorkerRequest::Share { record: Box::new(record.clone()), place: 1, share: sealed() };
    let workload = Workload {
        script: "#!/bin/sh".into(),
        env: [("A".into(), "b".into())].into(),
        artifacts: [("model".into(), Hex([8; 32]))].into(),
        key: Hex([9; 32]),
    };
    let record = Box::new(SignedRecord { report: report(&record.report_data()), record, tee });
    vec![
        json(0, &agent::Request::Worker(share)),
        json(0, &agent::Request::Worker(WorkerRequest::Start(workload))),
        json(0, &agent::Request::Worker(WorkerRequest::Artifact("model".into()))),
        json(1, &agent::Answer::Missing(vec!["model".into()])),
        json(0, &agent::Request::Status),
        json(0, &agent::Request::Attest { nonce: claims.nonce }),
        json(0, &agent::Request::Unlock { endorsements, shares: vec![(1, sealed())] }),
        json(1, &agent::Answer::Status { disk: DiskState::Locked, record: Some(record) }),
        json(1, &agent::Answer::Report { claims, tee, report: attested }),
        json(1, &agent::Answer::Shares { disk: DiskState::Locked, wrong: vec![1] }),
        json(1, &agent::Answer::Failed("the disk is open".to_owned())),
    ]
}

pub(crate) fn peer_messages() -> Vec<Vec<u8>> {
    let (attested, lease) = (ATTESTED.clone(), ATTESTED.claims.lease);
    let release = Release { launch: launch(2), envelope: sealed(), attested: attested.clone() };
    let seat = peer::Seat { application: Hex([1; 20]), host: Hex([2; 20]), number: 3 };
    vec![
        json(0, &peer::Request::WorkerRelease(Box::new(release.clone()), seat)),
        json(1, &peer::Answer::Worker(Box::new(attested.clone()))),
        json(0, &peer::Request::Challenge),
        json(0, &peer::Request::Release(Box::new(release))),
        json(0, &peer::Request::Trial { image: "confidential".to_owned() }),
        json(0, &peer::Request::Agent { lease, request: agent::Request::Status }),
        json(
            0,
            &peer::Request::Endorse { lease, tee: Tee::SevSnp, report: attested.evidence.report.clone() },
        ),
        json(1, &peer::Answer::Challenge { key: attested.claims.share_key, nonce: attested.claims.nonce }),
        json(1, &peer::Answer::Share(sealed())),
        json(1, &peer::Answer::Trial { launch: Box::new(launch(2)), attested: Box::new(attested) }),
        json(1, &peer::Answer::Refused("this node holds no keys".to_owned())),
    ]
}
