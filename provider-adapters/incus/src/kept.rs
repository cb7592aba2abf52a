//! Disks that outlive their machines: the instance stays, stopped, and is nobody's machine any more.
//!
//! Whoever gets the disk gets the instance, under the name of the new lease and with its size, keys and limits.

use alloy_primitives::B256;
use reqwest::Method;
use serde_json::{Value, json};
use sublet_adapter::{AdapterError, KeptDisk, LeaseOrder};

use crate::{
    adapter::Incus,
    machine::{self, ADDRESS, Entry, KEPT, NIC, READY, STOPPED, USED},
};

impl Incus {
    /// Ends a machine, and keeps its disk.
    pub(crate) async fn keep_disk(&self, lease: B256) -> Result<(), AdapterError> {
        let _turn = self.locks.lock(lease).await;
        let Some(entry) = self.ours(lease).await? else { return Ok(()) };
        if !entry.is_stopped() {
            // What is still in its memory gets to the disk.
            self.end(&entry, true).await?;
        }
        self.set(lease, &[(KEPT, "yes".to_owned())]).await
    }

    pub(crate) async fn kept_disks(&self) -> Result<Vec<KeptDisk>, AdapterError> {
        let entries = self.everything().await?;
        let kept = entries.iter().filter(|entry| entry.is_kept() && entry.owner() == Some(self.owner));
        Ok(kept.filter_map(|entry| Some(entry.made()?.disk(entry.lease()?))).collect())
    }

    /// The kept disk that an order is to have: one that it names, or its own, as the end of a lease may be taken back.
    pub(crate) async fn old_disk(&self, order: &LeaseOrder) -> Result<Option<Entry>, AdapterError> {
        let lease = order.manifest.disk_of.unwrap_or(order.lease);
        let is_it = |entry: &Entry| {
            entry.is_kept() && entry.lease() == Some(lease) && entry.owner() == Some(self.owner)
        };
        let disk = self.everything().await?.into_iter().find(is_it);
        if disk.is_none() && order.manifest.disk_of.is_some() {
            let problem = format!("the disk of lease {lease} is not kept here");
            return Err(AdapterError::permanent(problem, "leave it out, and the machine gets a new one"));
        }
        Ok(disk)
    }

    /// Makes the machine of an order of a kept disk. `body` is what a new one would be made of.
    pub(crate) async fn revive(
        &self,
        disk: &Entry,
        order: &LeaseOrder,
        body: &Value,
    ) -> Result<(), AdapterError> {
        if disk.lease() == Some(order.lease) {
            return self.set(order.lease, &[(KEPT, String::new())]).await;
        }
        let name = machine::name(order.lease);
        if disk.name != name {
            let path = format!("/1.0/instances/{}", disk.name);
            self.client.change(Method::POST, &path, json!({ "name": name })).await?;
        }
        let mut config = body["config"].clone();
        // An empty value removes a key. Without that of its last greeting it is given its new keys.
        for key in [KEPT, READY, STOPPED, USED, "cloud-init.user-data"] {
            if config[key].is_null() {
                config[key] = json!("");
            }
        }
        let mut devices = body["devices"].clone();
        // Its snapshots name the address too, so no other machine may get it.
        if let Some(address) = disk.address()
            && disk.nic_setting("network") == Some(&self.config.network)
        {
            devices[NIC][ADDRESS] = json!(address);
        }
        let changed = json!({ "config": config, "devices": devices });
        Ok(self.client.change(Method::PATCH, &format!("/1.0/instances/{name}"), changed).await?)
    }
}
