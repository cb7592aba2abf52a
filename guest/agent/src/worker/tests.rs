use std::path::Path;

use sublet_attestation::{Attested, Claims, Evidence, Launch, Tee, WorkerSeal};
use tempfile::TempDir;

use super::*;
use crate::{
    artifact::encrypt_artifact,
    samples::{endorsements, launch, platform, release},
};

/// A folder. Its workload can start once.
struct FakeVolume(TempDir);

impl Volume for FakeVolume {
    fn format(&self, _: &DiskKey) -> Result<Vec<u8>, Error> {
        unreachable!("it is open")
    }

    fn open(&self, _: &DiskKey, _: &[u8], _: &[String]) -> Result<String, Error> {
        unreachable!("it is open")
    }

    fn mount_point(&self) -> &Path {
        self.0.path()
    }

    fn start(&self, _: &Workload) -> Result<(), Error> {
        fs::create_dir(self.0.path().join("started")).context("starting")
    }
}

/// A key, a file under it, and the workload that pins the file.
fn encrypted(plain: &[u8]) -> (DiskKey, Vec<u8>, Workload) {
    let (key, mut file) = (DiskKey::generate(&mut rand::rng()), Vec::new());
    let sum = encrypt_artifact(&key, "model", plain, &mut file).unwrap();
    assert_eq!(sum, Digest::of(&file));
    let workload =
        Workload { artifacts: [("model".into(), sum)].into(), key: key.digest(), ..Workload::default() };
    (key, file, workload)
}

fn waiting_for(workload: &Workload) -> Worker {
    let worker = Worker::new(workload.digest(), Box::new(FakeVolume(TempDir::new().unwrap())));
    assert_eq!(start(&worker, workload).unwrap(), Answer::Missing(vec!["model".into()]));
    worker
}

fn ask(worker: &Worker, request: WorkerRequest, mut body: &[u8]) -> Result<Answer, Error> {
    worker.answer(request, &mut body, &SecretKey::derive(b"guest"))
}

fn start(worker: &Worker, workload: &Workload) -> Result<Answer, Error> {
    ask(worker, WorkerRequest::Start(workload.clone()), &[])
}

fn upload(worker: &Worker, file: &[u8]) -> Result<Answer, Error> {
    ask(worker, WorkerRequest::Artifact("model".into()), file)
}

/// Three of the five holders release their shares of a key.
fn give(worker: &Worker, key: &DiskKey) {
    let launch = Launch { workload: Some(worker.pinned), ..launch() };
    let record = Box::new(
        WorkerSeal::new(launch.clone(), "confidential", key, &mut rand::rng()).unwrap().key_record().unwrap(),
    );
    for (place, disk) in [(4, DiskState::Locked), (0, DiskState::Locked), (2, DiskState::Open)] {
        assert!(matches!(upload(worker, &[]), Err(Error::NoArtifactKey)));
        let share = release(place, &launch, record.envelopes[usize::from(place)].clone(), |nonce| {
            let share_key = SecretKey::derive(b"guest").public();
            let claims = Claims {
                nonce,
                lease: nonce,
                manifest: nonce,
                share_key,
                disk,
                host_key: None,
                started: None,
            };
            let report = platform(&launch).report(&claims.report_data()).unwrap();
            Attested { claims, evidence: Evidence { tee: Tee::SevSnp, report, endorsements: endorsements() } }
        });
        let answer = ask(worker, WorkerRequest::Share { record: record.clone(), place, share }, &[]);
        assert_eq!(answer.unwrap(), Answer::Shares { disk, wrong: Vec::new() });
    }
}

#[test]
fn a_workload_starts_once_and_only_with_its_artifacts() {
    for size in [0, 1, BUFFER_BYTES, 200_000] {
        let plain = vec![7; size];
        let (key, file, workload) = encrypted(&plain);
        let worker = waiting_for(&workload);
        give(&worker, &key);
        assert_eq!(upload(&worker, &file).unwrap(), Answer::Missing(Vec::new()));
        assert_eq!(worker.started(), None);
        for _ in 0..2 {
            assert_eq!(start(&worker, &workload).unwrap(), Answer::Started(true));
        }
        assert!(worker.started().unwrap().memory_mib > 0);
        assert_eq!(fs::read(worker.folder().join("model")).unwrap(), plain);
    }
}

#[test]
fn a_host_can_change_neither_script_nor_variables_nor_artifacts() {
    let ((key, file, workload), (hosts_key, hosts_file, hosts)) = (encrypted(b"right"), encrypted(b"wrong"));
    let worker = waiting_for(&workload);
    let script = Workload { script: "#!/bin/sh".into(), ..workload.clone() };
    let variable = Workload { env: [("A".into(), String::new())].into(), ..workload.clone() };
    for changed in [hosts, script, variable, Workload::default()] {
        assert!(matches!(start(&worker, &changed), Err(Error::Workload)));
    }
    let mut sibling = Vec::new();
    encrypt_artifact(&key, "other", &b"wrong"[..], &mut sibling).unwrap();
    for (key, file, why) in [
        (&hosts_key, hosts_file, "missing or wrong"),
        (&key, sibling, "SHA-256"),
        (&key, file[..file.len() - 1].to_vec(), "SHA-256"),
        (&key, [&file[..], &[0]].concat(), "SHA-256"),
    ] {
        let worker = waiting_for(&workload);
        give(&worker, key);
        assert!(upload(&worker, &file).unwrap_err().to_string().contains(why), "{why}");
        assert_eq!(fs::read(worker.volume.mount_point().join("artifact.part")).unwrap_or_default(), b"");
        assert_eq!(start(&worker, &workload).unwrap(), Answer::Missing(vec!["model".into()]));
    }
}
