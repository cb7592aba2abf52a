//! A disk snapshot has the key record of its time. Restoring one whose holders are gone would replace a working disk with one that
//! nobody can open.

use alloy_primitives::B256;
use sublet_attestation::{Launch, Quorum};
use sublet_buyer::Buyer;
use sublet_core::{EngineError, error::AccessError};
use sublet_market::{Snapshot, SnapshotAction};

/// The snapshots that are older than the present holders.
type Older = Vec<(Snapshot, Quorum)>;

fn key(launch: &Launch) -> String {
    format!("former_holders_{}", launch.digest())
}

async fn list(buyer: &Buyer, lease: B256) -> Result<Vec<Snapshot>, EngineError> {
    match Box::pin(buyer.snapshots(lease, SnapshotAction::List)).await {
        // It takes none.
        Err(EngineError::Access(AccessError::ProviderRefuses { .. })) => Ok(Vec::new()),
        listed => listed,
    }
}

/// Called before the holders `former` are replaced.
pub(super) async fn note_holders(
    buyer: &Buyer,
    lease: B256,
    launch: &Launch,
    former: &Quorum,
) -> Result<(), EngineError> {
    let store = &buyer.core().store;
    let known: Older = store.meta(&key(launch))?.unwrap_or_default();
    let with_holders = |snapshot| {
        known.iter().find(|(one, _)| *one == snapshot).cloned().unwrap_or((snapshot, former.clone()))
    };
    let older: Older = list(buyer, lease).await?.into_iter().map(with_holders).collect();
    Ok(store.put_meta(&key(launch), &older)?)
}

/// The holders of a snapshot that is older than the present ones.
pub(super) async fn former_holders(
    buyer: &Buyer,
    lease: B256,
    launch: &Launch,
    name: &str,
) -> Result<Option<Quorum>, EngineError> {
    let older: Older = buyer.core().store.meta(&key(launch))?.unwrap_or_default();
    let Some((snapshot, quorum)) = older.into_iter().find(|(snapshot, _)| snapshot.name == name) else {
        return Ok(None);
    };
    Ok(list(buyer, lease).await?.contains(&snapshot).then_some(quorum))
}
