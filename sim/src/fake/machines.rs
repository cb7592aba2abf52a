//! The machines and disks of all hosts: the truth that nodes are compared with.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use alloy::primitives::B256;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sublet_adapter::{
    InstanceState, LeaseOrder,
    backend::{Flow, FlowGap},
};
use sublet_attestation::{Sealed, SignedRecord, emulated::Platform};
use sublet_market::{Access, Snapshot, ports::PortSet};

use super::{
    function::FakeFunction, job::FakeJobs, restic::Targets, sandboxes::FakeSandboxes, workload::FakeWorkload,
};
use crate::{
    clock,
    history::{self, short},
    host::Host,
};

/// Between the default thresholds of scaling, in percent.
pub(crate) const USUAL_LOAD: u64 = 40;
/// Where functions and workloads answer. Every other port leads to the ssh server.
pub(crate) const HTTP_PORT: u16 = 8_080;

/// What a tenant would lose.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Disk {
    /// Stands for the content: copies have the same number, and each empty disk has a new one.
    pub data: u64,
    /// How often a machine has booted from it. A copy with a lower count is stale.
    pub(crate) boots: u64,
    pub(crate) snapshots: Vec<Snapshot>,
    /// What a node has sent to it.
    pub workload: FakeWorkload,
    pub(crate) function: FakeFunction,
    /// Its containers for sandboxes.
    pub sandboxes: FakeSandboxes,
    /// By name.
    pub volumes: BTreeMap<String, FakeVolume>,
    /// Of a confidential machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) key_record: Option<Box<SignedRecord>>,
}

/// One boot of a confidential machine.
#[derive(Debug, Clone)]
pub(crate) struct Enclave {
    pub(super) platform: Platform,
    /// Of its share key.
    pub(super) seed: [u8; 32],
    pub(super) is_locked: bool,
    /// By the holder's place.
    pub(super) shares: BTreeMap<u8, Sealed>,
}

/// A volume on a disk.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FakeVolume {
    /// The storage leases whose providers may ask for a backup, and what signs their receipts.
    pub(super) copies: String,
    pub(super) secret: String,
    /// Stands for the content: the number of each write.
    pub writes: Vec<u64>,
    pub(crate) marks: Vec<String>,
}

/// A machine, or only its kept disk.
#[derive(Debug, Clone)]
pub struct Machine {
    /// Where it is.
    pub host: Host,
    /// What it was made from.
    pub order: LeaseOrder,
    /// What its backend reports.
    pub state: InstanceState,
    /// `None` while it is on its way here.
    pub disk: Option<Disk>,
    /// Only the disk is left.
    pub retired: bool,
    /// It answers nobody, although its backend reports nothing wrong.
    pub hangs: bool,
    /// It accepts connections while it hangs, so that visitors wait.
    pub(crate) stalls: bool,
    /// The ports that its backend forwards.
    pub ports: PortSet,
    /// What it calls itself instead of its tenant's name.
    pub(crate) told_name: Option<String>,
    pub(crate) enclave: Option<Box<Enclave>>,
    pub(crate) key_seed: B256,
    pub(crate) access: Access,
    pub(crate) fenced: bool,
    pub(crate) parcel: Option<Vec<u8>>,
    pub(crate) stop_at: Option<u64>,
    /// When its state last changed.
    pub(crate) since: u64,
}

impl Machine {
    /// Whether its tenant can log in.
    pub fn answers(&self) -> bool {
        self.runs() && self.enclave.as_ref().is_none_or(|enclave| !enclave.is_locked)
    }

    /// The same, but its disk may be locked.
    pub(crate) fn runs(&self) -> bool {
        self.state == InstanceState::Running && !self.hangs
    }

    /// The word of the release that answers its requests.
    pub fn serves(&self) -> Option<&str> {
        let disk = self.disk.as_ref().filter(|_| self.answers())?;
        disk.workload.serves(disk.boots)
    }

    /// [`FakeWorkload::drive`]. `None` if the machine does not answer.
    pub(super) fn drive_workload<T>(&mut self, work: impl FnOnce(&mut FakeWorkload) -> T) -> Option<T> {
        let answers = self.answers();
        let disk = self.disk.as_mut().filter(|_| answers)?;
        let (done, change) = disk.workload.drive(disk.boots, &self.host.name, work);
        if let Some(change) = change {
            self.note(&change);
        }
        Some(done)
    }

