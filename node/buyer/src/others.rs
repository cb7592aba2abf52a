//! Leases of others on which this node's account has roles: what the way to their machines needs.

use std::{collections::HashMap, sync::Arc};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_chain::{ChainError, LeaseHistory};
use sublet_core::{
    Core, EngineError,
    error::{AccessError, LeaseError},
};
use sublet_market::{LeaseState, Roles, Voucher};
use sublet_store::ChainLease;

use super::Buyer;

/// Leases of others that are remembered: 2 KiB each.
const MOST_KNOWN: usize = 256;
/// A voucher is shown as long as it holds for so many more seconds.
const LEAST_LEFT: u64 = 60;

/// What is known of leases that are not this node's.
pub(super) struct Others {
    core: Arc<Core>,
    leases: Mutex<HashMap<B256, ChainLease>>,
    /// This account's word for this node.
    voucher: tokio::sync::Mutex<Option<Voucher>>,
}

impl Others {
    pub(super) fn new(core: Arc<Core>) -> Self {
        Self { core, leases: Mutex::default(), voucher: tokio::sync::Mutex::default() }
    }

    pub(super) async fn voucher(&self) -> Result<Voucher, ChainError> {
        let mut kept = self.voucher.lock().await;
        let least = self.core.now().saturating_add(LEAST_LEFT);
        if let Some(voucher) = kept.filter(|voucher| voucher.until > least) {
            return Ok(voucher);
        }
        let new = self.core.vouch().await?;
        *kept = Some(new);
        Ok(new)
    }

    /// A lease by what the chain says, with the roles that this account has on it. `None` where there is no such lease, or
    /// no roles are granted in this network.
    pub(crate) async fn lease(&self, id: B256) -> Result<Option<(ChainLease, Roles)>, EngineError> {
        let chain = &self.core.chain;
        if !chain.has_grants() {
            return Ok(None);
        }
        let maker = self.core.account.maker();
        let (roles, view) = (chain.roles_of(id, maker).await?, chain.lease(id).await?);
        if roles.is_empty() {
            return match view.state {
                LeaseState::None => Ok(None),
                // Ours, and not deep enough in the chain yet.
                _ if [view.buyer, view.provider].contains(&maker) => Ok(None),
                _ => Err(AccessError::NotGranted { id, buyer: view.buyer }.into()),
            };
        }
        let known = self.known().get(&id).cloned();
        let lease = match known {
            Some(lease) => ChainLease { view, ..lease },
            None => {
                let found = chain.lease_histories(vec![id]).await?.pop();
                let Some(LeaseHistory { events, .. }) = found else { return Ok(None) };
                ChainLease { id, view, changed_at: None, events, end: None }
            }
        };
        let mut known = self.known();
        if known.len() >= MOST_KNOWN {
            known.clear();
        }
        known.insert(id, lease.clone());
        Ok(Some((lease, roles)))
    }

    fn known(&self) -> parking_lot::MutexGuard<'_, HashMap<B256, ChainLease>> {
        self.leases.lock()
    }
}

pub(super) fn no_lease(id: B256) -> EngineError {
    LeaseError::NoneStarted { id }.into()
}

impl Buyer {
    /// This account's proof that this node speaks for it.
    pub async fn voucher(&self) -> Result<Voucher, ChainError> {
        self.tunnels.others.voucher().await
    }

    /// Another's lease on which this account has roles, and which; `None` where there is no such lease.
    ///
    /// # Errors
    /// The lease is another's, who has granted this account nothing; or the chain does not answer.
    pub async fn lease_of_another(&self, id: B256) -> Result<Option<(ChainLease, Roles)>, EngineError> {
        self.tunnels.others.lease(id).await
    }
}
