//! [`Incus`]: the adapter trait over everything else in this crate.
//!
//! Calls that change a lease's machine take turns within this process; between processes, the instance's name does. Nothing
//! needs to come to its end: whatever a dropped call has begun is found by its keys.

mod capabilities;

use std::{
    collections::BTreeMap,
    sync::{Mutex as Lock, PoisonError},
    time::Duration,
};

use alloy_primitives::B256;
use async_trait::async_trait;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use sublet_adapter::{
    AdapterError, Connection, Instance, LeaseOrder, Owner,
    backend::{Backend, Capabilities},
    support::{LeaseLocks, check_room, console_tail},
};
use sublet_market::{Manifest, Resources, Spec};
use tokio::{
    sync::{Mutex, OnceCell},
    time::{Instant, sleep, timeout_at},
};

use crate::{
    capacity,
    client::{self, Client},
    config::IncusConfig,
    images::Images,
    launch, listing,
    machine::{self, Entry, READY, STOPPED},
    network,
    server::Kind,
    spare::{self, DiskLimit},
};

const PAUSE: Duration = Duration::from_millis(200);
/// How often what machines have used is noted, for the case that one ends by itself.
const NOTE_EVERY: Duration = Duration::from_secs(60);

/// Runs one machine per lease on a server or cluster.
#[derive(Debug)]
pub struct Incus {
    pub(crate) client: Client,
    pub(crate) config: IncusConfig,
    pub(crate) owner: Owner,
    pub(crate) locks: LeaseLocks,
    /// Whose console is open.
    pub(crate) consoles: LeaseLocks,
    /// Held from counting what is free to having made the machine.
    room: Mutex<()>,
    /// Held from finding a free address to having assigned it.
    pub(crate) addresses: Mutex<()>,
    /// Known once the server was asked.
    server: OnceCell<Kind>,
    images: OnceCell<Images>,
    noted: Lock<Option<Instant>>,
    disk_limit: DiskLimit,
    /// The threads and the memory of the largest member, as [`Backend::check`] has found them.
    largest: Lock<Option<Resources>>,
}

impl Incus {
    /// An adapter with these settings for the machines of `owner`. The server is asked by [`Backend::check`], not here.
    ///
    /// # Errors
    /// [`AdapterError::Configuration`] when the settings cannot be right.
    pub fn new(config: IncusConfig, owner: Owner) -> Result<Self, AdapterError> {
        config.validate()?;
        let client = Client::new(&config)?;
        let (locks, consoles, room) = (LeaseLocks::default(), LeaseLocks::default(), Mutex::default());
        let (server, images) = (OnceCell::new(), OnceCell::new());
        let (addresses, noted) = (Mutex::default(), Lock::default());
        let disk_limit = DiskLimit::default();
        Ok(Self {
            client,
            config,
            owner,
            locks,
            consoles,
            room,
            addresses,
            server,
            images,
            noted,
            disk_limit,
            largest: Lock::default(),
        })
    }

    /// Creates the network of the leases if it is missing, and applies its rules. [`Backend::check`] does the same, but with a
    /// restricted certificate it can only verify that this was done.
    ///
    /// # Errors
    /// The certificate is restricted, the network is not a managed one, or the server refuses.
    pub async fn setup_network(&self) -> Result<(), AdapterError> {
        network::apply(&self.client, &self.config, self.kind_of_server().await?.is_cluster).await
    }

    pub(crate) async fn kind_of_server(&self) -> Result<&Kind, AdapterError> {
        self.server.get_or_try_init(|| Kind::look(&self.client, &self.config)).await
    }

    pub(crate) async fn images(&self) -> Result<&Images, AdapterError> {
        let runs_vms = self.kind_of_server().await?.runs_vms;
        self.images.get_or_try_init(|| Images::read(&self.client, &self.config, runs_vms)).await
    }

    /// A lease's machine, whosever it is.
    async fn entry(&self, lease: B256) -> Result<Option<Entry>, AdapterError> {
        let path = format!("/1.0/instances/{}?recursion=1", machine::name(lease));
        Ok(self.client.get(&path).await?)
    }

