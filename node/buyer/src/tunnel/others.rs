//! Leases of others on which this node's account has roles: what the way to their machines needs.

use std::{collections::HashMap, sync::Arc};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_chain::{ChainError, LeaseHistory};
use sublet_core::{Core, EngineError, error::AccessError};
use sublet_market::{LeaseState, Roles, Voucher};
use sublet_store::ChainLease;

/// Leases of others that are remembered: 2 KiB each.
const MAX_KNOWN: usize = 256;
/// How long a voucher of this node holds, seconds: it is worth nothing to others, and each costs a signature.
const VOUCHER_LIFE: u64 = 600;
/// A voucher is shown as long as it holds for so many more seconds.
const MIN_LEFT: u64 = 60;

/// What is known of leases that are not this node's.
pub struct Others {
    core: Arc<Core>,
    leases: Mutex<HashMap<B256, ChainLease>>,
    /// The latest voucher of this account for this node.
    voucher: tokio::sync::Mutex<Option<Voucher>>,
}

impl Others {
    pub(super) fn new(core: Arc<Core>) -> Self {
        Self { core, leases: Mutex::default(), voucher: tokio::sync::Mutex::default() }
    }

    /// This account's proof that this node speaks for it.
    pub async fn voucher(&self) -> Result<Voucher, ChainError> {
        let mut kept = self.voucher.lock().await;
        let least = self.core.now().saturating_add(MIN_LEFT);
        if let Some(voucher) = kept.filter(|voucher| voucher.until > least) {
            return Ok(voucher);
        }
        let account = self.core.account.maker();
        let until = self.core.now().saturating_add(VOUCHER_LIFE);
        let digest = Voucher::digest(account, self.core.node, until, &self.core.chain.domain());
        let new = Voucher { account, until, signature: self.core.account.sign_digest(digest).await? };
        *kept = Some(new);
        Ok(new)
    }

    /// A lease by what the chain says, with the roles that this account has on it. `None` where there is no such lease, or
    /// no roles are granted in this network.
    ///
    /// # Errors
    /// The lease is another's, who has granted this account nothing; or the chain does not answer.
    pub async fn lease(&self, id: B256) -> Result<Option<(ChainLease, Roles)>, EngineError> {
        let chain = &self.core.chain;
        if !chain.access().has_grants() {
            return Ok(None);
        }
        let maker = self.core.account.maker();
        let roles = chain.access().roles_of(id, maker).await?;
        let view = chain.lease(id).await?;
        if roles.is_empty() {
            return match view.state {
                LeaseState::None => Ok(None),
                // Ours, and not deep enough in the chain yet.
                _ if [view.buyer, view.provider].contains(&maker) => Ok(None),
                _ => Err(AccessError::NotGranted { id, buyer: view.buyer }.into()),
            };
        }
        let known = self.leases.lock().get(&id).cloned();
        let lease = match known {
            Some(lease) => ChainLease { view, ..lease },
            None => {
                let found = chain.history().lease_histories(vec![id]).await?.pop();
                let Some(LeaseHistory { events, .. }) = found else { return Ok(None) };
                ChainLease { id, view, changed_at: None, events, end: None }
            }
        };
        let mut known = self.leases.lock();
        if known.len() >= MAX_KNOWN {
            known.clear();
        }
        known.insert(id, lease.clone());
        Ok(Some((lease, roles)))
    }
}
