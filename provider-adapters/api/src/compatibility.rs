//! Every [`Backend`] is an [`Adapter`]. A missing capability behaves as the default method of that trait does.

use std::time::Duration;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_market::{Manifest, Resources, Snapshot, SnapshotAction, Spec, Usage};

use crate::{
    Adapter, AdapterError, Connection, Finding, Instance, KeptDisk, LeaseOrder, Mover, Parcel, Ware,
    backend::{Backend, examine, offer_traits},
};

#[async_trait]
impl<B: Backend> Adapter for B {
    fn kind(&self) -> &'static str {
        Backend::kind(self)
    }

    fn traits(&self) -> Vec<String> {
        offer_traits(self, None)
    }

    fn traits_for(&self, largest: &Resources) -> Vec<String> {
        offer_traits(self, Some(largest))
    }

    async fn image_revision(&self, image: &str) -> Result<String, AdapterError> {
        let Some(image_revisions) = self.capabilities().image_revisions else { return Ok(String::new()) };
        image_revisions.image_revision(image).await
    }

    async fn check(&self) -> Result<(), AdapterError> {
        Backend::check(self).await
    }

    async fn examine(&self) -> Vec<Finding> {
        examine(self).await
    }

    async fn capacity(&self) -> Result<Resources, AdapterError> {
        Backend::capacity(self).await
    }

    async fn wares(&self) -> Result<Vec<Ware>, AdapterError> {
        let Some(catalog) = self.capabilities().catalog else { return Ok(Vec::new()) };
        catalog.wares().await
    }

    async fn leaving(&self) -> Result<Vec<(B256, String)>, AdapterError> {
        let Some(interruptions) = self.capabilities().interruptions else { return Ok(Vec::new()) };
        interruptions.leaving().await
    }

    async fn validate(&self, spec: &Spec, manifest: &Manifest) -> Result<(), AdapterError> {
        Backend::validate(self, spec, manifest).await
    }

    async fn prepare(&self, order: &LeaseOrder) -> Result<(), AdapterError> {
        let Some(pre_boot) = self.capabilities().pre_boot else { return Ok(()) };
        pre_boot.prepare(order).await
    }

    async fn provision(&self, order: &LeaseOrder) -> Result<Instance, AdapterError> {
        Backend::provision(self, order).await
    }

    async fn resume(&self, lease: B256) -> Result<Instance, AdapterError> {
        Backend::resume(self, lease).await
    }

    async fn describe(&self, lease: B256) -> Result<Option<Instance>, AdapterError> {
        Backend::describe(self, lease).await
    }

    async fn list(&self) -> Result<Vec<Instance>, AdapterError> {
        Backend::list(self).await
    }

    async fn logs(&self, lease: B256, lines: usize) -> Result<Vec<String>, AdapterError> {
        Backend::logs(self, lease, lines).await
    }

    async fn connect(&self, lease: B256, port: u16) -> Result<Connection, AdapterError> {
        Backend::connect(self, lease, port).await
    }

    async fn connect_udp(&self, lease: B256, port: u16) -> Result<Connection, AdapterError> {
        self.capabilities().udp()?.connect_udp(lease, port).await
    }

    async fn usage(&self, lease: B256) -> Result<Usage, AdapterError> {
        self.capabilities().meter()?.usage(lease).await
    }

    async fn usages(&self) -> Result<Vec<(B256, Usage)>, AdapterError> {
        let Some(bulk_meter) = self.capabilities().bulk_meter else { return Ok(Vec::new()) };
        bulk_meter.usages().await
    }

    async fn isolate(&self, lease: B256, isolated: bool) -> Result<(), AdapterError> {
        self.capabilities().isolation()?.isolate(lease, isolated).await
    }

    async fn stop_after(&self, lease: B256, left: Duration) -> Result<(), AdapterError> {
        let Some(watchdog) = self.capabilities().watchdog else { return Ok(()) };
        watchdog.stop_after(lease, left).await
    }

    async fn stop(&self, lease: B256) -> Result<(), AdapterError> {
        Backend::stop(self, lease).await
    }

    async fn reboot(&self, lease: B256) -> Result<Instance, AdapterError> {
        Backend::reboot(self, lease).await
    }

    async fn console(&self, lease: B256) -> Result<Connection, AdapterError> {
        self.capabilities().console()?.console(lease).await
    }

    async fn snapshots(&self, lease: B256, action: SnapshotAction) -> Result<Vec<Snapshot>, AdapterError> {
        self.capabilities().snapshots()?.snapshots(lease, action).await
    }

    async fn export(&self, lease: B256, name: &str) -> Result<Parcel, AdapterError> {
        self.capabilities().snapshot_transfer()?.export(lease, name).await
    }

    async fn has_room_for(&self, lease: B256, bytes: u64) -> Result<(), AdapterError> {
        self.capabilities().snapshot_transfer()?.has_room_for(lease, bytes).await
    }

    async fn import(&self, lease: B256, parcel: Parcel) -> Result<(), AdapterError> {
        self.capabilities().snapshot_transfer()?.import(lease, parcel).await
    }

    fn mover(&self) -> Option<&dyn Mover> {
        Some(self.capabilities().migration?)
    }

    async fn deprovision(&self, lease: B256) -> Result<(), AdapterError> {
        Backend::deprovision(self, lease).await
    }

    fn keeps_disks(&self) -> bool {
        self.capabilities().kept_disks.is_some()
    }

    async fn retire(&self, lease: B256) -> Result<(), AdapterError> {
        let Some(kept_disks) = self.capabilities().kept_disks else {
            return Backend::deprovision(self, lease).await;
        };
        kept_disks.retire(lease).await
    }

    async fn kept(&self) -> Result<Vec<KeptDisk>, AdapterError> {
        let Some(kept_disks) = self.capabilities().kept_disks else { return Ok(Vec::new()) };
        kept_disks.kept().await
    }

    async fn is_out_of_space(&self) -> Result<bool, AdapterError> {
        let Some(free_space) = self.capabilities().free_space else { return Ok(false) };
        free_space.is_out_of_space().await
    }
}
