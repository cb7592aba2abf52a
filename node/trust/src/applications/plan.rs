//! Which workers are this node's in an epoch, and the machine of each.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256, keccak256};
use sublet_adapter::LeaseOrder;
use sublet_contracts::IApplication;
use sublet_core::EngineError;
use sublet_infra::{
    Specification,
    allot::Worker,
    specification::{Artifact, Probe, WorkerGroup},
};
use sublet_market::Manifest;

use super::OrchestratorSettings;
use crate::{
    applications::error::ApplicationError,
    confidential::{SealedWorker, Sealing, set_launch},
};

/// Every host may close and open epochs: they take turns, so that one does it and the others see that it is done.
const TURN: Duration = Duration::from_millis(400);
const TURNS: usize = 8;

/// The workers of an epoch that fall to this node.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) epoch: u32,
    pub(super) version: u32,
    pub(super) release: u32,
    pub(super) epoch_seconds: u64,
    /// Hosts that have workers: so many take turns.
    pub(super) hosts: usize,
    pub(super) seats: Vec<Seat>,
}

/// A worker on one of this node's seats.
#[derive(Debug)]
pub(super) struct Seat {
    /// Names its machine: the same worker has the same in every epoch, a changed one another.
    pub(super) id: B256,
    pub(super) number: u16,
    pub(super) name: String,
    pub(super) order: LeaseOrder,
    /// What it has to pass before it is reported, and what validators try.
    pub(super) tests: Vec<Probe>,
    pub(super) probes: Vec<Probe>,
    /// What it runs, as hosts report it.
    pub(super) measurement: B256,
    /// For a confidential worker.
    pub(super) sealed: Option<Arc<SealedWorker>>,
}

impl Plan {
    /// Nothing to run in an epoch.
    pub(super) fn none(epoch: &IApplication::Epoch, settings: &IApplication::Settings) -> Self {
        Self {
            epoch: epoch.number,
            version: epoch.version,
            release: 0,
            epoch_seconds: settings.epochSeconds.into(),
            hosts: usize::MAX,
            seats: Vec::new(),
        }
    }

    pub(super) fn is_for(&self, epoch: &IApplication::Epoch, release: u32) -> bool {
        (self.epoch, self.version, self.release) == (epoch.number, epoch.version, release)
    }

    pub(super) fn ids(&self) -> BTreeSet<B256> {
        self.seats.iter().map(|seat| seat.id).collect()
    }

    pub(super) async fn wait_for_turn(&self, host: Address, epoch: u32) {
        let hash = keccak256([host.as_slice(), &epoch.to_be_bytes()].concat());
        let turn = usize::from(hash[0]) % self.hosts.clamp(1, TURNS);
        tokio::time::sleep(TURN.saturating_mul(turn.try_into().unwrap_or_default())).await;
    }
}

/// What turns a place in the allotment into a machine.
pub(super) struct Context<'a> {
    pub(super) settings: &'a OrchestratorSettings,
    pub(super) specification: &'a Specification,
    /// For each of its groups.
    pub(super) sealings: &'a [Sealing],
    /// The images that are in force: a release may have changed them since the specification.
    pub(super) artifacts: &'a [Artifact],
    /// Who logs in: this node's home.
    pub(super) key: &'a str,
}

impl Context<'_> {
    /// `None` for a worker that no host can run. Validators leave it out too.
    pub(super) fn seat(&self, worker: &Worker) -> Result<Option<Seat>, EngineError> {
        let group = self.specification.groups.get(usize::from(worker.group));
        let group = group.ok_or(ApplicationError::UnknownGroup)?;
        let sealing = self.sealings.get(usize::from(worker.group)).ok_or(ApplicationError::UnknownGroup)?;
        let Ok(sealed) = sealing.clone() else { return Ok(None) };
        // A seal pins its image, whatever is released later.
        let image = if sealed.is_some() { group.artifact.uri.clone() } else { self.image(group)? };
        let machine = &group.machine;
        let name = group.host_name(worker.instance, worker.worker);
        let place = format!("{} {name} {} {image}", self.settings.application, machine.revision());
        let id = sealed.as_ref().map_or_else(|| keccak256(place), |sealed| sealed.machine_id(&name));
        let keys = std::iter::once(self.key.to_owned()).chain(machine.ssh_keys.iter().cloned());
        let plain = |text: &sublet_infra::Text| text.plain().unwrap_or_default();
        let mut manifest = Manifest {
            // Orders for a machine that is there must be equal, also after a restart.
            salt: id,
            image: image.clone(),
            ssh_authorized_keys: keys.collect(),
            hostname: Some(name.clone()),
            user_data: machine.user_data.as_ref().map(plain),
            ports: machine.ports.clone(),
            env: machine.environment.iter().map(|(key, text)| (key.clone(), plain(text))).collect(),
            udp_ports: machine.udp_ports.clone(),
            ..Manifest::default()
        };
        let mut measurement = keccak256(image);
        if let Some(launch) = sealed.as_ref().map(|sealed| &sealed.seal.launch) {
            // Its agent takes these itself, and lets no host in.
            (manifest.user_data, manifest.env) = Default::default();
            if launch.has_logins() {
                manifest.ssh_authorized_keys.clone_from(&machine.ssh_keys);
            }
            set_launch(&mut manifest, launch);
            measurement = launch.digest().0.into();
        }
        let order = LeaseOrder {
            lease: id,
            unit: machine.unit,
            units: 1,
            manifest,
            cost: 0,
            provider: worker.host,
            traits: machine.traits.clone(),
        };
        Ok(Some(Seat {
            id,
            number: worker.seat,
            name,
            order,
            tests: group.tests.clone(),
            probes: group.probes(),
            measurement,
            sealed,
        }))
    }

    /// Why the first such group cannot run.
    pub(super) fn unsealed(&self) -> Option<String> {
        let mut groups = self.specification.groups.iter().zip(self.sealings);
        groups.find_map(|(group, sealing)| Some(sealing.as_ref().err()?.about(&group.name)))
    }

    fn image(&self, group: &WorkerGroup) -> Result<String, EngineError> {
        let released = self.artifacts.iter().find(|one| one.name == group.artifact.name);
        let artifact = released.unwrap_or(&group.artifact);
        artifact
            .image(self.settings.ipfs_gateway.as_deref())
            .ok_or_else(|| EngineError::from(ApplicationError::NoIpfsGateway { uri: artifact.uri.clone() }))
    }
}
