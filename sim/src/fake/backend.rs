//! A backend that behaves like the hypervisor. Its machines outlive the node.

use std::{path::PathBuf, sync::Arc, time::Duration};

use alloy::primitives::{B256, keccak256};
use async_trait::async_trait;
use parking_lot::Mutex;
use sublet_adapter::{
    AdapterError, Connection, Instance, InstanceState, KeptDisk, LeaseOrder,
    backend::{
        Backend, Capabilities, Flow, FlowGap, FlowLog, Isolation, KeptDisks, Meter, PortChanges, Snapshots,
        Watchdog,
    },
    support::{HostKey, check_room},
};
use sublet_attestation::agent;
use sublet_market::{
    Access, Manifest, Resources, Snapshot, SnapshotAction, Spec, Usage,
    limits::SSH_PORT,
    ports::{PortChange, PortSet},
};
use sublet_trust::confidential::launch_of;

use super::{
    enclave,
    function::FakeFunction,
    guest,
    machines::{Disk, HTTP_PORT, Machine, Machines},
    sandboxes::FakeSandboxes,
    workload::FakeWorkload,
};
use crate::{clock, dice, host::Host};

const SNAPSHOTS: u8 = 3;

#[derive(Clone)]
pub(crate) struct FakeBackend {
    pub(crate) host: Host,
    pub(crate) machines: Arc<Mutex<Machines>>,
    pub(crate) capacity: Resources,
    /// It has only the confidential image then.
    pub(crate) is_confidential: bool,
    /// Where parcels arrive.
    pub(crate) folder: PathBuf,
}

pub(super) fn refused(problem: &str) -> AdapterError {
    AdapterError::permanent(problem, "check the lease")
}

pub(super) fn failed(problem: impl ToString) -> AdapterError {
    AdapterError::retryable(problem.to_string(), "try again")
}

fn instance(machine: &Machine) -> Instance {
    let mut access = machine.access.clone();
    if machine.enclave.is_some() {
        // Only its report has the real one.
        access.host_key = HostKey::from_seed(&[0; 32]).public_line().unwrap_or_default();
    }
    Instance {
        lease: machine.order.lease,
        id: format!("fake-{}", machine.access.port),
        state: machine.state.clone(),
        access: Some(access),
        total: machine.order.total().unwrap_or_default(),
    }
}

impl FakeBackend {
    /// Works on a machine, after the time that a call takes.
    pub(super) async fn with<T>(
        &self,
        lease: B256,
        work: impl FnOnce(&mut Machine) -> T,
    ) -> Result<T, AdapterError> {
        self.host.delay(dice::between(1..=20)).await;
        let mut machines = self.machines.lock();
        let machine = machines.all.get_mut(&(self.host.number, lease)).filter(|machine| !machine.retired);
        machine.map(work).ok_or_else(|| refused("there is no such machine"))
    }

    fn own<T>(&self, retired: bool, view: impl Fn(&Machine) -> T) -> Vec<T> {
        let machines = self.machines.lock();
        machines
            .iter()
            .filter(|it| it.host.number == self.host.number && it.retired == retired)
            .map(view)
            .collect()
    }

    /// Makes a stopped machine, unless there is one. It takes over its own kept disk, or the one that the order names.
    pub(super) async fn create(&self, order: &LeaseOrder) -> Result<(), AdapterError> {
        if self.with(order.lease, |_| ()).await.is_ok() {
            return Ok(());
        }
        let used = self.own(false, |machine| instance(machine).total);
        check_room(&self.capacity, used, order, &order.total().unwrap_or_default(), "wait")?;
        let kept = self.own(true, |machine| machine.order.lease);
        let from = kept.contains(&order.lease).then_some(order.lease).or(order.manifest.disk_of);
        if from.is_some_and(|lease| !kept.contains(&lease)) {
            return Err(refused("that disk is not kept here"));
        }
        let mut machines = self.machines.lock();
        machines.made += 1;
        let (port, old) =
            (1_000 + machines.made, from.and_then(|lease| machines.all.remove(&(self.host.number, lease))));
        // A confidential machine keeps its host key on its disk.
        let kept_seed = old.as_ref().filter(|_| self.is_confidential).map(|old| old.key_seed);
        let key_seed = kept_seed.unwrap_or_else(|| keccak256(machines.made.to_be_bytes()));
        let host_key = HostKey::from_seed(&key_seed.0).public_line()?;
        // A copy that its owner revives under another name is a machine of its own.
        let is_fork = old
            .as_ref()
            .is_some_and(|old| old.fenced && old.order.manifest.hostname != order.manifest.hostname);
        let machine = Machine {
            host: self.host.clone(),
            order: order.clone(),
            state: InstanceState::Stopped,
            disk: old
                .and_then(|old| old.disk)
                .map(|disk| if is_fork { Disk { data: port.into(), ..disk } } else { disk }),
            retired: false,
            hangs: false,
            stalls: false,
            ports: PortSet::of(&order.manifest),
            told_name: None,
            enclave: None,
            key_seed,
            access: Access { user: "root".into(), host: self.host.ip().to_string(), port, host_key },
            fenced: false,
            parcel: None,
            stop_at: None,
            since: clock::now(),
        };
        machines.all.insert((self.host.number, order.lease), machine);
        Ok(())
    }
}

