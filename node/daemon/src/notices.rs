//! What both parties of an interruptible lease are told while it is being taken back.

use alloy_primitives::B256;
use sublet_engine::incidents::MACHINE_INTERRUPTED;
use sublet_market::amount::format_duration;
use sublet_store::{Incident, Purchase, Reclaimable, Store, StoreError};

/// For the provider.
pub(crate) const RECLAIMING: &str = "this node takes it back once its notice has run out";

/// For the buyer, of a notice that ends at `end`. Both times are chain time.
pub fn notice_text(end: u64, now: u64) -> String {
    let when = match end.saturating_sub(now) {
        0 => "at any moment".to_owned(),
        left => format!("in {}", format_duration(left)),
    };
    format!("its provider has given notice, and may take it back {when}")
}

/// The incident that reports a purchase's notice, until it is acknowledged.
pub(crate) fn incident_of(store: &Store, purchase: &Purchase) -> Result<Option<Incident>, StoreError> {
    store.get(&Incident::key_of(MACHINE_INTERRUPTED, &purchase.id.to_string()))
}

/// Whether this node is taking back a lease that it has sold.
pub(crate) fn is_reclaiming(store: &Store, id: B256) -> Result<bool, StoreError> {
    Ok(store.get::<Reclaimable>(id.as_slice())?.is_some_and(|one| one.is_wanted))
}
