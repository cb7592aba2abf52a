//! Assigns machines their addresses on the host.
//!
//! The address is `ipv4.address` of the instance's NIC. The server hands it out by DHCP, drops the machine's packets from any
//! other, and starts no second NIC with it. The node connects only there, whatever the guest reports.

use std::{collections::BTreeSet, net::Ipv4Addr};

use reqwest::Method;
use serde::Deserialize;
use serde_json::json;
use sublet_adapter::AdapterError;

use crate::{
    adapter::Incus,
    client::{Failure, is_conflict},
    machine::{ADDRESS, Entry, NIC},
    network,
    subnet::Subnet,
};

/// A row of the server's DHCP table.
#[derive(Debug, Deserialize)]
struct DhcpLease {
    #[serde(default)]
    hwaddr: String,
    address: String,
    /// The member of a cluster whose DHCP server has the row.
    #[serde(default)]
    location: String,
}

/// The addresses of a network, as one machine finds them.
struct Pool {
    subnet: Subnet,
    /// By other instances of this project.
    taken: BTreeSet<Ipv4Addr>,
    /// What the server's DHCP has given to this machine.
    leased: Option<Ipv4Addr>,
    /// What DHCP has given to it on its present host instead of its static address.
    substitute: Option<Ipv4Addr>,
}

impl Incus {
    /// Gives a stopped machine a free address, other than the one that it has.
    pub(crate) async fn assign_address(&self, entry: &Entry) -> Result<(), AdapterError> {
        let _turn = self.addresses.lock().await;
        let Pool { subnet, mut taken, leased, .. } = self.pool(entry).await?;
        taken.extend(entry.address());
        let [a, b, c, d, ..] = entry.lease().unwrap_or_default().0;
        for address in leased.into_iter().chain(subnet.candidates(u32::from_be_bytes([a, b, c, d]))) {
            if taken.contains(&address) {
                continue;
            }
            match self.write_address(entry, address).await {
                // An instance of another project has it.
                Err(failure) if is_conflict(&failure) => {}
                written => return Ok(written?),
            }
        }
        Err(AdapterError::quota(
            format!("the network {subnet} has no free address"),
            "wait until a lease ends, or set network to a new name with a larger network_address",
        ))
    }

    /// Makes the DHCP lease of each running machine without a static address its static one. Earlier releases made such
    /// machines. Where that fails, the machine is reached through the server until its next start.
    pub(crate) async fn adopt_addresses(&self) -> Result<(), AdapterError> {
        for entry in self.everything().await? {
            if entry.owner() == Some(self.owner)
                && entry.runs()
                && entry.address().is_none()
                && let Err(error) = self.adopt_address(&entry).await
            {
                tracing::warn!(instance = entry.name, %error, "cannot make a machine's address static");
            }
        }
        Ok(())
    }

    async fn adopt_address(&self, entry: &Entry) -> Result<(), AdapterError> {
        let _turn = self.addresses.lock().await;
        let Pool { taken, leased, .. } = self.pool(entry).await?;
        match leased.filter(|address| !taken.contains(address)) {
            Some(address) => self.write_address(entry, address).await?,
            None => tracing::info!(instance = entry.name, "reached through the server until its next start"),
        }
        Ok(())
    }

    /// Assigns a booting machine the address that DHCP has given it instead of its own, and returns whether that happened.
    ///
    /// The server sometimes keeps the DHCP lease of a deleted instance until it expires, and does not list it. The next
    /// machine with that static address gets another one, from which all its packets are dropped.
    pub(crate) async fn assign_substitute(&self, entry: &Entry) -> Result<bool, AdapterError> {
        if entry.address().is_none() {
            return Ok(false);
        }
        let _turn = self.addresses.lock().await;
        let Pool { taken, substitute, .. } = self.pool(entry).await?;
        let Some(address) = substitute.filter(|address| !taken.contains(address)) else { return Ok(false) };
        match self.write_address(entry, address).await {
            Err(failure) if is_conflict(&failure) => Ok(false),
            written => Ok(written.map(|()| true)?),
        }
    }

    async fn pool(&self, entry: &Entry) -> Result<Pool, AdapterError> {
        // The configuration may name another network by now.
        let name = entry.nic_setting("network").unwrap_or(&self.config.network);
        let subnet = network::subnet(&self.client, name).await?;
        // The table lists static addresses too, of all members of a cluster.
        let table: Option<Vec<DhcpLease>> = self.client.get(&format!("/1.0/networks/{name}/leases")).await?;
        let is_cluster = self.kind_of_server().await?.is_cluster;
        let mac = entry.config.get(&format!("volatile.{NIC}.hwaddr"));
        let mut pool = Pool { subnet, taken: BTreeSet::new(), leased: None, substitute: None };
        for row in table.unwrap_or_default() {
            let address = row.address.parse().ok().filter(|address| subnet.is_assignable(*address));
            if mac.is_some_and(|mac| mac.eq_ignore_ascii_case(&row.hwaddr)) {
                pool.leased = pool.leased.or(address);
                if address != entry.address() && (!is_cluster || row.location == entry.location) {
                    pool.substitute = pool.substitute.or(address);
                }
            } else {
                pool.taken.extend(address);
            }
        }
        Ok(pool)
    }

    async fn write_address(&self, entry: &Entry, address: Ipv4Addr) -> Result<(), Failure> {
        // A PATCH replaces a device as a whole.
        let mut nic = entry.devices.get(NIC).and_then(|nic| nic.as_object()).cloned().unwrap_or_default();
        nic.insert(ADDRESS.to_owned(), json!(address));
        let path = format!("/1.0/instances/{}", entry.name);
        self.client.change(Method::PATCH, &path, json!({ "devices": { NIC: nic } })).await
    }
}
