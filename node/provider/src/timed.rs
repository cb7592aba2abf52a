//! Time limits on whatever runs the machines: a backend that hangs must not hold up what else there is to do.
//!
//! Adapters bound their calls themselves, by what their backend usually needs. These limits are for when that
//! fails: each is far beyond what a sound backend takes. A call that is given up may go on behind; all of
//! them may be repeated.

use std::{future::Future, sync::Arc, time::Duration};

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::{
    AdapterError, Connection, Instance, KeptDisk, LeaseOrder, Parcel, Ware,
    backend::{
        Backend, BulkMeter, Capabilities, Catalog, FreeSpace, ImageRevisions, Interruptions, Isolation,
        KeptDisks, Meter, PortChanges, PreBoot, SerialConsole, SnapshotTransfer, Snapshots, Udp, Watchdog,
    },
};
use sublet_market::{Manifest, Resources, Snapshot, SnapshotAction, Spec, Usage, ports::PortChange};

/// Looking: a slow cloud API answers within seconds.
const READ_LIMIT: Duration = Duration::from_secs(20);
/// Starting, stopping, removing: one machine waits for another's boot, and a cloud's may take minutes.
const CHANGE_LIMIT: Duration = Duration::from_secs(900);

/// An adapter whose calls end.
pub(super) struct Timed(Arc<dyn Backend>);

impl Timed {
    pub(super) fn over(adapter: Arc<dyn Backend>) -> Arc<dyn Backend> {
        Arc::new(Self(adapter))
    }
}

async fn within<T>(
    limit: Duration,
    what: &str,
    call: impl Future<Output = Result<T, AdapterError>> + Send,
) -> Result<T, AdapterError> {
    tokio::time::timeout(limit, call).await.unwrap_or_else(|_| {
        let problem = format!("the backend did not {what} within {} s", limit.as_secs());
        Err(AdapterError::retryable(problem, "it is retried; check whether the host or its cloud hangs"))
    })
}

#[async_trait]
impl Backend for Timed {
    fn kind(&self) -> &'static str {
        self.0.kind()
    }

    fn facts(&self, largest: Option<&Resources>) -> Vec<String> {
        self.0.facts(largest)
    }

    /// Migration has no limit here: its calls take as long as a disk does, and end with their migration.
    fn capabilities(&self) -> Capabilities<'_> {
        let mut can = self.0.capabilities();
        can.catalog = can.catalog.and(Some(self));
        can.image_revisions = can.image_revisions.and(Some(self));
        can.pre_boot = can.pre_boot.and(Some(self));
        can.watchdog = can.watchdog.and(Some(self));
        can.interruptions = can.interruptions.and(Some(self));
        can.port_changes = can.port_changes.and(Some(self));
        can.udp = can.udp.and(Some(self));
        can.console = can.console.and(Some(self));
        can.isolation = can.isolation.and(Some(self));
        can.meter = can.meter.and(Some(self));
        can.bulk_meter = can.bulk_meter.and(Some(self));
        can.snapshots = can.snapshots.and(Some(self));
        can.snapshot_transfer = can.snapshot_transfer.and(Some(self));
        can.kept_disks = can.kept_disks.and(Some(self));
        can.free_space = can.free_space.and(Some(self));
        can
    }

    async fn check(&self) -> Result<(), AdapterError> {
        within(CHANGE_LIMIT, "check the host", self.0.check()).await
    }

    async fn capacity(&self) -> Result<Resources, AdapterError> {
        within(READ_LIMIT, "tell its capacity", self.0.capacity()).await
    }

    async fn validate(&self, spec: &Spec, manifest: &Manifest) -> Result<(), AdapterError> {
        within(READ_LIMIT, "judge an order", self.0.validate(spec, manifest)).await
    }

    async fn provision(&self, order: &LeaseOrder) -> Result<Instance, AdapterError> {
        within(CHANGE_LIMIT, "start the machine", self.0.provision(order)).await
    }

    async fn resume(&self, lease: B256) -> Result<Instance, AdapterError> {
        within(CHANGE_LIMIT, "start the machine again", self.0.resume(lease)).await
    }

    async fn describe(&self, lease: B256) -> Result<Option<Instance>, AdapterError> {
        within(READ_LIMIT, "describe a machine", self.0.describe(lease)).await
    }

    async fn list(&self) -> Result<Vec<Instance>, AdapterError> {
        within(READ_LIMIT, "list its machines", self.0.list()).await
    }

    async fn logs(&self, lease: B256, lines: usize) -> Result<Vec<String>, AdapterError> {
        within(READ_LIMIT, "read a console", self.0.logs(lease, lines)).await
    }

    async fn connect(&self, lease: B256, port: u16) -> Result<Connection, AdapterError> {
        within(READ_LIMIT, "connect to a machine", self.0.connect(lease, port)).await
    }

    async fn stop(&self, lease: B256) -> Result<(), AdapterError> {
        within(CHANGE_LIMIT, "stop the machine", self.0.stop(lease)).await
    }

    async fn reboot(&self, lease: B256) -> Result<Instance, AdapterError> {
        within(CHANGE_LIMIT, "reboot the machine", self.0.reboot(lease)).await
    }

    async fn deprovision(&self, lease: B256) -> Result<(), AdapterError> {
        within(CHANGE_LIMIT, "remove the machine", self.0.deprovision(lease)).await
    }
}

#[async_trait]
impl Catalog for Timed {
    async fn wares(&self) -> Result<Vec<Ware>, AdapterError> {
        within(CHANGE_LIMIT, "tell what it sells", self.0.capabilities().catalog()?.wares()).await
    }
}

