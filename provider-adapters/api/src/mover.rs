//! How a machine leaves a host, and comes to another one as it was.

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_market::{Packed, SnapshotHead};
use tokio::fs::File;

use crate::{AdapterError, LeaseOrder, LiveMover, Parcel};

/// What of a machine that is to come is there already.
#[derive(Debug)]
pub struct Expected {
    /// The image that it is to stand on here, and the size of the disk that it gets.
    pub head: SnapshotHead,
    /// How many bytes of its parcel are there.
    pub have: u64,
    /// The others are to be written here, behind those.
    pub file: File,
}

/// Machines that move between hosts, standing still. All methods may be repeated after a crash at any moment.
///
/// What keeps a machine from running twice is said by [`Mover::fence`], and is on disk with the machine itself: whatever
/// becomes of the node and its store, the backend does not start it.
#[async_trait]
pub trait Mover: Send + Sync {
    /// The image on which a machine stands, and the size of its disk.
    ///
    /// # Errors
    /// There is no such machine.
    async fn stands_on(&self, lease: B256) -> Result<SnapshotHead, AdapterError>;

    /// Makes a parcel of a machine that stands still: its disk and what it is known by. The parcel stays until the machine is
    /// started or removed.
    ///
    /// # Errors
    /// There is no such machine, it runs, or the host has no room.
    async fn pack(&self, lease: B256) -> Result<Packed, AdapterError>;

    /// The parcel of a machine, without its first bytes.
    ///
    /// # Errors
    /// It is not packed.
    async fn packed(&self, lease: B256, skip: u64) -> Result<Parcel, AdapterError>;

    /// Takes the room that an order needs, and says what is there of its machine. Nothing runs.
    ///
    /// # Errors
    /// As [`Adapter::provision`](crate::Adapter::provision).
    async fn expect(&self, order: &LeaseOrder) -> Result<Expected, AdapterError>;

    /// Keeps the host's space for a parcel of so many bytes until what it gives is dropped: asked for before the first byte comes.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) where it is larger than the machine's disk, or than this host takes in;
    /// other kinds where there is no room now.
    async fn keep_room(&self, lease: B256, bytes: u64) -> Result<Box<dyn Send>, AdapterError>;

    /// Makes the machine of an order out of the parcel that has come: believed is nothing but that its tenant wants it. It is
    /// started by [`Adapter::provision`](crate::Adapter::provision).
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) where the machine does not fit here; other kinds when something is
    /// missing or damaged: then it is to be fetched anew.
    async fn unpack(&self, order: &LeaseOrder, packed: &Packed) -> Result<(), AdapterError>;

    /// From now on the machine cannot be started here, or it can again. One whose memory
    /// [has been sent](LiveMover::send_memory) ends.
    ///
    /// # Errors
    /// There is no such machine, or one that runs is to be fenced.
    async fn fence(&self, lease: B256, fenced: bool) -> Result<(), AdapterError>;

    /// The files of the image that a machine stands on, for a host that has another build.
    ///
    /// # Errors
    /// There is no such machine, or the backend gives no images out.
    async fn export_image(&self, _lease: B256) -> Result<Parcel, AdapterError> {
        Err(AdapterError::permanent("this backend gives no images out", "choose a host with the same build"))
    }

    /// Puts a machine that is [expected](Mover::expect) on the build `image` (pinned), which [`Mover::export_image`] has given.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) where the files are unusable here; other kinds when they were cut off.
    async fn import_image(&self, _lease: B256, _image: &str, _files: Parcel) -> Result<(), AdapterError> {
        Err(AdapterError::permanent("this backend takes no images in", "choose a host with the same build"))
    }

    /// How machines move while they run, where the backend can do that.
    fn live(&self) -> Option<&dyn LiveMover> {
        None
    }
}
