//! Usage records: providers sign them, buyers countersign or dispute them, and either may anchor them on chain.
//!
//! A provider reads a machine's counters every five minutes. The buyer compares them with what it saw. Both keep both signatures.

pub mod anchors;
mod error;
pub mod inside;
pub mod receipts;
pub mod recorder;

use alloy_primitives::B256;
use sublet_market::{Domain, usage::UsageChain};
use sublet_store::{ChainLease, Store, StoreError, UsageLog};

/// The newest record of a lease; its digest stands for all records before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UsageHead {
    /// How many records there are.
    pub count: u64,
    /// The digest of the newest.
    pub digest: B256,
    /// When the time ends that it is about, Unix seconds of chain time.
    pub until: u64,
}

/// The newest usage record that this node has of a lease, as its provider or as its buyer.
///
/// # Errors
/// The store cannot be read.
pub fn head(store: &Store, lease: B256) -> Result<Option<UsageHead>, StoreError> {
    let log = store.find::<UsageLog>(lease.as_slice())?.filter(|log| log.next > 0);
    Ok(log.map(|log| UsageHead { count: log.next, digest: log.head, until: log.until }))
}

/// All usage records of a lease, with what a third party needs to check them; `None` for a lease that is not known here.
///
/// # Errors
/// The store cannot be read.
pub fn chain(store: &Store, domain: Domain, lease: B256) -> Result<Option<UsageChain>, StoreError> {
    let Some(ChainLease { view, .. }) = store.find(lease.as_slice())? else { return Ok(None) };
    let (buyer, provider) = (view.buyer, view.provider);
    Ok(Some(UsageChain { domain, lease, buyer, provider, records: store.usage_of(lease)? }))
}
