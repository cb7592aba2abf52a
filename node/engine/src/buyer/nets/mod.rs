//! Private networks of this node's machines: WireGuard in each machine, and this node between them, wherever they run.
//!
//! ```text
//!   web1 10.77.1.2 ◀─────────────────────── WireGuard ───────────────────────▶ web2 10.77.1.3
//!              └── provider's node ── tunnel ── Switch ── tunnel ── provider's node ──┘
//! ```
//!
//! Machines are told of each other over ssh ([`setup`]), when one comes or goes, and again whenever one has been silent:
//! then it may have started anew.

mod setup;
mod switch;

use std::{
    collections::{HashMap, HashSet},
    net::Ipv4Addr,
    sync::Arc,
    time::Duration,
};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_base::{phase::BuyerPhase, ssh};
use sublet_market::{TunnelTarget, limits::SSH_PORT, manifest::check_host_name};
use sublet_runtime::Runner;
use sublet_store::{Net, NetPlace, Purchase};
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::sleep,
};
use tokio_util::sync::CancellationToken;

use self::{setup::Known, switch::Switch};
use super::{Buyer, inspect, successor::is_another};
use crate::{
    EngineError,
    error::{AccessError, NetError},
};

/// The UDP port of WireGuard in each machine.
pub(crate) const PORT: u16 = 51_820;
/// Networks of one node.
const MOST_NETS: usize = 16;
/// Machines in one network.
const MOST_MACHINES: u8 = 64;
/// The name of the network card in the machine has 15 bytes, `wg-` among them.
const MOST_NAME_BYTES: usize = 12;
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Before a machine that could not be connected is tried again.
const PAUSE: Duration = Duration::from_secs(5);
/// This node's host number in each network; machines have those after it.
const NODE: u8 = 1;

/// What is known of the networks now, beside what is on disk.
#[derive(Default)]
pub(super) struct Nets {
    switches: Mutex<HashMap<String, Arc<Switch>>>,
    /// Why machines are not connected.
    troubles: Mutex<HashMap<B256, String>>,
    /// The public keys that machines have said. By address, so that the others do not forget a machine that moves.
    keys: Mutex<HashMap<Ipv4Addr, String>>,
}

/// A machine in a network.
#[derive(Debug, Clone)]
pub struct Member {
    /// Its lease.
    pub lease: B256,
    /// What it is called.
    pub name: String,
    /// Its address in the network.
    pub address: Ipv4Addr,
    /// Whether the others reach it now.
    pub connected: bool,
    /// Why not, where that is known.
    pub trouble: Option<String>,
    runs: bool,
}

impl Nets {
    fn switch(&self, net: &str) -> Arc<Switch> {
        Arc::clone(self.switches.lock().entry(net.to_owned()).or_default())
    }
}

/// A machine that moves has two leases and one address: that is the old one's until the machine is reached in the new one.
fn keep_one_lease_each(purchases: &mut Vec<Purchase>) {
    let vacant = purchases.iter().filter_map(|new| {
        let old = purchases.iter().find(|old| Some(old.id) == new.manifest.migrate_from)?;
        Some(if new.reached && new.access.is_some() && !is_another(old, new) { old.id } else { new.id })
    });
    let vacant: HashSet<B256> = vacant.collect();
    purchases.retain(|purchase| !vacant.contains(&purchase.id));
}

/// The tasks that keep machines connected; they end with this.
#[derive(Default)]
struct Links {
    tasks: JoinSet<()>,
    of_lease: HashMap<B256, AbortHandle>,
    /// Of each network, the machines that run.
    names: HashMap<String, watch::Sender<Vec<Known>>>,
}

