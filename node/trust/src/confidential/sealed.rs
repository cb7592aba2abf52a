//! A confidential worker as its application's document fixes it. Hosts, key holders and validators all work it out from the chain.

use std::{collections::BTreeMap, sync::Arc};

use alloy_primitives::{Address, B256, keccak256};
use sublet_attestation::{
    Attested, Digest, Launch, MinimumTcb, Trust, WorkerSeal, Workload,
    agent::{self, MAX_MESSAGE_BYTES, WorkerRequest},
};
use sublet_core::guest::inspect::least_memory;
use sublet_infra::{
    Specification, Text,
    confidential::{KeyHolders, SEV_SNP, TEE},
    specification::{EncryptedArtifact, TeeWorker, WorkerGroup},
};
use sublet_market::{Domain, Resources, manifest::is_own};

use super::{
    error::{ConfidentialError, SealError},
    peer_ids::{named, node_of, peer_of},
};

/// The workers of a group whose seal fits the rest of its document.
#[derive(Debug)]
pub struct SealedWorker {
    /// Their launch document, and the key of their artifacts.
    pub seal: WorkerSeal,
    pub(super) workload: Workload,
    pub(super) artifacts: BTreeMap<String, EncryptedArtifact>,
    pub(super) unit: Resources,
    /// Changes with anything that calls for new machines.
    revision: B256,
}

/// A group's workers: `None` for ordinary ones, and an error for those that no host can run.
pub type Sealing = Result<Option<Arc<SealedWorker>>, SealError>;

/// The one application on one market for which a seal counts. A copy of its document gets no key.
#[derive(Debug, Clone, Copy)]
pub struct SealScope(pub Domain, pub Address);

impl SealScope {
    /// One for each group of a document, in its order.
    #[must_use]
    pub fn read(self, specification: &Specification) -> Vec<Sealing> {
        let tees = specification.tee_workers();
        let one = |group: &WorkerGroup| {
            tees.get(&group.artifact.name).map(|tee| self.open(group, tee).map(Arc::new)).transpose()
        };
        specification.groups.iter().map(one).collect()
    }

    /// Completes a launch document that has the image, the minimum TCB and the key holders. `key` is the digest of the
    /// artifacts' key.
    pub fn launch(
        self,
        base: Launch,
        group: &WorkerGroup,
        tee: &TeeWorker,
        key: Digest,
    ) -> Result<Launch, SealError> {
        Ok(Launch {
            salt: keccak256([self.0.separator().as_slice(), self.1.as_slice()].concat()).0.into(),
            login_keys: Launch::digest_of_keys(group.machine.ssh_keys.iter().map(String::as_str)),
            workload: Some(Workload { key, ..workload_of(group, tee)? }.digest()),
            ..base
        })
    }

    fn open(self, group: &WorkerGroup, tee: &TeeWorker) -> Result<SealedWorker, SealError> {
        let workload = workload_of(group, tee)?;
        let seal =
            WorkerSeal::read(tee.seal.as_ref().ok_or(SealError::Unsealed)?).ok_or(SealError::Unreadable)?;
        let sealed = &seal.launch;
        let written = self.launch(seal.launch.clone(), group, tee, seal.key)?;
        if sealed.salt != written.salt {
            return Err(SealError::OtherApplication);
        }
        let peers =
            tee.holders.peers.iter().map(|given| node_of(given).map(peer_of).unwrap_or_default()).collect();
        let differences = [
            (sealed.workload != written.workload, "user data, variables or artifacts"),
            (sealed.login_keys != written.login_keys, "ssh keys"),
            (seal.image != group.artifact.uri, "image"),
            (
                key_holders_of(sealed) != KeyHolders { peers, threshold: Some(tee.holders.needed()) },
                "key holders",
            ),
            (Some(sealed.images.hardware.to_string()) != tee.measurement, "measurement"),
        ];
        if let Some((_, what)) = differences.into_iter().find(|(differs, _)| *differs) {
            return Err(SealError::Changed(what));
        }
        let revision =
            keccak256(format!("{} {} {}", sealed.digest(), group.machine.revision(), group.artifact.uri));
        Ok(SealedWorker {
            workload: Workload { key: seal.key, ..workload },
            seal,
            artifacts: tee.artifacts.clone(),
            unit: group.machine.unit,
            revision,
        })
    }
}

/// The first key holders of a launch, as users name them.
#[must_use]
pub fn key_holders_of(launch: &Launch) -> KeyHolders {
    launch.quorum.as_ref().map(named).unwrap_or_default()
}

/// What a group's workers run, without the key. The error says why they cannot be confidential.
pub fn workload_of(group: &WorkerGroup, tee: &TeeWorker) -> Result<Workload, SealError> {
    let machine = &group.machine;
    let plain = |text: &Text| text.plain().unwrap_or_default();
    let sum = |artifact: &EncryptedArtifact| Digest::from(artifact.sha256.unwrap_or_default().0);
    let workload = Workload {
        script: machine.user_data.as_ref().map(plain).unwrap_or_default(),
        env: machine.environment.iter().map(|(name, text)| (name.clone(), plain(text))).collect(),
        artifacts: tee.artifacts.iter().map(|(name, artifact)| (name.clone(), sum(artifact))).collect(),
        key: Digest::default(),
    };
    let request = serde_json::to_vec(&agent::Request::Worker(WorkerRequest::Start(workload.clone())));
    let faults = [
        (
            machine.traits.iter().any(|one| one.split('=').next() == Some(TEE) && one != SEV_SNP),
            SealError::Kind,
        ),
        (group.artifact.image(None).is_none_or(|image| is_own(&image)), SealError::Image),
        (group.tests.iter().any(|test| test.port().is_none()), SealError::Tests),
        (machine.user_data.is_some() && !workload.script.starts_with("#!"), SealError::UserData),
        (machine.ports.contains(&agent::PORT), SealError::Port),
        (machine.unit.gpus > 0, SealError::Gpus),
        (request.unwrap_or_default().len() > MAX_MESSAGE_BYTES as usize, SealError::TooLarge),
    ];
    faults.into_iter().find(|(is_so, _)| *is_so).map_or(Ok(workload), |(_, fault)| Err(fault))
}

impl SealedWorker {
    /// The id of the machine of the worker with this host name. Its reports bind it, so no machine passes for two workers.
    pub(crate) fn machine_id(&self, name: &str) -> B256 {
        keccak256(format!("{} {name}", self.revision))
    }

    /// Verifies that a machine runs this worker in its full size. Only the document's minimum TCB counts, so that all validators
    /// judge alike.
    pub(super) fn verify(
        &self,
        machine: B256,
        attested: &Attested,
        nonce: Digest,
        emulated: bool,
        now: u64,
    ) -> Result<(), ConfidentialError> {
        let verified =
            attested.verify(&self.seal.launch, nonce, &Trust { emulated, min_tcb: MinimumTcb::NONE }, now)?;
        if attested.claims.lease.0 != machine.0 {
            return Err(ConfidentialError::Another("worker"));
        }
        let memory_mib = attested.claims.started.ok_or(ConfidentialError::NotStarted)?.memory_mib;
        if verified.vcpus < self.unit.vcpus || memory_mib < least_memory(self.unit.memory_mib).into() {
            return Err(ConfidentialError::TooSmall { vcpus: verified.vcpus, memory_mib });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
