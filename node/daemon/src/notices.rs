//! What both parties of a lease are told while its machine is isolated, or is being taken back.

use alloy_primitives::B256;
use sublet_core::incidents::MACHINE_INTERRUPTED;
use sublet_store::{Incident, Purchase, Reclaimable, Store, StoreError};

/// For the provider.
pub(crate) const RECLAIMING: &str = "this node takes it back once its notice has run out";

/// For the provider.
pub(crate) const ISOLATING: &str =
    "it is isolated: only its buyer reaches it, and its disk cannot be revived after the end";
/// For the buyer.
pub(crate) const ISOLATED: &str = "its provider has isolated it from the network, and it is still billed; you can log in \
                                   and save its data, but its disk cannot be revived after the end";

/// Whether an incident reports a purchase's notice, and is not acknowledged.
pub(crate) fn is_reported(store: &Store, purchase: &Purchase) -> Result<bool, StoreError> {
    Ok(store.get::<Incident>(&incident_key(purchase))?.is_some())
}

/// What that incident advises, also after its acknowledgement.
pub(crate) fn remedy(store: &Store, purchase: &Purchase) -> Option<String> {
    Some(store.find::<Incident>(&incident_key(purchase)).ok()??.remedy)
}

fn incident_key(purchase: &Purchase) -> Vec<u8> {
    Incident::key_of(MACHINE_INTERRUPTED, &purchase.id.to_string())
}

/// Whether this node is taking back a lease that it has sold.
pub(crate) fn is_reclaiming(store: &Store, id: B256) -> Result<bool, StoreError> {
    Ok(store.get::<Reclaimable>(id.as_slice())?.is_some_and(|one| one.is_wanted))
}