impl Links {
    /// Begins and ends tasks so that there is one for each machine that runs.
    fn follow(&mut self, buyer: &Arc<Buyer>, nets: Vec<(Net, Vec<Member>)>) {
        let mut running = HashMap::new();
        for (net, mut members) in nets {
            members.retain(|member| member.runs);
            let keys = buyer.nets.keys.lock().clone();
            let known = |one: &Member| Known {
                address: one.address,
                name: one.name.clone(),
                key: keys.get(&one.address).cloned(),
            };
            let now: Vec<Known> = members.iter().map(known).collect();
            let names = self.names.entry(net.name.clone()).or_default();
            if *names.borrow() != now {
                names.send_replace(now);
            }
            for member in members {
                running.insert(member.lease, member.address);
                self.of_lease.entry(member.lease).or_insert_with(|| {
                    let (buyer, net, names) = (Arc::clone(buyer), net.clone(), names.subscribe());
                    self.tasks.spawn(async move { buyer.link(&net, &member, names).await })
                });
            }
        }
        self.of_lease.retain(|lease, task| {
            let stays = running.contains_key(lease);
            if !stays {
                task.abort();
                buyer.nets.troubles.lock().remove(lease);
            }
            stays
        });
        let addresses: HashSet<Ipv4Addr> = running.into_values().collect();
        buyer.nets.keys.lock().retain(|address, _| addresses.contains(address));
        while self.tasks.try_join_next().is_some() {}
    }
}

impl Buyer {
    /// Makes a private network, to which machines are added when they are rented.
    ///
    /// # Errors
    /// The name cannot be used, or there are too many.
    pub fn create_net(&self, name: &str) -> Result<Net, EngineError> {
        let starts_well = name.starts_with(|first: char| first.is_ascii_lowercase());
        if !starts_well || name.len() > MOST_NAME_BYTES || check_host_name(name).is_err() {
            return Err(NetError::InvalidName { name: name.to_owned(), max: MOST_NAME_BYTES }.into());
        }
        let nets = self.core.store.all::<Net>()?;
        if nets.iter().any(|net| net.name == name) {
            return Err(NetError::Exists { name: name.to_owned() }.into());
        }
        let number = (1..=u8::MAX).find(|number| nets.iter().all(|net| net.number != *number));
        let number = number.filter(|_| nets.len() < MOST_NETS).ok_or(NetError::TooMany { max: MOST_NETS })?;
        let net = Net { name: name.to_owned(), number };
        self.core.store.put(&net)?;
        Ok(net)
    }

    /// Removes a network in which no machine is.
    ///
    /// # Errors
    /// There is no such network, or machines are in it.
    pub fn delete_net(&self, name: &str) -> Result<(), EngineError> {
        self.net(name)?;
        if let Some(member) = self.members(name)?.first() {
            return Err(NetError::InUse {
                machine: member.name.clone(),
                name: name.to_owned(),
                lease: member.lease,
            }
            .into());
        }
        self.nets.switches.lock().remove(name);
        Ok(self.core.store.remove::<Net>(name.as_bytes())?)
    }

    /// All networks with their machines.
    ///
    /// # Errors
    /// The disk fails.
    pub fn all_nets(&self) -> Result<Vec<(Net, Vec<Member>)>, EngineError> {
        let nets = self.core.store.all::<Net>()?;
        nets.into_iter().map(|net| Ok((net.clone(), self.members(&net.name)?))).collect()
    }

    fn net(&self, name: &str) -> Result<Net, EngineError> {
        let net = self.core.store.get::<Net>(name.as_bytes())?;
        net.ok_or_else(|| EngineError::from(NetError::Unknown { name: name.to_owned() }))
    }

    /// Those whose bids and leases are not over, by address.
    fn members(&self, net: &str) -> Result<Vec<Member>, EngineError> {
        let switch = self.nets.switch(net);
        let purchases = self.core.store.all::<Purchase>()?.into_iter().filter(Purchase::is_open);
        let mut purchases: Vec<Purchase> = purchases
            .filter(|purchase| purchase.net.as_ref().is_some_and(|place| place.net == net))
            .collect();
        keep_one_lease_each(&mut purchases);
        let is_alone = purchases.len() == 1;
        let mut members: Vec<Member> = purchases
            .into_iter()
            .filter_map(|purchase| {
                let place = purchase.net?;
                let connected = switch.hears(place.address, is_alone);
                let trouble = self.nets.troubles.lock().get(&purchase.id).cloned();
                Some(Member {
                    lease: purchase.id,
                    name: purchase.manifest.hostname.unwrap_or_default(),
                    address: place.address,
                    connected,
                    trouble: trouble.filter(|_| !connected),
                    runs: purchase.phase == BuyerPhase::Leased && purchase.reached && !purchase.stopped,
                })
            })
            .collect();
        members.sort_by_key(|member| member.address);
        Ok(members)
    }

