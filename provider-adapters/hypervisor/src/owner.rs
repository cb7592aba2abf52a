//! Whose machines are in `state_dir`: one node at a time uses the folder, and it leaves alone what is another's there.

use std::{io, sync::Arc};

use alloy_primitives::B256;
use sublet_adapter::AdapterError;
use sublet_market::Resources;

use crate::{
    shared::Shared,
    state::{Record, StateDir},
};

impl Shared {
    /// Takes the folder for this node until its process ends, in whatever way.
    pub(crate) async fn claim(&self) -> Result<(), AdapterError> {
        let claim = || async {
            self.blocking("lock the folder", |state| state.claim()).await?.ok_or_else(|| {
                let problem = format!("state_dir {} is in use by another node", self.state.root().display());
                let remedy =
                    "give each node a folder of its own: state_dir in [provider.hypervisor] of node.toml";
                AdapterError::configuration(problem, remedy)
            })
        };
        self.claim.get_or_try_init(claim).await?;
        Ok(())
    }

    /// The leases whose machines are ours, sorted.
    pub(crate) async fn leases(&self) -> Result<Vec<B256>, AdapterError> {
        let us = self.owner;
        let own = move |state: &StateDir| {
            let mut leases = state.leases()?;
            leases.retain(|lease| !state.is_anothers(*lease, us));
            Ok(leases)
        };
        self.blocking("list the leases", own).await
    }

    /// Whether a machine, or a kept disk, is another node's or of another market.
    pub(crate) async fn is_anothers(&self, lease: B256) -> Result<bool, AdapterError> {
        let us = self.owner;
        self.blocking("read a lease's record", move |state| Ok(state.is_anothers(lease, us))).await
    }

    /// What is left of the configured capacity beside the machines of others, and beside the host's own files.
    pub(crate) async fn capacity(&self) -> Result<Resources, AdapterError> {
        let us = self.owner;
        let others = move |state: &StateDir| -> io::Result<Vec<Resources>> {
            let others = state.leases()?.into_iter().filter(|lease| state.is_anothers(*lease, us));
            // One whose record cannot be read holds nothing that could be counted.
            Ok(others
                .map(|lease| state.load(lease).ok().flatten().map_or_else(Default::default, |r| r.total()))
                .collect())
        };
        let others = self.blocking("read the leases", others).await?;
        if !others.is_empty() {
            self.others_told.call_once(|| {
                tracing::warn!(
                    state_dir = %self.state.root().display(),
                    machines = others.len(),
                    "machines of another node or market are in state_dir: they are left alone and take their room; \
                     start the node that they belong to, or remove their folders once their processes have ended"
                );
            });
        }
        let (capacity, overcommit) = (self.config.capacity, self.config.overcommit);
        let limit = Arc::clone(&self.disk_limit);
        let on_the_way = self.on_the_way.bytes();
        let measure = move |state: &StateDir| limit.gib(state, capacity.disk_gib, overcommit, on_the_way);
        let all = Resources { disk_gib: self.blocking("look for free space", measure).await?, ..capacity };
        let left = others.iter().try_fold(all, |left, other| left.checked_sub(other));
        Ok(left.unwrap_or_default())
    }
}

/// The machines that hold something here. One whose record is damaged holds nothing that could be counted.
pub(crate) fn held(state: &StateDir) -> io::Result<Vec<Record>> {
    let leases = state.leases()?;
    Ok(leases.into_iter().filter_map(|lease| state.load(lease).ok().flatten()).collect())
}