    /// The name that its tenant gave it.
    pub fn name(&self) -> &str {
        self.order.manifest.hostname.as_deref().unwrap_or_default()
    }

    /// Its image's name, without a digest.
    pub(crate) fn image(&self) -> String {
        self.order.manifest.image.split('@').next().unwrap_or_default().to_owned()
    }

    /// See [`Disk::data`].
    pub fn data(&self) -> Option<u64> {
        self.disk.as_ref().map(|disk| disk.data)
    }

    pub(crate) fn set(&mut self, state: InstanceState) {
        if self.state != state {
            self.note(state.as_str());
            (self.state, self.since) = (state, clock::now());
        }
    }

    pub(crate) fn note(&self, what: &str) {
        let disk = self.data().map_or("no disk".to_owned(), |data| format!("disk {data}"));
        history::note(
            &self.host.name,
            format!("{} machine {} ({disk}): {what}", short(self.order.lease), self.name()),
        );
    }
}

/// All machines.
#[derive(Debug, Default)]
pub struct Machines {
    /// By the host's number and the lease.
    pub(crate) all: BTreeMap<(u8, B256), Machine>,
    /// Numbers disks and ssh ports.
    pub(crate) made: u16,
    /// The numbers of hosts on which no machine boots. The first node has the number 1.
    pub broken: BTreeSet<u8>,
    /// The seconds that hosts take to list their machines, by their numbers. The others answer at once.
    pub slow_lists: BTreeMap<u8, u64>,
    /// The free disk space of hosts that are short of it, by their numbers.
    pub free_gib: BTreeMap<u8, u32>,
    /// The numbers of hosts that boot confidential machines under a debug policy.
    pub debugging: BTreeSet<u8>,
    /// What machines have contacted and no node has taken yet, by their hosts' numbers.
    pub flows: BTreeMap<u8, Vec<Flow>>,
    /// Where such entries were dropped, by the same numbers.
    pub flow_gaps: BTreeMap<u8, Vec<FlowGap>>,
    /// By deployment.
    pub(crate) loads: BTreeMap<String, u64>,
    /// What they do with tasks.
    pub jobs: FakeJobs,
    /// Where their volumes are backed up.
    pub targets: Arc<Mutex<Targets>>,
}

impl Machines {
    /// The machines and kept disks.
    pub fn iter(&self) -> impl Iterator<Item = &Machine> {
        self.all.values()
    }

    /// Has a lease's machine tell another host name, as its provider can.
    pub fn rename(&mut self, lease: B256, name: &str) {
        for machine in self.all.values_mut().filter(|machine| machine.order.lease == lease) {
            machine.told_name = Some(name.to_owned());
        }
    }

    /// Has the machine of the lease `to` show the host key of another, as its provider can by passing logins on.
    pub fn copy_host_key(&mut self, from: B256, to: B256) {
        let original = self.iter().find(|machine| machine.order.lease == from);
        let Some(host_key) = original.map(|machine| machine.access.host_key.clone()) else { return };
        for machine in self.all.values_mut().filter(|machine| machine.order.lease == to) {
            machine.access.host_key.clone_from(&host_key);
        }
    }

    /// Makes a machine stop answering for good.
    pub fn hang(&mut self, id: B256) {
        for machine in self.all.values_mut().filter(|machine| machine.order.lease == id) {
            machine.hangs = true;
            machine.note("hangs");
        }
    }

    /// The processor load of each machine of a deployment, in percent.
    pub(crate) fn load_of(&self, deployment: &str) -> u64 {
        self.loads.get(deployment).copied().unwrap_or(USUAL_LOAD)
    }

    /// Fires the watchdogs that are due, and lets releases go on.
    pub(crate) fn advance(&mut self) {
        for machine in self.all.values_mut() {
            if machine.state.is_up() && machine.stop_at.take_if(|at| *at <= clock::now()).is_some() {
                machine.note("its watchdog fires");
                machine.set(InstanceState::Stopped);
            }
            machine.drive_workload(|_| ());
        }
    }
}
