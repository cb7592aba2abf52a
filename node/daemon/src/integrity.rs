//! Refuses to start a node whose state is missing in part: it would replace what it cannot find.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use alloy_primitives::{B256, hex};
use sublet_store::{Promise, Purchase, Store, StoreError};

/// Marks a folder as a provider's `state_dir`. An empty mount point does not have it.
const MARKER: &str = ".sublet-machines";

/// A part of a node's state that is missing or replaced.
#[derive(Debug, thiserror::Error)]
pub enum IntegrityError {
    /// The folder of machines is not the one that the leases ran in.
    #[error(
        "state_dir {dir} has none of the {machines} leased machines: mount its disk, or correct state_dir in node.toml. If \
         the disks are lost for good, run `mkdir -p {dir} && touch {dir}/{MARKER}`: the machines then start empty, and \
         their buyers are notified"
    )]
    MachinesMissing {
        /// The folder.
        dir: PathBuf,
        /// How many leases have a machine.
        machines: usize,
    },
    /// Open leases name another node key.
    #[error(
        "node.key is not the key under which the open lease {0} was made, so its counterparty would not know this node: restore \
         node.key from a backup of the home. If it is lost, end the lease with `sublet close {0}`, and move sublet.redb away"
    )]
    NodeKeyReplaced(B256),
    /// The marker cannot be written.
    #[error("cannot write {0}: {1}; state_dir must belong to the node's user")]
    Marker(PathBuf, #[source] io::Error),
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Fails if leases have machines and `state_dir` shows no sign of being their folder.
///
/// # Errors
/// [`IntegrityError::MachinesMissing`].
pub fn check_machines(store: &Store, state_dir: &Path) -> Result<(), IntegrityError> {
    let mut promises = store.all::<Promise>()?;
    promises.retain(|promise| {
        promise.holds_capacity()
            && promise.instance.is_some()
            && !promise.is_sublet()
            && !promise.is_storage()
    });
    // Folders of 34d856f3 have no marker yet.
    let is_there = |promise: &Promise| state_dir.join(hex::encode(promise.id)).exists();
    if promises.is_empty() || state_dir.join(MARKER).exists() || promises.iter().any(is_there) {
        return Ok(());
    }
    Err(IntegrityError::MachinesMissing { dir: state_dir.into(), machines: promises.len() })
}

/// Marks a checked `state_dir`.
///
/// # Errors
/// [`IntegrityError::Marker`], but not for a full disk: the node has to start to free it.
pub fn mark_machines(state_dir: &Path) -> Result<(), IntegrityError> {
    let marker = state_dir.join(MARKER);
    match fs::File::create_new(&marker) {
        Err(error) if !matches!(error.kind(), io::ErrorKind::AlreadyExists | io::ErrorKind::StorageFull) => {
            Err(IntegrityError::Marker(marker, error))
        }
        _ => Ok(()),
    }
}

/// Fails if an open trade was made under another node key.
///
/// # Errors
/// [`IntegrityError::NodeKeyReplaced`].
pub fn check_node_key(store: &Store, node: B256) -> Result<(), IntegrityError> {
    let bought = store.all::<Purchase>()?.into_iter().filter(|one| one.accept.is_some());
    let sold = store.all::<Promise>()?.into_iter().filter(Promise::holds_capacity);
    let mut trades =
        bought.map(|one| (one.id, one.bid.order.node)).chain(sold.map(|one| (one.id, one.accept.order.node)));
    trades.find(|(_, its)| *its != node).map_or(Ok(()), |(id, _)| Err(IntegrityError::NodeKeyReplaced(id)))
}
