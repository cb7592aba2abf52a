//! Storage leases beside machines, as one backend.

use std::{sync::Arc, time::Duration};

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::{
    AdapterError, Connection, Instance, KeptDisk, LeaseOrder,
    backend::{Backend, Capabilities, KeptDisks, Meter, PreBoot, Watchdog},
};
use sublet_market::{Manifest, Resources, Spec, Usage, storage};

use super::StorageHost;

pub(super) struct WithStorage {
    pub(super) host: Arc<StorageHost>,
    pub(super) machines: Arc<dyn Backend>,
}

fn no_machine() -> AdapterError {
    AdapterError::permanent(
        "this is storage, which has no machine",
        "rent it with `sublet volume create --to market`",
    )
}

impl WithStorage {
    fn machine_of(&self, lease: B256) -> Result<&dyn Backend, AdapterError> {
        self.host.get(lease).map_or(Ok(&*self.machines), |_| Err(no_machine()))
    }
}

#[async_trait]
impl Backend for WithStorage {
    fn kind(&self) -> &'static str {
        self.machines.kind()
    }

    fn facts(&self, largest: Option<&Resources>) -> Vec<String> {
        self.machines.facts(largest)
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let mut can = self.machines.capabilities();
        can.storage = Some(&*self.host);
        can.pre_boot = can.pre_boot.and(Some(self));
        can.watchdog = can.watchdog.and(Some(self));
        can.kept_disks = can.kept_disks.and(Some(self));
        can.meter = can.meter.and(Some(self));
        can
    }

    async fn check(&self) -> Result<(), AdapterError> {
        self.machines.check().await
    }

    async fn capacity(&self) -> Result<Resources, AdapterError> {
        self.machines.capacity().await
    }

    async fn validate(&self, spec: &Spec, manifest: &Manifest) -> Result<(), AdapterError> {
        if spec.unit != storage::UNIT {
            return self.machines.validate(spec, manifest).await;
        }
        let has_ports = !manifest.ports.is_empty() || !manifest.udp_ports.is_empty();
        if manifest.image != storage::IMAGE
            || has_ports
            || manifest.disk_of.or(manifest.migrate_from).is_some()
        {
            return Err(no_machine());
        }
        match self.host.free_gib().await? {
            free if free < spec.units => {
                Err(AdapterError::quota(format!("only {free} GiB of storage are free"), "ask for less"))
            }
            _ => Ok(()),
        }
    }

    async fn provision(&self, order: &LeaseOrder) -> Result<Instance, AdapterError> {
        if order.unit == storage::UNIT {
            return Ok(self.host.create(order.lease, order.units)?.start());
        }
        self.machines.provision(order).await
    }

    async fn resume(&self, lease: B256) -> Result<Instance, AdapterError> {
        match self.host.get(lease) {
            Some(leased) => Ok(leased.start()),
            None => self.machines.resume(lease).await,
        }
    }

    async fn describe(&self, lease: B256) -> Result<Option<Instance>, AdapterError> {
        match self.host.get(lease) {
            Some(leased) => Ok(Some(leased.instance())),
            None => self.machines.describe(lease).await,
        }
    }

    async fn list(&self) -> Result<Vec<Instance>, AdapterError> {
        let mut all = self.machines.list().await?;
        all.extend(self.host.all().iter().map(|leased| leased.instance()));
        all.sort_by_key(|instance| instance.lease);
        Ok(all)
    }

    async fn logs(&self, lease: B256, lines: usize) -> Result<Vec<String>, AdapterError> {
        self.machine_of(lease)?.logs(lease, lines).await
    }

    async fn connect(&self, lease: B256, port: u16) -> Result<Connection, AdapterError> {
        self.machine_of(lease)?.connect(lease, port).await
    }

    async fn stop(&self, lease: B256) -> Result<(), AdapterError> {
        let Some(leased) = self.host.get(lease) else { return self.machines.stop(lease).await };
        leased.stop().await;
        Ok(())
    }

    async fn reboot(&self, lease: B256) -> Result<Instance, AdapterError> {
        match self.host.get(lease) {
            Some(leased) => Ok(leased.start()),
            None => self.machines.reboot(lease).await,
        }
    }

    async fn deprovision(&self, lease: B256) -> Result<(), AdapterError> {
        match self.host.get(lease) {
            Some(leased) => self.host.remove(&leased).await,
            None => self.machines.deprovision(lease).await,
        }
    }
}

#[async_trait]
impl PreBoot for WithStorage {
    async fn prepare(&self, order: &LeaseOrder) -> Result<(), AdapterError> {
        if order.unit == storage::UNIT {
            return self.host.create(order.lease, order.units).map(drop);
        }
        self.machines.capabilities().pre_boot()?.prepare(order).await
    }
}

#[async_trait]
impl Watchdog for WithStorage {
    /// Only the node serves storage, so it stops with the node.
    async fn stop_after(&self, lease: B256, left: Duration) -> Result<(), AdapterError> {
        let Ok(machines) = self.machine_of(lease) else { return Ok(()) };
        machines.capabilities().watchdog()?.stop_after(lease, left).await
    }
}

#[async_trait]
impl KeptDisks for WithStorage {
    async fn retire(&self, lease: B256) -> Result<(), AdapterError> {
        match self.host.get(lease) {
            Some(leased) => self.host.remove(&leased).await,
            None => self.machines.capabilities().kept_disks()?.retire(lease).await,
        }
    }

    async fn kept(&self) -> Result<Vec<KeptDisk>, AdapterError> {
        self.machines.capabilities().kept_disks()?.kept().await
    }
}

#[async_trait]
impl Meter for WithStorage {
    async fn usage(&self, lease: B256) -> Result<Usage, AdapterError> {
        self.machine_of(lease)?.capabilities().meter()?.usage(lease).await
    }
}
