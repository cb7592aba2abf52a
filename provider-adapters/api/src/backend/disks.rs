//! Capabilities that concern snapshots and kept disks.

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_market::{Snapshot, SnapshotAction};

use crate::{AdapterError, KeptDisk, Parcel};

/// Keeps snapshots of disks.
#[async_trait]
pub trait Snapshots: Sync {
    /// The limit for each machine that offers state, if there is a common one.
    fn max_snapshots(&self) -> Option<u32>;

    /// Takes, restores or deletes a snapshot, and returns all of them, oldest first. Snapshots move with their disk. The machine
    /// runs on while one is taken. A restore kills it, and the caller must start it again.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) at the limit or for an unknown name.
    /// Other kinds if it cannot be done now.
    async fn snapshots(&self, lease: B256, action: SnapshotAction) -> Result<Vec<Snapshot>, AdapterError>;
}

/// Exports and imports snapshots, one at a time for each machine.
#[async_trait]
pub trait SnapshotTransfer: Sync {
    /// The space for a machine's snapshots that offers state, in GiB, if there is a common limit.
    fn snapshot_gib(&self) -> Option<u32>;

    /// A snapshot in a form that [`Self::import`] accepts on any host.
    ///
    /// # Errors
    /// As [`Snapshots::snapshots`].
    async fn export(&self, lease: B256, name: &str) -> Result<Parcel, AdapterError>;

    /// Checks, before an upload, that a snapshot of this size would be accepted.
    ///
    /// # Errors
    /// The reason why it would not.
    async fn has_room_for(&self, lease: B256, bytes: u64) -> Result<(), AdapterError>;

    /// Replaces the machine's disk and its snapshots with untrusted content. This kills the machine, and the caller must start
    /// it again. It takes as long as the content takes to arrive.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) if the content does not fit. The machine is then untouched.
    async fn import(&self, lease: B256, parcel: Parcel) -> Result<(), AdapterError>;
}

/// Keeps disks after their machines are removed.
#[async_trait]
pub trait KeptDisks: Sync {
    /// Removes the machine. Its disk stays until the lease is deprovisioned, is provisioned again after a reorganisation, or a
    /// later manifest names it in `disk_of`. An unknown lease is no error.
    ///
    /// # Errors
    /// The machine could not be removed. Call again.
    async fn retire(&self, lease: B256) -> Result<(), AdapterError>;

    /// The kept disks, sorted by lease. They do not count against the capacity: the caller makes room.
    ///
    /// # Errors
    /// The backend cannot be queried.
    async fn kept(&self) -> Result<Vec<KeptDisk>, AdapterError>;
}

/// Knows when its storage is full.
#[async_trait]
pub trait FreeSpace: Sync {
    /// Whether too little space is left to accept an order. Kept disks are then removed.
    ///
    /// # Errors
    /// The backend cannot be queried.
    async fn is_out_of_space(&self) -> Result<bool, AdapterError>;
}

/// Leases of [storage](sublet_market::storage), which have no machine and take none of the backend's capacity.
#[async_trait]
pub trait Storage: Sync {
    /// How many GiB all such leases may have together.
    async fn capacity_gib(&self) -> Result<u32, AdapterError>;

    /// A stream on which the lease's buyer reaches its repository. `None` for a lease of a machine.
    fn open(&self, lease: B256) -> Result<Option<crate::Connection>, AdapterError>;
}
