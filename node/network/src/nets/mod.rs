//! Private networks of this node's machines: WireGuard in each machine, and this node between them, wherever they run.
//!
//! ```text
//!   web1 10.77.1.2 ◀─────────────────────── WireGuard ───────────────────────▶ web2 10.77.1.3
//!              └── provider's node ── tunnel ── Switch ── tunnel ── provider's node ──┘
//! ```
//!
//! Machines are notified of each other over ssh, when one comes or goes, and again whenever one has been silent:
//! then it may have started anew.

mod links;
mod setup;
mod switch;

use std::{
    collections::{HashMap, HashSet},
    net::Ipv4Addr,
    sync::Arc,
};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_base::phase::BuyerPhase;
use sublet_buyer::{Buyer, NewBid, hooks::BuyerHook, successor::is_another};
use sublet_core::{Core, EngineError, error::NetError};
use sublet_market::manifest::check_host_name;
use sublet_store::{Net, NetPlace, Purchase};

use self::switch::Switch;

/// Networks of one node.
const MAX_NETS: usize = 16;
/// Machines in one network.
const MAX_MACHINES: u8 = 64;
/// The name of the network card in the machine has 15 bytes, `wg-` among them.
const MAX_NAME_BYTES: usize = 12;
/// This node's host number in each network; machines have those after it.
const NODE: u8 = 1;

/// The service of private networks.
pub struct Nets {
    core: Arc<Core>,
    switches: Mutex<HashMap<String, Arc<Switch>>>,
    /// Why machines are not connected.
    last_errors: Mutex<HashMap<B256, String>>,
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

/// A machine that moves has two leases and one address: that is the old one's until the machine is reached in the new one.
fn keep_one_lease_each(purchases: &mut Vec<Purchase>) {
    let vacant = purchases.iter().filter_map(|new| {
        let old = purchases.iter().find(|old| Some(old.id) == new.manifest.migrate_from)?;
        Some(if new.reached && new.access.is_some() && !is_another(old, new) { old.id } else { new.id })
    });
    let vacant: HashSet<B256> = vacant.collect();
    purchases.retain(|purchase| !vacant.contains(&purchase.id));
}

impl BuyerHook for Nets {
    fn place_in_net(&self, new: &NewBid) -> Result<Option<NetPlace>, EngineError> {
        new.net.as_deref().map(|name| self.free_place(name, new.machine.name.is_some())).transpose()
    }
}

impl Nets {
    /// Nothing happens before [`Nets::run`].
    pub fn new(core: Arc<Core>) -> Self {
        Self { core, switches: Mutex::default(), last_errors: Mutex::default(), keys: Mutex::default() }
    }

    fn switch(&self, net: &str) -> Arc<Switch> {
        Arc::clone(self.switches.lock().entry(net.to_owned()).or_default())
    }

    /// Makes a private network, to which machines are added when they are rented.
    ///
    /// # Errors
    /// The name cannot be used, or there are too many.
    pub fn create(&self, name: &str) -> Result<Net, EngineError> {
        let starts_well = name.starts_with(|first: char| first.is_ascii_lowercase());
        if !starts_well || name.len() > MAX_NAME_BYTES || check_host_name(name).is_err() {
            return Err(NetError::InvalidName { name: name.to_owned(), max: MAX_NAME_BYTES }.into());
        }
        let nets = self.core.store.all::<Net>()?;
        if nets.iter().any(|net| net.name == name) {
            return Err(NetError::Exists { name: name.to_owned() }.into());
        }
        let number = (1..=u8::MAX).find(|number| nets.iter().all(|net| net.number != *number));
        let number = number.filter(|_| nets.len() < MAX_NETS).ok_or(NetError::TooMany { max: MAX_NETS })?;
        let net = Net { name: name.to_owned(), number };
        self.core.store.put(&net)?;
        Ok(net)
    }

    /// Removes a network in which no machine is.
    ///
    /// # Errors
    /// There is no such network, or machines are in it.
    pub fn delete(&self, name: &str) -> Result<(), EngineError> {
        self.net(name)?;
        if let Some(member) = self.members(name)?.first() {
            return Err(NetError::InUse {
                machine: member.name.clone(),
                name: name.to_owned(),
                lease: member.lease,
            }
            .into());
        }
        self.switches.lock().remove(name);
        Ok(self.core.store.remove::<Net>(name.as_bytes())?)
    }

    /// All networks with their machines.
    ///
    /// # Errors
    /// The disk fails.
    pub fn all(&self) -> Result<Vec<(Net, Vec<Member>)>, EngineError> {
        let nets = self.core.store.all::<Net>()?;
        nets.into_iter().map(|net| Ok((net.clone(), self.members(&net.name)?))).collect()
    }

    fn net(&self, name: &str) -> Result<Net, EngineError> {
        let net = self.core.store.get::<Net>(name.as_bytes())?;
        net.ok_or_else(|| EngineError::from(NetError::Unknown { name: name.to_owned() }))
    }

    /// Those whose bids and leases are not over, by address.
    fn members(&self, net: &str) -> Result<Vec<Member>, EngineError> {
        let switch = self.switch(net);
        let is_member = |it: &Purchase| it.is_open() && it.net.as_ref().is_some_and(|place| place.net == net);
        let mut purchases = self.core.store.all_where(is_member)?;
        keep_one_lease_each(&mut purchases);
        let is_alone = purchases.len() == 1;
        let mut members: Vec<Member> = purchases
            .into_iter()
            .filter_map(|purchase| {
                let place = purchase.net?;
                let connected = switch.hears(place.address, is_alone);
                let last_error = self.last_errors.lock().get(&purchase.id).cloned();
                Some(Member {
                    lease: purchase.id,
                    name: purchase.manifest.hostname.unwrap_or_default(),
                    address: place.address,
                    connected,
                    trouble: last_error.filter(|_| !connected),
                    runs: purchase.phase == BuyerPhase::Leased && purchase.reached && !purchase.stopped,
                })
            })
            .collect();
        members.sort_by_key(|member| member.address);
        Ok(members)
    }

    /// A free place in the network that a new machine is to be in. To be kept before the next is asked for.
    fn free_place(&self, name: &str, is_named: bool) -> Result<NetPlace, EngineError> {
        let net = self.net(name)?;
        if !is_named {
            return Err(NetError::MachineNeedsName { name: name.to_owned() }.into());
        }
        let taken = self.members(name)?;
        let mut free = (NODE + 1..=NODE + MAX_MACHINES).map(|host| net.address(host));
        let free = free.find(|address| taken.iter().all(|member| member.address != *address));
        let address = free.ok_or_else(|| NetError::Full { name: name.to_owned(), max: MAX_MACHINES })?;
        Ok(NetPlace { net: name.to_owned(), address })
    }

    /// Puts a machine that runs into a network.
    pub async fn join(&self, buyer: &Buyer, lease: B256, net: &str) -> Result<(), EngineError> {
        let _turn = self.core.ledger.lock().await;
        let place = self.free_place(net, true)?;
        buyer.purchases.update(lease, |purchase| purchase.net = Some(place))
    }
}
