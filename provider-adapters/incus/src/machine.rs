//! An instance as the server has it, and as the node sees it.

use std::{collections::BTreeMap, net::Ipv4Addr};

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sublet_adapter::{AdapterError, Instance, InstanceState, KeptDisk, LeaseOrder, Owner};
use sublet_market::{Access, Resources, Usage, limits::SSH_PORT, manifest::image_id};

/// By these keys people and filters find a machine.
pub(crate) const LEASE: &str = "user.sublet.lease";
const MARKET: &str = "user.sublet.market";
const NODE: &str = "user.sublet.node";
const PROVIDER: &str = "user.sublet.provider";
/// What the adapter has to know again.
const MACHINE: &str = "user.sublet.machine";
/// The process whose ssh server has greeted: a later start is another one.
pub(crate) const READY: &str = "user.sublet.ready";
/// Whether somebody has asked for the machine to be stopped.
pub(crate) const STOPPED: &str = "user.sublet.stopped";
/// There if the machine's lease is over, and its disk is kept for another.
pub(crate) const KEPT: &str = "user.sublet.kept";
/// There while somebody moves the machine to another member or pool: it is left alone.
pub(crate) const MOVING: &str = "user.sublet.moving";
/// What it had used when that was last noted: the server counts anew at each start.
pub(crate) const USED: &str = "user.sublet.used";
/// The device that connects a machine to the network of the leases.
pub(crate) const NIC: &str = "eth0";
/// The setting of that device that holds the machine's address.
pub(crate) const ADDRESS: &str = "ipv4.address";
/// The type of instances and images that are no containers.
pub(crate) const VM: &str = "virtual-machine";

/// An answer of `/1.0/instances` with its state.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Entry {
    pub(crate) name: String,
    /// The member of a cluster that has it.
    #[serde(default)]
    pub(crate) location: String,
    #[serde(default, rename = "type")]
    kind: String,
    #[serde(default)]
    pub(crate) config: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) devices: BTreeMap<String, Value>,
    #[serde(default)]
    state: Option<State>,
}

#[derive(Debug, Clone, Deserialize)]
struct State {
    status: String,
    #[serde(default)]
    pid: i64,
    #[serde(default)]
    cpu: Cpu,
    #[serde(default)]
    memory: Memory,
    #[serde(default)]
    network: Option<BTreeMap<String, Card>>,
    #[serde(default)]
    disk: Option<BTreeMap<String, Disk>>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Disk {
    /// Bytes; 0 or negative where the pool cannot tell.
    usage: i64,
}

#[derive(Debug, Clone, Default, Deserialize)]
struct Cpu {
    /// Nanoseconds.
    usage: i64,
}

#[derive(Debug, Clone, Default, Deserialize)]
struct Memory {
    usage: i64,
}

#[derive(Debug, Clone, Deserialize)]
struct Card {
    #[serde(default)]
    counters: Counters,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Counters {
    bytes_received: i64,
    bytes_sent: i64,
    packets_received: i64,
    packets_sent: i64,
}

/// What a machine was made from, and how its tenant knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Made {
    unit: Resources,
    units: u32,
    manifest: B256,
    /// By the name that manifests have for it; a kept disk goes to machines of the same.
    #[serde(default)]
    image: String,
    user: String,
    /// The public half of its host key.
    pub(crate) host_key: String,
}

impl Made {
    pub(crate) fn of(order: &LeaseOrder, user: &str, host_key: String) -> Result<Self, AdapterError> {
        let (unit, units, manifest) = (order.unit, order.units, order.manifest_hash()?);
        let image = image_id(&order.manifest.image).to_owned();
        Ok(Self { unit, units, manifest, image, user: user.to_owned(), host_key })
    }

    pub(crate) fn total(&self) -> Resources {
        self.unit.checked_mul(self.units).unwrap_or_default()
    }

    /// Whether an order is the one that it was made for.
    pub(crate) fn is_of(&self, order: &LeaseOrder) -> Result<bool, AdapterError> {
        let theirs = Self::of(order, &self.user, self.host_key.clone())?;
        // Machines of before disks were kept do not name it; the manifest's hash covers it.
        Ok(*self == Self { image: self.image.clone(), ..theirs })
    }

    /// Its disk, once its lease is over.
    pub(crate) fn disk(&self, lease: B256) -> KeptDisk {
        KeptDisk { lease, image: self.image.clone(), disk_gib: self.total().disk_gib }
    }
}

/// What was noted of a machine's use.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Noted {
    /// In all starts before that of `pid`.
    before: Usage,
    pid: String,
    /// In that one.
    last: Usage,
}

/// The keys of a new machine.
pub(crate) fn keys(lease: B256, owner: Owner, provider: Address, made: &Made) -> BTreeMap<String, String> {
    // A struct of numbers and texts can always be written.
    let made = serde_json::to_string(made).unwrap_or_default();
    [
        (LEASE, lease.to_string()),
        (MARKET, owner.market.to_string()),
        (NODE, owner.node.to_string()),
        (PROVIDER, provider.to_string()),
        (MACHINE, made),
    ]
    .map(|(key, value)| (key.to_owned(), value))
    .into()
}

/// What the server calls a lease's machine. At most 63 characters are possible.
pub(crate) fn name(lease: B256) -> String {
    format!("sublet-{}", hex::encode(&lease[..16]))
}

impl Entry {
    fn number(&self, key: &str) -> Option<B256> {
        self.config.get(key)?.parse().ok()
    }