    /// Its instance of ours, running, stopped, or there for its disk alone.
    async fn any_of_ours(&self, lease: B256) -> Result<Option<Entry>, AdapterError> {
        let is_it = |entry: &Entry| entry.owner() == Some(self.owner) && entry.lease() == Some(lease);
        if let Some(entry) = self.entry(lease).await?.filter(is_it) {
            return Ok(Some(entry));
        }
        // While it is moved it has another name for a moment.
        Ok(self.everything().await?.into_iter().find(is_it))
    }

    pub(crate) async fn ours(&self, lease: B256) -> Result<Option<Entry>, AdapterError> {
        Ok(self.any_of_ours(lease).await?.filter(|entry| !entry.is_kept()))
    }

    pub(crate) async fn known(&self, lease: B256) -> Result<Entry, AdapterError> {
        self.ours(lease).await?.ok_or_else(|| {
            AdapterError::permanent(format!("there is no machine for lease {lease}"), "check the lease id")
        })
    }

    /// All instances of leases, those of other nodes and markets too, and those that are there for their disks alone.
    pub(crate) async fn everything(&self) -> Result<Vec<Entry>, AdapterError> {
        let mut entries = listing::instances(&self.client).await?;
        entries.retain(|entry| entry.lease().is_some());
        // One that is being moved is there twice: the one with its lease's name comes first.
        entries.sort_by_key(|entry| {
            (entry.lease(), entry.lease().map(machine::name) != Some(entry.name.clone()))
        });
        entries.dedup_by_key(|entry| (entry.lease(), entry.owner()));
        Ok(entries)
    }

    /// All machines of leases, those of other nodes and markets too.
    async fn all(&self) -> Result<Vec<Entry>, AdapterError> {
        let mut entries = self.everything().await?;
        entries.retain(|entry| !entry.is_kept());
        Ok(entries)
    }

    pub(crate) async fn set(&self, lease: B256, keys: &[(&str, String)]) -> Result<(), AdapterError> {
        let keys: BTreeMap<_, _> = keys.iter().cloned().collect();
        let path = format!("/1.0/instances/{}", machine::name(lease));
        Ok(self.client.change(Method::PATCH, &path, json!({ "config": keys })).await?)
    }

    /// Takes the room that an order needs and makes its machine, which does not run yet.
    async fn make(&self, order: &LeaseOrder) -> Result<(), AdapterError> {
        let images = self.images().await?;
        let fit = capacity::fit(&self.config, images, &order.unit, order.units, &order.manifest)?;
        let body = launch::body(&self.config, images.is_vm, order, &fit, self.owner)?;
        let _room = self.room.lock().await;
        let (held, remedy) =
            (self.all().await?, "wait until another lease ends, or raise capacity in [provider.incus]");
        check_room(&self.config.capacity, held.iter().map(Entry::total), order, &fit.total, remedy)?;
        if let Some(disk) = self.old_disk(order).await? {
            return self.revive(&disk, order, &body).await;
        }
        match self.client.change(Method::POST, "/1.0/instances", body).await {
            // By another process, or by a call of ours whose answer was lost.
            Err(failure) if failure.status == Some(StatusCode::CONFLICT) => Ok(()),
            made => Ok(made?),
        }
    }

    /// Starts a machine where it is stopped, and waits until its ssh server greets.
    async fn bring_up(
        &self,
        lease: B256,
        order: Option<&LeaseOrder>,
        deadline: Instant,
    ) -> Result<Instance, AdapterError> {
        let late = || {
            let problem =
                format!("the machine of lease {lease} was not ready in {:?}", self.config.boot_timeout);
            AdapterError::retryable(problem, "see its console with `sublet lease logs`; raise boot_timeout")
        };
        loop {
            let entry = self.known(lease).await?;
            if entry.is_ready() {
                return Ok(entry.instance(lease));
            }
            if entry.is_moving() {
                // Whoever moves it needs it as it is.
            } else if entry.is_stopped() {
                self.start(&entry, order).await?;
            } else if entry.runs() {
                let greets = timeout_at(deadline, self.greets_at_its_address(&entry));
                if greets.await.map_err(|_| late())?? {
                    self.set(lease, &[(READY, entry.pid())]).await?;
                    continue;
                }
            }
            if Instant::now() > deadline {
                return Err(late());
            }
            sleep(PAUSE).await;
        }
    }