#[async_trait]
impl Backend for FakeBackend {
    fn kind(&self) -> &'static str {
        "hypervisor"
    }

    fn facts(&self, _: Option<&Resources>) -> Vec<String> {
        if self.is_confidential {
            return ["image=confidential", "confidential=confidential", "tee=sev-snp", "attester=emulated"]
                .map(String::from)
                .into();
        }
        ["arch=x86_64", "image=debian-12", "image=tiny", "net=internet"].map(String::from).into()
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let mut can = Capabilities::default();
        can.flow_log = Some(self);
        can.isolation = Some(self);
        can.kept_disks = Some(self);
        can.meter = Some(self);
        can.migration = Some(self);
        can.port_changes = Some(self);
        can.snapshots = Some(self);
        can.watchdog = Some(self);
        can
    }

    async fn check(&self) -> Result<(), AdapterError> {
        Ok(())
    }

    async fn capacity(&self) -> Result<Resources, AdapterError> {
        Ok(self.capacity)
    }

    async fn validate(&self, spec: &Spec, manifest: &Manifest) -> Result<(), AdapterError> {
        let free_gib = self.machines.lock().free_gib.get(&self.host.number).copied();
        if free_gib.zip(spec.total()).is_some_and(|(free, total)| free < total.disk_gib) {
            return Err(AdapterError::quota("the disk has too little space", "free some"));
        }
        let images: &[&str] = if self.is_confidential { &["confidential"] } else { &["tiny", "debian-12"] };
        if images.iter().any(|image| manifest.image.starts_with(image))
            && launch_of(manifest).is_some() == self.is_confidential
        {
            Ok(())
        } else {
            Err(refused("there is no such image"))
        }
    }

    async fn provision(&self, order: &LeaseOrder) -> Result<Instance, AdapterError> {
        self.create(order).await?;
        self.resume(order.lease).await
    }

    async fn resume(&self, lease: B256) -> Result<Instance, AdapterError> {
        let is_broken = self.machines.lock().broken.contains(&self.host.number);
        let is_debugged = self.machines.lock().debugging.contains(&self.host.number);
        let start = |machine: &mut Machine| {
            if machine.fenced {
                return Err(refused("the machine has moved away"));
            }
            if !machine.state.is_up() {
                if is_broken {
                    return Err(failed("the machine does not boot"));
                }
                let empty = Disk {
                    data: machine.access.port.into(),
                    boots: 0,
                    snapshots: Vec::new(),
                    workload: FakeWorkload::default(),
                    function: FakeFunction::default(),
                    sandboxes: FakeSandboxes::default(),
                    volumes: [].into(),
                    key_record: None,
                };
                machine.disk.get_or_insert(empty);
                enclave::boot(machine, is_debugged).map_err(failed)?;
                machine.parcel = None;
                machine.set(InstanceState::Starting);
            }
            Ok(machine.state == InstanceState::Starting)
        };
        if self.with(lease, start).await?? {
            self.host.delay(dice::between(500..=8_000)).await;
        }
        let finish = |machine: &mut Machine| {
            if let (InstanceState::Starting, Some(disk)) = (&machine.state, &mut machine.disk) {
                disk.boots += 1;
                machine.set(InstanceState::Running);
            }
            instance(machine)
        };
        Some(self.with(lease, finish).await?)
            .filter(Instance::is_running)
            .ok_or_else(|| failed("the machine ended while it booted"))
    }

    async fn describe(&self, lease: B256) -> Result<Option<Instance>, AdapterError> {
        Ok(self.with(lease, |machine| instance(machine)).await.ok())
    }

    async fn list(&self) -> Result<Vec<Instance>, AdapterError> {
        let seconds = self.machines.lock().slow_lists.get(&self.host.number).copied();
        if let Some(seconds) = seconds {
            self.host.delay(seconds * 1_000).await;
        }
        Ok(self.own(false, instance))
    }

    async fn logs(&self, lease: B256, _: usize) -> Result<Vec<String>, AdapterError> {
        self.with(lease, |machine| vec![format!("{} login:", machine.name())]).await
    }

    async fn connect(&self, lease: B256, port: u16) -> Result<Connection, AdapterError> {
        let connect = |machine: &mut Machine| {
            if port == agent::PORT && self.is_confidential {
                return Ok(enclave::connect(machine, &self.machines));
            }
            if port != SSH_PORT && !machine.ports.tcp.contains(&port) {
                return Err(refused("the port is not forwarded"));
            }
            if port == HTTP_PORT {
                return guest::connect_to_http(machine, &self.machines).map_err(failed);
            }
            guest::connect(machine, &self.machines).map_err(failed)
        };
        self.with(lease, connect).await?
    }

    async fn stop(&self, lease: B256) -> Result<(), AdapterError> {
        self.host.delay(dice::between(10..=1_000)).await;
        self.with(lease, |machine| machine.set(InstanceState::Stopped)).await.or(Ok(()))
    }

    async fn deprovision(&self, lease: B256) -> Result<(), AdapterError> {
        self.stop(lease).await?;
        if let Some(machine) = self.machines.lock().all.remove(&(self.host.number, lease)) {
            machine.note("deleted");
        }
        // Only machines that migrated here have one.
        let _ = std::fs::remove_file(self.folder.join(lease.to_string()));
        Ok(())
    }
}