    pub(crate) fn lease(&self) -> Option<B256> {
        self.number(LEASE)
    }

    pub(crate) fn owner(&self) -> Option<Owner> {
        Some(Owner { market: self.number(MARKET)?, node: self.number(NODE)? })
    }

    /// What it was made from, unless somebody has changed the key.
    pub(crate) fn made(&self) -> Option<Made> {
        serde_json::from_str(self.config.get(MACHINE)?).ok()
    }

    pub(crate) fn total(&self) -> Resources {
        self.made().map(|made| made.total()).unwrap_or_default()
    }

    /// The bytes that its disk takes of the pool; 0 where the pool cannot tell.
    pub(crate) fn written(&self) -> u64 {
        let root = self.state.as_ref().and_then(|state| state.disk.as_ref()?.get("root"));
        root.and_then(|root| u64::try_from(root.usage).ok()).unwrap_or_default()
    }

    /// Whether only its disk is left of it.
    pub(crate) fn is_kept(&self) -> bool {
        self.config.contains_key(KEPT)
    }

    pub(crate) fn is_moving(&self) -> bool {
        self.config.contains_key(MOVING)
    }

    fn status(&self) -> &str {
        self.state.as_ref().map_or("", |state| &state.status)
    }

    pub(crate) fn is_vm(&self) -> bool {
        self.kind == VM
    }

    /// `Ready` is a running machine whose guest has reported the end of its boot.
    pub(crate) fn runs(&self) -> bool {
        matches!(self.status(), "Running" | "Ready")
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.status() == "Stopped"
    }

    /// The process of this start.
    pub(crate) fn pid(&self) -> String {
        self.state.as_ref().map_or(0, |state| state.pid).to_string()
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.runs() && self.config.get(READY) == Some(&self.pid())
    }

    pub(crate) fn nic_setting(&self, key: &str) -> Option<&str> {
        self.devices.get(NIC)?[key].as_str()
    }

    /// The address that the host has assigned. Those in the instance's state are the guest's to choose, and are never read.
    pub(crate) fn address(&self) -> Option<Ipv4Addr> {
        self.nic_setting(ADDRESS)?.parse().ok()
    }

    /// What it has used over all its starts.
    pub(crate) fn usage(&self) -> Usage {
        let Noted { before, last, .. } = self.note();
        before.plus(&last)
    }

    /// The key by which its use is known after the next start.
    pub(crate) fn usage_key(&self) -> (String, String) {
        // Numbers can always be written.
        (USED.to_owned(), serde_json::to_string(&self.note()).unwrap_or_default())
    }

    fn note(&self) -> Noted {
        let noted: Option<Noted> = self.config.get(USED).and_then(|text| serde_json::from_str(text).ok());
        let Noted { before, pid, last } = noted.unwrap_or_default();
        if !self.runs() {
            let last = Usage { memory_bytes: 0, ..last };
            return Noted { before, pid, last };
        }
        let before = if pid == self.pid() { before } else { before.plus(&last) };
        Noted { before, pid: self.pid(), last: self.used_now() }
    }

    /// What this start has used. The server counts no reads and writes of disks.
    fn used_now(&self) -> Usage {
        let Some(state) = &self.state else { return Usage::default() };
        let number = |number: i64| u64::try_from(number).unwrap_or(0);
        let cards = state.network.iter().flatten().filter(|(name, _)| *name != "lo");
        let sum =
            |field: fn(&Counters) -> i64| cards.clone().map(|(_, card)| number(field(&card.counters))).sum();
        Usage {
            cpu_ms: number(state.cpu.usage) / 1_000_000,
            memory_bytes: number(state.memory.usage),
            net_received_bytes: sum(|c| c.bytes_received),
            net_sent_bytes: sum(|c| c.bytes_sent),
            net_received_packets: sum(|c| c.packets_received),
            net_sent_packets: sum(|c| c.packets_sent),
            ..Usage::default()
        }
    }

    /// What the node is told.
    pub(crate) fn instance(&self, lease: B256) -> Instance {
        let made = self.made();
        let access = made.as_ref().filter(|_| self.runs()).map(|made| Access {
            user: made.user.clone(),
            // Without an address only the node's tunnel leads there, and this name resolves nowhere (RFC 6761).
            host: self
                .address()
                .map_or_else(|| format!("{}.invalid", self.name), |address| address.to_string()),
            port: SSH_PORT,
            host_key: made.host_key.clone(),
        });
        let state = match (&made, self.status()) {
            (None, _) => {
                let reason = format!("its key {MACHINE} is damaged; deprovision it");
                InstanceState::Failed { reason }
            }
            _ if self.is_moving() => {
                let reason = "its provider moves it to another host, and starts it again there";
                InstanceState::Blocked { reason: reason.into() }
            }
            _ if self.is_ready() => InstanceState::Running,
            (_, "Running" | "Ready" | "Starting") => InstanceState::Starting,
            (_, "Frozen" | "Freezing") => {
                InstanceState::Blocked { reason: "the server has frozen it".into() }
            }
            (_, "Stopped" | "Stopping") if self.config.contains_key(STOPPED) => InstanceState::Stopped,
            (_, "Stopped" | "Stopping") => InstanceState::Failed { reason: "it has ended by itself".into() },
            (_, status) => InstanceState::Failed { reason: format!("the server says {status:?}") },
        };
        Instance { lease, id: self.name.clone(), state, access, total: self.total() }
    }
}