    async fn start(&self, entry: &Entry, order: Option<&LeaseOrder>) -> Result<(), AdapterError> {
        let is_new = !entry.config.contains_key(READY);
        if let Some(order) = order.filter(|_| is_new)
            && !entry.is_vm()
        {
            let vendor_data = entry.config.get("cloud-init.vendor-data").map_or("", String::as_str);
            launch::give_files(&self.client, order, vendor_data).await?;
        }
        let path = format!("/1.0/instances/{}", entry.name);
        if entry.config.contains_key(STOPPED) {
            // An empty value removes a key.
            self.client.change(Method::PATCH, &path, json!({ "config": { STOPPED: "" } })).await?;
        }
        if entry.address().is_none() {
            self.assign_address(entry).await?;
        }
        let start = json!({ "action": "start", "timeout": 30 });
        match self.client.change(Method::PUT, &format!("{path}/state"), start).await {
            // Another node took the address at the same moment, or has it on the member that the machine has moved to. The
            // caller finds the machine stopped, and starts it again.
            Err(failure) if client::is_conflict(&failure) => {
                self.assign_address(&self.known(entry.lease().unwrap_or_default()).await?).await
            }
            started => Ok(started?),
        }
    }

    /// Ends a machine: politely first, if it is to go on later.
    pub(crate) async fn end(&self, entry: &Entry, politely: bool) -> Result<(), AdapterError> {
        let path = format!("/1.0/instances/{}/state", entry.name);
        let polite = json!({ "action": "stop", "timeout": self.config.stop_timeout.as_secs() });
        if politely && self.client.change(Method::PUT, &path, polite).await.is_ok() {
            return Ok(());
        }
        match self.client.change(Method::PUT, &path, json!({ "action": "stop", "force": true })).await {
            // It has ended in the meantime.
            Err(failure) if failure.reason.contains("already stopped") => Ok(()),
            done => Ok(done?),
        }
    }

    /// Notes what machines have used, if that was long ago.
    async fn note_usage(&self, entries: &[Entry]) {
        let is_due = {
            let mut noted = self.noted.lock().unwrap_or_else(PoisonError::into_inner);
            let is_due = noted.is_none_or(|noted| noted.elapsed() > NOTE_EVERY);
            if is_due {
                *noted = Some(Instant::now());
            }
            is_due
        };
        for entry in entries.iter().filter(|entry| is_due && entry.runs()) {
            let (key, value) = entry.usage_key();
            let path = format!("/1.0/instances/{}", entry.name);
            // Tried again after a minute.
            let _ = self.client.change(Method::PATCH, &path, json!({ "config": { key: value } })).await;
        }
    }
}

