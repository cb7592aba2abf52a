//! The agent of a confidential machine. Its reports and shares are real, under the test root, and its disk is only marked as locked.

use std::{collections::BTreeMap, io, sync::Arc};

use async_trait::async_trait;
use parking_lot::Mutex;
use sublet_adapter::Connection;
use sublet_attestation::{
    Assembly, Claims, Digest, DiskKey, DiskState, Hex, ImageMeasurement, Images, KeyRecord, SecretKey,
    SignedRecord, Tee,
    agent::{Answer, Request},
    emulated::{DEBUG_POLICY, Platform},
};
use sublet_trust::confidential::{Outside, launch_of};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

use super::machines::{Enclave, Machine, Machines};
use crate::history::violate;

const IMAGE: ImageMeasurement = ImageMeasurement { memory: Hex([1; 48]), reset_address: 0x0080_b004 };

/// Every host has the same confidential image, and no network.
pub(crate) struct FakeOutside;

#[async_trait]
impl Outside for FakeOutside {
    async fn measure(&self, _: &str) -> io::Result<Images> {
        Ok(Images { hardware: ImageMeasurement { memory: Hex([2; 48]), ..IMAGE }, emulated: Some(IMAGE) })
    }

    async fn fetch(&self, _: &str) -> io::Result<Vec<u8>> {
        Err(io::Error::other("no key service is simulated"))
    }

    async fn download(&self, _: &str, _: u64) -> io::Result<tokio::fs::File> {
        Err(io::Error::other("no web server is simulated"))
    }
}

/// Begins a boot: a new disk gets its key, and a used one is locked.
pub(super) fn boot(machine: &mut Machine, is_debugged: bool) -> anyhow::Result<()> {
    let manifest = &machine.order.manifest;
    let (Some(launch), Some(disk)) = (launch_of(manifest), &mut machine.disk) else { return Ok(()) };
    if !manifest.env.is_empty() || manifest.user_data.is_some() || manifest.files.len() > 1 {
        violate(
            "secrets_stay_secret",
            format!("the provider of {:?} has its variables or files", manifest.hostname),
        );
    }
    let mut platform = Platform::new(IMAGE.with_vcpus(1).unwrap_or_default(), launch.digest());
    if is_debugged {
        platform.policy = DEBUG_POLICY;
    }
    let is_locked = disk.key_record.is_some();
    if let Some(quorum) = launch.quorum.clone().filter(|_| !is_locked) {
        let (key, header) = (DiskKey::generate(&mut rand::rng()), Digest::of(&disk.data.to_be_bytes()));
        let record = KeyRecord::split(&key, launch.digest(), header, quorum, &mut rand::rng())?;
        disk.key_record = Some(Box::new(SignedRecord {
            report: platform.report(&record.report_data())?,
            record,
            tee: Tee::SevSnp,
        }));
    }
    machine.enclave =
        Some(Box::new(Enclave { platform, seed: rand::random(), is_locked, shares: BTreeMap::new() }));
    Ok(())
}

/// Called for whatever only a verified machine may get.
pub(super) fn check_verified(machine: &Machine, what: &str) {
    if machine.enclave.as_ref().is_some_and(|enclave| enclave.platform.policy == DEBUG_POLICY) {
        violate("secrets_stay_secret", format!("{} got {what}, although its host debugs it", machine.name()));
    }
}

pub(super) fn connect(machine: &Machine, all: &Arc<Mutex<Machines>>) -> Connection {
    let ((client, mut server), all, key) =
        (duplex(4_096), Arc::clone(all), (machine.host.number, machine.order.lease));
    tokio::spawn(async move {
        let mut request = vec![0; server.read_u32().await? as usize];
        server.read_exact(&mut request).await?;
        let request = serde_json::from_slice(&request)?;
        let answer = all.lock().all.get_mut(&key).filter(|it| it.runs()).and_then(|it| answer(it, request));
        let answer = serde_json::to_vec(&answer.ok_or(io::ErrorKind::ConnectionReset)?)?;
        server.write_u32(answer.len().try_into().map_err(io::Error::other)?).await?;
        server.write_all(&answer).await
    });
    Box::new(client)
}

fn answer(machine: &mut Machine, request: Request) -> Option<Answer> {
    if matches!(request, Request::Unlock { .. }) {
        check_verified(machine, "a share");
    }
    let (enclave, record) = (machine.enclave.as_mut()?, machine.disk.as_ref()?.key_record.clone());
    let state = |is_locked| if is_locked { DiskState::Locked } else { DiskState::Open };
    Some(match request {
        Request::Status => Answer::Status { disk: state(enclave.is_locked), record },
        Request::Attest { nonce } => {
            let claims = Claims {
                nonce,
                lease: machine.order.lease.0.into(),
                manifest: machine.order.manifest_hash().ok()?.0.into(),
                share_key: SecretKey::derive(&enclave.seed).public(),
                disk: state(enclave.is_locked),
                host_key: (!enclave.is_locked).then(|| machine.access.host_key.clone()),
                started: None,
            };
            Answer::Report {
                report: enclave.platform.report(&claims.report_data()).ok()?,
                claims,
                tee: Tee::SevSnp,
            }
        }
        Request::Unlock { shares, .. } => {
            let (mut assembly, key) = (Assembly::new(record?.record), SecretKey::derive(&enclave.seed));
            enclave.shares.extend(shares);
            let is_wrong = |place: &u8, share: &mut _| assembly.add((*place).into(), share, &key).is_err();
            let wrong = enclave.shares.extract_if(.., is_wrong).map(|(place, _)| place).collect();
            enclave.is_locked &= assembly.key().ok()?.is_none();
            Answer::Shares { disk: state(enclave.is_locked), wrong }
        }
        Request::Worker(_) => Answer::Failed("applications are not simulated".to_owned()),
    })
}
