//! Reports, certificates, launch documents, and the messages about confidential machines.

use std::fmt::Debug;

use serde::{Serialize, de::DeserializeOwned};
use sublet_attestation::{
    Assembly, Attested, Blob, Endorsements, Launch, MinimumTcb, Product, Refusal, SecretKey, Tee, Trust,
    WorkerSeal, agent, emulated, endorsement_paths, peer,
};

use crate::seeds::confidential::{ATTESTED, NOW, launch};

const TRUST: Trust = Trust { emulated: true, min_tcb: MinimumTcb::NONE };
/// The bytes of a report that its signature covers.
const SIGNED_BYTES: usize = 0x2A0;

/// The first byte says which part of true evidence the rest replaces.
pub(crate) fn evidence(bytes: &[u8]) -> bool {
    let Some((&which, rest)) = bytes.split_first() else { return false };
    let mut attested = ATTESTED.clone();
    let endorsements = &mut attested.evidence.endorsements;
    match which % 5 {
        0 => {
            ask_service(rest);
            attested.evidence.report.0 = rest.to_vec();
        }
        1 => endorsements.leaf.0 = rest.to_vec(),
        2 => endorsements.intermediate.0 = rest.to_vec(),
        3 => endorsements.crl.0 = rest.to_vec(),
        _ => {
            let (leaf, crl) = (endorsements.leaf.0.clone(), endorsements.crl.0.clone());
            let Some(read) = passed(Endorsements::from_service(leaf, rest, crl)) else { return false };
            *endorsements = read;
        }
    }
    is_true(&attested, &launch(2))
}

pub(crate) fn launch_document(bytes: &[u8]) -> bool {
    match Launch::read(bytes) {
        Ok(launch) => {
            let again = Launch::read(&launch.to_bytes());
            assert!(
                again.is_ok_and(|again| again == launch && again.digest() == launch.digest()),
                "another document"
            );
            true
        }
        Err(error) => {
            super::assert_plain(&error.to_string(), 8 * bytes.len() + 500);
            false
        }
    }
}

/// The input is the JSON inside the Base64.
pub(crate) fn worker_seal(bytes: &[u8]) -> bool {
    let text = serde_json::json!(Blob(bytes.to_vec()));
    let Some(seal) = text.as_str().and_then(WorkerSeal::read) else { return false };
    assert!(seal.key_record().is_some_and(|record| record.envelopes.len() == record.quorum.holders.len()));
    assert_eq!(WorkerSeal::read(&seal.to_text()), Some(seal));
    true
}

/// The first byte says whether the rest is a request or an answer.
pub(crate) fn agent_message(bytes: &[u8]) -> bool {
    let Some((&which, rest)) = bytes.split_first() else { return false };
    if which % 2 == 0 {
        return read::<agent::Request>(rest).is_some();
    }
    let Some(answer) = read::<agent::Answer>(rest) else { return false };
    if let agent::Answer::Status { record: Some(signed), .. } = answer {
        passed(signed.verify(&launch(2), ATTESTED.evidence.endorsements.clone(), &TRUST));
        let (mut assembly, key) = (Assembly::new(signed.record.clone()), SecretKey::derive(&[0; 32]));
        for (at, envelope) in signed.record.envelopes.iter().enumerate().take(2) {
            assert!(assembly.add(at, envelope, &key).is_err(), "an envelope passes for a release");
        }
        assert!(!matches!(assembly.key(), Ok(Some(_))), "a key without shares");
    }
    true
}

/// The first byte says whether the rest is a request or an answer.
pub(crate) fn confidential_message(bytes: &[u8]) -> bool {
    let Some((&which, rest)) = bytes.split_first() else { return false };
    if which % 2 == 0 {
        match read::<peer::Request>(rest) {
            Some(peer::Request::Release(release) | peer::Request::WorkerRelease(release, _)) => {
                _ = is_true(&release.attested, &release.launch)
            }
            Some(peer::Request::Endorse { report, .. }) => ask_service(&report.0),
            other => return other.is_some(),
        }
    } else {
        match read::<peer::Answer>(rest) {
            Some(peer::Answer::Worker(attested)) => _ = is_true(&attested, &launch(2)),
            Some(peer::Answer::Trial { launch, attested }) => _ = is_true(&attested, &launch),
            other => return other.is_some(),
        }
    }
    true
}

fn read<T: Serialize + DeserializeOwned + PartialEq + Debug>(json: &[u8]) -> Option<T> {
    let message = serde_json::from_slice(json).ok()?;
    let again = serde_json::to_vec(&message).and_then(|json| serde_json::from_slice::<T>(&json));
    assert_eq!(again.ok().as_ref(), Some(&message));
    Some(message)
}

/// The fuzzer cannot sign, so all that passes says what the seed says.
fn is_true(attested: &Attested, of: &Launch) -> bool {
    if passed(attested.verify(of, attested.claims.nonce, &TRUST, NOW)).is_none() {
        return false;
    }
    assert_eq!((&attested.claims, of), (&ATTESTED.claims, &launch(2)));
    assert_eq!(attested.evidence.report.0[..SIGNED_BYTES], ATTESTED.evidence.report.0[..SIGNED_BYTES]);
    true
}

/// No report makes a provider ask for anything but a certificate.
fn ask_service(report: &[u8]) {
    drop(emulated::endorsements(report));
    if let Some(paths) = passed(endorsement_paths(Tee::SevSnp, report, Some(Product::Milan))) {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "/?=&".contains(c);
        assert!(paths.leaf.starts_with("/vcek/v1/") && paths.leaf.chars().all(is_plain), "{paths:?}");
    }
}

fn passed<T>(result: Result<T, Refusal>) -> Option<T> {
    result.inspect_err(|refusal| super::assert_plain(&refusal.to_string(), 400)).ok()
}
