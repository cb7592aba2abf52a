use sublet_attestation::{
    Claims, DiskKey, DiskState, Evidence, Holder, ImageMeasurement, Images, Quorum, SecretKey, Started, Tee,
    emulated,
};
use sublet_market::samples::domain;

use super::*;

const EXAMPLE: &str = include_str!("../../../../../examples/infrastructure/confidential.yaml");
const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";

fn scope() -> SealScope {
    SealScope(domain(), Address::repeat_byte(1))
}

fn image(byte: u8) -> ImageMeasurement {
    ImageMeasurement { memory: [byte; 48].into(), reset_address: 0x0080_b004 }
}

fn holder(number: u8) -> Holder {
    let peer = libp2p::identity::Keypair::ed25519_from_bytes([number; 32]).unwrap().public().to_peer_id();
    Holder { node: node_of(&peer.to_string()).unwrap(), key: SecretKey::derive(&[number; 32]).public() }
}

/// The sealed example in JSON, with two processors.
fn sealed() -> String {
    let source = Specification::read(&EXAMPLE.replace("num_cpus: 1", "num_cpus: 2")).unwrap();
    let mut tees = source.tee_workers();
    let tee = tees.get_mut("enclave").unwrap();
    tee.artifacts.insert(
        "secret".into(),
        EncryptedArtifact { file: "ipfs://bafy".into(), sha256: Some(B256::repeat_byte(0xab)) },
    );
    let draft = Launch {
        salt: Digest::default(),
        images: Images { hardware: image(1), emulated: Some(image(2)) },
        min_tcb: MinimumTcb::default(),
        login_keys: Digest::default(),
        quorum: Some(Quorum { threshold: 2, holders: (0..3).map(holder).collect() }),
        workload: None,
    };
    let key = DiskKey::generate(&mut rand::rng());
    let launch = scope().launch(draft, &source.groups[0], tee, key.digest()).unwrap();
    (tee.holders, tee.measurement) = (key_holders_of(&launch), Some(image(1).to_string()));
    tee.seal = Some(WorkerSeal::new(launch, "confidential", &key, &mut rand::rng()).unwrap().to_text());
    source.with_tee_workers(&tees).unwrap().to_json().to_string()
}

fn open(scope: SealScope, text: &str) -> Result<Arc<SealedWorker>, SealError> {
    scope.read(&Specification::read(text).unwrap()).remove(0).map(Option::unwrap)
}

#[test]
fn a_seal_binds_all_that_could_read_the_artifacts_and_nothing_else() {
    let (text, workload) = (sealed(), Some(SealError::Changed("user data, variables or artifacts")));
    for (from, to, fault) in [
        (r#""workers":2"#, r#""workers":9"#, None),
        ("256 MiB", "512 MiB", None),
        ("ipfs://bafy", "https://example.org/file", None),
        ("http 8080 /fingerprint", "tcp 8080", None),
        ("sha256sum", "cat", workload),
        (r#""8080""#, r#""8081""#, workload),
        ("abababab\"", "abababac\"", workload),
        (r#""secret""#, r#""other""#, workload),
        (r#""image""#, &format!(r#""ssh_keys":["{KEY}"],"image""#), Some(SealError::Changed("ssh keys"))),
        (&peer_of(holder(0).node), &peer_of(holder(9).node), Some(SealError::Changed("key holders"))),
        (r#""key_threshold":2"#, r#""key_threshold":3"#, Some(SealError::Changed("key holders"))),
        (&image(1).to_string(), &image(3).to_string(), Some(SealError::Changed("measurement"))),
        (r#""seal":""#, r#""seal":"x"#, Some(SealError::Unreadable)),
        ("http 8080 /fingerprint", "command cat /data/artifacts/secret", Some(SealError::Tests)),
        ("http 8080", "http 2207", Some(SealError::Port)),
        (r#""confidential""#, r#""confidential-docker""#, Some(SealError::Changed("image"))),
        ("sev-snp", "tdx", Some(SealError::Kind)),
    ] {
        assert!(text.contains(from), "{from}");
        assert_eq!(open(scope(), &text.replace(from, to)).err(), fault, "{to}");
    }
    assert_eq!(open(SealScope(domain(), Address::ZERO), &text).err(), Some(SealError::OtherApplication));
    assert_eq!(open(scope(), EXAMPLE).err(), Some(SealError::Unsealed));
}

#[test]
fn a_validator_accepts_only_this_worker_started_and_in_its_full_size() {
    let worker = open(scope(), &sealed()).unwrap();
    let (machine, nonce) = (worker.machine_id("workers-1-1"), Digest::from([5; 32]));
    let right = Claims {
        nonce,
        lease: machine.0.into(),
        manifest: nonce,
        share_key: holder(0).key,
        disk: DiskState::Open,
        host_key: None,
        started: Some(Started { memory_mib: 200 }),
    };
    let judge = |signed: &Claims, shown: &Claims, vcpus, trusts| {
        let platform =
            emulated::Platform::new(image(2).with_vcpus(vcpus).unwrap(), worker.seal.launch.digest());
        let report = platform.report(&signed.report_data()).unwrap();
        let evidence =
            Evidence { tee: Tee::SevSnp, endorsements: emulated::endorsements(&report.0).unwrap(), report };
        let attested = Attested { claims: shown.clone(), evidence };
        worker.verify(machine, &attested, nonce, trusts, 1_800_000_000).map_err(|error| error.to_string())
    };
    judge(&right, &right, 2, true).unwrap();
    assert!(judge(&right, &right, 1, true).unwrap_err().contains("only 1 vCPU"));
    assert!(judge(&right, &right, 2, false).unwrap_err().contains("emulated"));
    for (claims, said) in [
        (Claims { lease: worker.machine_id("workers-1-2").0.into(), ..right.clone() }, "another worker"),
        (Claims { started: None, ..right.clone() }, "not started"),
        (Claims { started: Some(Started { memory_mib: 100 }), ..right.clone() }, "100 MiB"),
        (Claims { nonce: Digest::default(), ..right.clone() }, "replayed"),
    ] {
        assert!(judge(&claims, &claims, 2, true).unwrap_err().contains(said), "{said}");
        assert!(judge(&claims, &right, 2, true).unwrap_err().contains("they were changed"), "{said}");
    }
}
