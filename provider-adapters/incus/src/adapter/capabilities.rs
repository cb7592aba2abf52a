//! The optional capabilities of Incus machines.

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::{
    AdapterError, Connection, KeptDisk,
    backend::{BulkMeter, ImageRevisions, KeptDisks, Meter, PortChanges, SerialConsole, Snapshots},
};
use sublet_market::{Snapshot, SnapshotAction, Usage, ports::PortChange};

use super::Incus;

#[async_trait]
impl PortChanges for Incus {
    /// The network's rules name no ports, so the node reaches all of them.
    async fn change_ports(&self, lease: B256, _: &PortChange) -> Result<(), AdapterError> {
        self.known(lease).await.map(drop)
    }
}

#[async_trait]
impl ImageRevisions for Incus {
    async fn image_revision(&self, image: &str) -> Result<String, AdapterError> {
        crate::images::fingerprint(&self.client, &self.config, image).await
    }
}

#[async_trait]
impl SerialConsole for Incus {
    async fn console(&self, lease: B256) -> Result<Connection, AdapterError> {
        self.open_console(lease).await
    }
}

#[async_trait]
impl Meter for Incus {
    async fn usage(&self, lease: B256) -> Result<Usage, AdapterError> {
        Ok(self.known(lease).await?.usage())
    }
}

#[async_trait]
impl BulkMeter for Incus {
    async fn usages(&self) -> Result<Vec<(B256, Usage)>, AdapterError> {
        let mut entries = self.all().await?;
        entries.retain(|entry| entry.owner() == Some(self.owner));
        self.note_usage(&entries).await;
        Ok(entries.iter().filter_map(|entry| Some((entry.lease()?, entry.usage()))).collect())
    }
}

#[async_trait]
impl Snapshots for Incus {
    fn max_snapshots(&self) -> Option<u32> {
        Some(self.config.snapshots)
    }

    async fn snapshots(&self, lease: B256, action: SnapshotAction) -> Result<Vec<Snapshot>, AdapterError> {
        self.change_snapshots(lease, action).await
    }
}

#[async_trait]
impl KeptDisks for Incus {
    async fn retire(&self, lease: B256) -> Result<(), AdapterError> {
        self.keep_disk(lease).await
    }

    async fn kept(&self) -> Result<Vec<KeptDisk>, AdapterError> {
        self.kept_disks().await
    }
}