#[async_trait]
impl ImageRevisions for Timed {
    async fn image_revision(&self, image: &str) -> Result<String, AdapterError> {
        within(
            READ_LIMIT,
            "describe an image",
            self.0.capabilities().image_revisions()?.image_revision(image),
        )
        .await
    }
}

#[async_trait]
impl PreBoot for Timed {
    async fn prepare(&self, order: &LeaseOrder) -> Result<(), AdapterError> {
        within(CHANGE_LIMIT, "prepare the machine", self.0.capabilities().pre_boot()?.prepare(order)).await
    }
}

#[async_trait]
impl Watchdog for Timed {
    async fn stop_after(&self, lease: B256, left: Duration) -> Result<(), AdapterError> {
        within(
            READ_LIMIT,
            "take the time at which a machine stops",
            self.0.capabilities().watchdog()?.stop_after(lease, left),
        )
        .await
    }
}

#[async_trait]
impl Interruptions for Timed {
    async fn leaving(&self) -> Result<Vec<(B256, String)>, AdapterError> {
        within(
            READ_LIMIT,
            "tell which machines it takes away",
            self.0.capabilities().interruptions()?.leaving(),
        )
        .await
    }
}

#[async_trait]
impl Udp for Timed {
    async fn connect_udp(&self, lease: B256, port: u16) -> Result<Connection, AdapterError> {
        within(READ_LIMIT, "connect to a machine", self.0.capabilities().udp()?.connect_udp(lease, port))
            .await
    }
}

#[async_trait]
impl SerialConsole for Timed {
    async fn console(&self, lease: B256) -> Result<Connection, AdapterError> {
        within(READ_LIMIT, "open a console", self.0.capabilities().console()?.console(lease)).await
    }
}

#[async_trait]
impl PortChanges for Timed {
    async fn change_ports(&self, lease: B256, change: &PortChange) -> Result<(), AdapterError> {
        within(
            READ_LIMIT,
            "change a machine's ports",
            self.0.capabilities().port_changes()?.change_ports(lease, change),
        )
        .await
    }
}

#[async_trait]
impl Isolation for Timed {
    async fn isolate(&self, lease: B256, isolated: bool) -> Result<(), AdapterError> {
        within(
            READ_LIMIT,
            "change a machine's network",
            self.0.capabilities().isolation()?.isolate(lease, isolated),
        )
        .await
    }
}

#[async_trait]
impl Meter for Timed {
    async fn usage(&self, lease: B256) -> Result<Usage, AdapterError> {
        within(READ_LIMIT, "read a machine's counters", self.0.capabilities().meter()?.usage(lease)).await
    }
}

#[async_trait]
impl BulkMeter for Timed {
    async fn usages(&self) -> Result<Vec<(B256, Usage)>, AdapterError> {
        within(READ_LIMIT, "read all counters", self.0.capabilities().bulk_meter()?.usages()).await
    }
}

#[async_trait]
impl Snapshots for Timed {
    fn max_snapshots(&self) -> Option<u32> {
        self.0.capabilities().snapshots?.max_snapshots()
    }

    async fn snapshots(&self, lease: B256, action: SnapshotAction) -> Result<Vec<Snapshot>, AdapterError> {
        within(
            // A restore that is cut off leaves its disk half changed.
            if action == SnapshotAction::List { READ_LIMIT } else { CHANGE_LIMIT },
            "tend a machine's snapshots",
            self.0.capabilities().snapshots()?.snapshots(lease, action),
        )
        .await
    }
}

#[async_trait]
impl SnapshotTransfer for Timed {
    fn snapshot_gib(&self) -> Option<u32> {
        self.0.capabilities().snapshot_transfer?.snapshot_gib()
    }

    async fn export(&self, lease: B256, name: &str) -> Result<Parcel, AdapterError> {
        within(
            CHANGE_LIMIT,
            "hand over a snapshot",
            self.0.capabilities().snapshot_transfer()?.export(lease, name),
        )
        .await
    }

    async fn has_room_for(&self, lease: B256, bytes: u64) -> Result<(), AdapterError> {
        within(
            READ_LIMIT,
            "look for room",
            self.0.capabilities().snapshot_transfer()?.has_room_for(lease, bytes),
        )
        .await
    }

    async fn import(&self, lease: B256, parcel: Parcel) -> Result<(), AdapterError> {
        // Ends with its content, which ends with the stream that it comes by.
        self.0.capabilities().snapshot_transfer()?.import(lease, parcel).await
    }
}

#[async_trait]
impl KeptDisks for Timed {
    async fn retire(&self, lease: B256) -> Result<(), AdapterError> {
        within(CHANGE_LIMIT, "remove the machine", self.0.capabilities().kept_disks()?.retire(lease)).await
    }

    async fn kept(&self) -> Result<Vec<KeptDisk>, AdapterError> {
        within(READ_LIMIT, "list the disks that it keeps", self.0.capabilities().kept_disks()?.kept()).await
    }
}

#[async_trait]
impl FreeSpace for Timed {
    async fn is_out_of_space(&self) -> Result<bool, AdapterError> {
        within(READ_LIMIT, "look for space", self.0.capabilities().free_space()?.is_out_of_space()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_call_that_hangs_ends_as_one_to_try_again() {
        let hangs = std::future::pending::<Result<(), AdapterError>>();
        let error = within(Duration::from_secs(1), "list its machines", hangs).await.unwrap_err();
        assert!(error.is_retryable());
        assert!(error.to_string().contains("did not list its machines within 1 s"), "{error}");
        assert_eq!(within(READ_LIMIT, "answer", async { Ok(7) }).await, Ok(7));
    }
}
