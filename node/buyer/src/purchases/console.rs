//! The machine's last console lines, fetched from its provider; kept when the lease is over.

use alloy_primitives::B256;
use sublet_core::{EngineError, error::AccessError};
use sublet_market::{TradeRequest, TradeResponse};
use sublet_p2p::P2p;
use sublet_store::{ChainLease, Purchase};

use super::{Purchases, require_machine};

impl Purchases {
    /// The last console lines of a lease of ours: the kept ones after its end, the provider's before.
    pub async fn console(&self, id: B256) -> Result<Vec<String>, EngineError> {
        let purchase = self.core.store.find::<Purchase>(id.as_slice())?;
        purchase.iter().try_for_each(require_machine)?;
        let kept = purchase.map(|purchase| purchase.console).unwrap_or_default();
        if kept.is_empty() { self.ask_console(id).await } else { Ok(kept) }
    }

    /// Keeps what can be had: whether or not the provider still answers, the lease is over.
    pub(crate) async fn keep_console(&self, id: B256) -> Result<(), EngineError> {
        match self.ask_console(id).await {
            Ok(console) => self.update(id, |p| p.console = console),
            Err(error) => {
                tracing::debug!(lease = %id, %error, "cannot fetch the last console lines");
                Ok(())
            }
        }
    }

    async fn ask_console(&self, id: B256) -> Result<Vec<String>, EngineError> {
        let lease = self.core.store.find::<ChainLease>(id.as_slice())?;
        fetch_console(&self.core.p2p, id, lease.and_then(|lease| lease.provider_node())).await
    }
}

/// Asks `provider`, the node of a lease's provider, for the machine's last console lines. `p2p` is the node that signed
/// the bid: nobody else is told.
///
/// # Errors
/// The provider's node is not known, does not answer, or says no.
pub async fn fetch_console(p2p: &P2p, id: B256, provider: Option<B256>) -> Result<Vec<String>, EngineError> {
    let node = provider.ok_or(AccessError::ConsoleProviderUnknown { id })?;
    let unavailable = |why: &str| EngineError::from(AccessError::Console { why: why.to_owned() });
    match p2p.request(node, Vec::new(), TradeRequest::Console { lease: id }).await {
        Ok(TradeResponse::Console(lines)) => Ok(lines),
        Ok(TradeResponse::Declined(no)) => Err(unavailable(&no.to_string())),
        Ok(_) => Err(unavailable("its answer is invalid")),
        Err(error) => Err(unavailable(&error.to_string())),
    }
}