#[async_trait]
impl FlowLog for FakeBackend {
    async fn take_flows(&self) -> Result<Vec<Flow>, AdapterError> {
        Ok(self.machines.lock().flows.remove(&self.host.number).unwrap_or_default())
    }

    fn take_flow_gaps(&self) -> Vec<FlowGap> {
        self.machines.lock().flow_gaps.remove(&self.host.number).unwrap_or_default()
    }
}

#[async_trait]
impl Isolation for FakeBackend {
    /// The machines have no network of their own to lose.
    async fn isolate(&self, lease: B256, isolated: bool) -> Result<(), AdapterError> {
        self.with(lease, |machine| machine.note(if isolated { "isolated" } else { "reconnected" })).await
    }
}

#[async_trait]
impl PortChanges for FakeBackend {
    async fn change_ports(&self, lease: B256, change: &PortChange) -> Result<(), AdapterError> {
        let apply = |machine: &mut Machine| change.apply(&machine.ports).map(|ports| machine.ports = ports);
        self.with(lease, apply).await?.map_err(|error| refused(&error.to_string()))
    }
}

#[async_trait]
impl KeptDisks for FakeBackend {
    async fn retire(&self, lease: B256) -> Result<(), AdapterError> {
        let retire = |machine: &mut Machine| {
            machine.set(InstanceState::Stopped);
            machine.retired = true;
            machine.note("its disk is kept");
        };
        self.with(lease, retire).await.or(Ok(()))
    }

    async fn kept(&self) -> Result<Vec<KeptDisk>, AdapterError> {
        Ok(self.own(true, |it| KeptDisk {
            lease: it.order.lease,
            image: it.image(),
            disk_gib: instance(it).total.disk_gib,
        }))
    }
}

#[async_trait]
impl Watchdog for FakeBackend {
    async fn stop_after(&self, lease: B256, left: Duration) -> Result<(), AdapterError> {
        self.with(lease, |machine| machine.stop_at = Some(clock::now() + left.as_secs() + 1)).await.or(Ok(()))
    }
}

#[async_trait]
impl Meter for FakeBackend {
    /// The machines are idle.
    async fn usage(&self, lease: B256) -> Result<Usage, AdapterError> {
        self.with(lease, |_| Usage::default()).await
    }
}

#[async_trait]
impl Snapshots for FakeBackend {
    fn max_snapshots(&self) -> Option<u32> {
        Some(SNAPSHOTS.into())
    }

    async fn snapshots(&self, lease: B256, action: SnapshotAction) -> Result<Vec<Snapshot>, AdapterError> {
        let act = |machine: &mut Machine| {
            let all =
                &mut machine.disk.as_mut().ok_or_else(|| failed("the machine has no disk yet"))?.snapshots;
            let has = |name: &str| all.iter().any(|snapshot| snapshot.name == name);
            match &action {
                SnapshotAction::List => {}
                SnapshotAction::Take(name) if !has(name) && all.len() < SNAPSHOTS.into() => {
                    all.push(Snapshot { name: name.clone(), taken_at: clock::now() })
                }
                SnapshotAction::Delete(name) if has(name) => all.retain(|snapshot| snapshot.name != *name),
                SnapshotAction::Restore(name) if has(name) => {}
                _ => return Err(refused("the snapshot's name is unknown or taken, or there are too many")),
            }
            let all = all.clone();
            if matches!(action, SnapshotAction::Restore(_)) {
                machine.set(InstanceState::Stopped);
            }
            Ok(all)
        };
        self.with(lease, act).await?
    }
}