#[async_trait]
impl Backend for Incus {
    fn kind(&self) -> &'static str {
        "incus"
    }

    fn facts(&self, _largest: Option<&Resources>) -> Vec<String> {
        let net = if self.config.internet { "net=internet" } else { "net=none" };
        let mut traits = vec![net.to_owned()];
        if let Some((Kind { architecture, .. }, Images { is_vm, .. })) =
            self.server.get().zip(self.images.get())
        {
            let isolation = if *is_vm { "isolation=vm" } else { "isolation=container" };
            traits.extend([isolation.to_owned(), format!("arch={architecture}")]);
        }
        traits.extend(self.config.images.keys().map(|name| format!("image={name}")));
        traits
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let mut can = Capabilities::default();
        can.image_revisions = Some(self);
        can.port_changes = Some(self);
        can.console = Some(self);
        can.meter = Some(self);
        can.bulk_meter = Some(self);
        can.snapshots = Some(self);
        can.kept_disks = Some(self);
        can.largest = *self.largest.lock().unwrap_or_else(PoisonError::into_inner);
        can
    }

    async fn check(&self) -> Result<(), AdapterError> {
        let is_cluster = self.kind_of_server().await?.is_cluster;
        let pool = &self.config.storage_pool;
        match self.client.get::<Value>(&format!("/1.0/storage-pools/{pool}")).await? {
            None => {
                let problem = format!("there is no storage pool {pool:?}");
                return Err(AdapterError::configuration(problem, "make it, or name another in storage_pool"));
            }
            Some(found) if found["driver"] == "dir" => tracing::warn!(
                pool,
                "the storage pool is a folder: most file systems hold no tenant to the size of its disk there; use zfs, btrfs, lvm \
                 or ceph"
            ),
            Some(_) => {}
        }
        self.images().await?;
        let largest = spare::largest_member(&self.client).await;
        *self.largest.lock().unwrap_or_else(PoisonError::into_inner) = largest;
        network::ensure(&self.client, &self.config, is_cluster).await?;
        self.adopt_addresses().await
    }

    async fn capacity(&self) -> Result<Resources, AdapterError> {
        let entries = self.everything().await?;
        let disk_gib = self.disk_limit.gib(&self.client, &self.config, &entries).await;
        let others = entries.iter().filter(|entry| !entry.is_kept() && entry.owner() != Some(self.owner));
        let mut left = Some(Resources { disk_gib, ..self.config.capacity });
        for other in others.map(Entry::total) {
            left = left.and_then(|left| left.checked_sub(&other));
        }
        Ok(left.unwrap_or_default())
    }

    async fn validate(&self, spec: &Spec, manifest: &Manifest) -> Result<(), AdapterError> {
        capacity::fit_spec(&self.config, self.images().await?, spec, manifest)?;
        // The server would give a container fewer CPUs without a word.
        let total = spec.total().unwrap_or_default();
        let most = self.capabilities().for_one_machine(&total);
        if most == total {
            return Ok(());
        }
        let remedy = format!("ask for at most {} vCPU and {} MiB", most.vcpus, most.memory_mib);
        Err(AdapterError::permanent("no server here is as large as this machine", remedy))
    }

    async fn provision(&self, order: &LeaseOrder) -> Result<Instance, AdapterError> {
        let deadline = Instant::now() + self.config.boot_timeout;
        let _turn = self.locks.lock(order.lease).await;
        if self.ours(order.lease).await?.is_none() {
            self.make(order).await?;
        }
        let made = self.known(order.lease).await?.made();
        if !made.map_or(Ok(false), |made| made.is_of(order))? {
            let problem = format!("lease {} has a machine that was made for another order", order.lease);
            return Err(AdapterError::permanent(problem, "deprovision it first"));
        }
        self.bring_up(order.lease, Some(order), deadline).await
    }

    async fn resume(&self, lease: B256) -> Result<Instance, AdapterError> {
        let deadline = Instant::now() + self.config.boot_timeout;
        let _turn = self.locks.lock(lease).await;
        self.bring_up(lease, None, deadline).await
    }

    async fn describe(&self, lease: B256) -> Result<Option<Instance>, AdapterError> {
        Ok(self.ours(lease).await?.map(|entry| entry.instance(lease)))
    }

    async fn list(&self) -> Result<Vec<Instance>, AdapterError> {
        let entries = self.all().await?;
        let ours = entries.iter().filter(|entry| entry.owner() == Some(self.owner));
        Ok(ours.filter_map(|entry| Some(entry.instance(entry.lease()?))).collect())
    }

    async fn logs(&self, lease: B256, lines: usize) -> Result<Vec<String>, AdapterError> {
        let entry = self.known(lease).await?;
        Ok(console_tail(&self.client.console(&entry.name).await?, lines))
    }

    async fn connect(&self, lease: B256, port: u16) -> Result<Connection, AdapterError> {
        self.reach(&self.known(lease).await?, port).await
    }

    async fn stop(&self, lease: B256) -> Result<(), AdapterError> {
        let _turn = self.locks.lock(lease).await;
        let Some(entry) = self.ours(lease).await? else { return Ok(()) };
        let (key, value) = entry.usage_key();
        self.set(lease, &[(STOPPED, "asked".to_owned()), (&key, value)]).await?;
        if entry.is_stopped() { Ok(()) } else { self.end(&entry, true).await }
    }

    async fn deprovision(&self, lease: B256) -> Result<(), AdapterError> {
        let _turn = self.locks.lock(lease).await;
        let Some(entry) = self.any_of_ours(lease).await? else { return Ok(()) };
        if !entry.is_stopped() {
            self.end(&entry, false).await?;
        }
        let path = format!("/1.0/instances/{}", entry.name);
        match self.client.change(Method::DELETE, &path, Value::Null).await {
            Err(failure) if failure.status == Some(StatusCode::NOT_FOUND) => Ok(()),
            done => Ok(done?),
        }
    }
}