    /// A free place in the network that a new machine is to be in. To be kept before the next is asked for.
    pub(super) fn place_in_net(
        &self,
        name: Option<&str>,
        is_named: bool,
    ) -> Result<Option<NetPlace>, EngineError> {
        let Some(name) = name else { return Ok(None) };
        let net = self.net(name)?;
        if !is_named {
            return Err(NetError::MachineNeedsName { name: name.to_owned() }.into());
        }
        let taken = self.members(name)?;
        let mut free = (NODE + 1..=NODE + MOST_MACHINES).map(|host| net.address(host));
        let free = free.find(|address| taken.iter().all(|member| member.address != *address));
        let address = free.ok_or_else(|| NetError::Full { name: name.to_owned(), max: MOST_MACHINES })?;
        Ok(Some(NetPlace { net: name.to_owned(), address }))
    }

    /// Puts a machine that runs into a network.
    pub(crate) async fn join_net(&self, lease: B256, net: &str) -> Result<(), EngineError> {
        let _turn = self.core.turns.next().await;
        let place = self.place_in_net(Some(net), true)?;
        self.update(lease, |purchase| purchase.net = place)
    }

    /// Keeps the machines of all networks connected until `stop`.
    pub(super) async fn keep_nets(self: &Arc<Self>, stop: &CancellationToken) {
        let mut links = Links::default();
        let mut runner = Runner::every(LOOK_EVERY, stop);
        while runner.next().await {
            match self.all_nets() {
                Ok(nets) => links.follow(self, nets),
                Err(error) => tracing::warn!(%error, "cannot look after private networks; trying again"),
            }
        }
    }

    /// Keeps a machine connected to its network.
    async fn link(&self, net: &Net, member: &Member, mut names: watch::Receiver<Vec<Known>>) {
        loop {
            let Err(error) = self.link_once(net, member, &mut names).await;
            tracing::debug!(lease = %member.lease, net = net.name, %error, "not connected to its network");
            self.nets.troubles.lock().insert(member.lease, error.to_string());
            sleep(PAUSE).await;
        }
    }

    async fn link_once(
        &self,
        net: &Net,
        member: &Member,
        names: &mut watch::Receiver<Vec<Known>>,
    ) -> Result<std::convert::Infallible, EngineError> {
        let known = names.borrow_and_update().clone();
        self.set_up(net, member, &known).await?;
        let stream = self.tunnels.open(member.lease, TunnelTarget::UdpPort(PORT)).await?;
        let switch = self.nets.switch(&net.name);
        let others = names.clone();
        let knows_others = || {
            let is_other = |one: &Known| one.address != member.address && one.key.is_some();
            others.borrow().iter().any(is_other)
        };
        let renamed = async {
            while names.changed().await.is_ok() {
                let known = names.borrow_and_update().clone();
                while let Err(error) = self.set_up(net, member, &known).await {
                    tracing::debug!(lease = %member.lease, %error, "cannot tell a machine the names of others");
                    sleep(PAUSE).await;
                }
            }
        };
        tokio::select! {
            ended = switch.carry(member.address, stream, knows_others) => {
                let why = ended.err().map(|error| error.to_string()).unwrap_or_default();
                Err(NetError::NoHandshake { why }.into())
            }
            () = renamed => Err(NetError::Gone.into()),
        }
    }

    /// Makes the machine a part of the network, and tells it of the others.
    async fn set_up(&self, net: &Net, member: &Member, known: &[Known]) -> Result<(), EngineError> {
        let purchase = self.purchase_of(member.lease)?;
        if !ssh::may_log_in(&self.home, &purchase.manifest) {
            return Err(NetError::NoLoginKey.into());
        }
        let access = purchase.access.ok_or(NetError::NoLoginYet)?;
        let script = setup::script(&net.name, member.address, known);
        let door = self.tunnels.door(member.lease, SSH_PORT).await?;
        let said = inspect::run(&*self.core.ssh, member.lease, &access, door.place, &script).await;
        let key = setup::public_key(&said.map_err(|output| AccessError::Command { output })?);
        let key = key.ok_or(NetError::NoWireGuardKey)?;
        self.nets.keys.lock().insert(member.address, key);
        Ok(())
    }
}
