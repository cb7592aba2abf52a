//! Snapshots of machines' disks: kept by the adapter, within its limits, for the buyer of the lease and nobody else.

use alloy_primitives::B256;
use sublet_market::{Decline, DeclineCode, Snapshot, SnapshotAction};

use super::{Provider, declines::decline};

impl Provider {
    /// Does what the peer that the bid names wants with its machine's snapshots, and gives those that there are then. A
    /// machine that is set back starts again by itself, unless its buyer has stopped it.
    pub async fn snapshots(
        &self,
        node: B256,
        lease: B256,
        action: SnapshotAction,
    ) -> Result<Vec<Snapshot>, Decline> {
        self.machine_of(node, lease)?;
        let restores = matches!(action, SnapshotAction::Restore(_));
        let done = async { self.adapter.capabilities().snapshots()?.snapshots(lease, action).await }.await;
        if restores {
            self.core.wake.provider.notify_one();
        }
        done.map_err(|error| {
            tracing::warn!(%lease, %error, "a snapshot");
            let code = if error.is_retryable() { DeclineCode::Busy } else { DeclineCode::Unable };
            decline(code, &error.to_string())
        })
    }
}
