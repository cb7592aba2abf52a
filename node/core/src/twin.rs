//! A second node with this one's identity, somewhere else: a copied home. Both would serve the same leases.
//!
//! libp2p connects nobody with a peer of its own name, and whoever is connected with one of the two passes on to it
//! nothing that the other one says. But both read the orders of all out of peers' books, and both follow one chain. An
//! offer and a lease name the nodes of their parties, and a node has on disk what it signs before anybody hears of it:
//! what is not there was signed by the other one.

use alloy_primitives::{Address, B256};
use sublet_market::{LoggedEvent, MarketEvent, OrderMessage, reserved::PRIVATE_SERIES};
use sublet_store::{ChainLease, OfferTemplate, Promise, Purchase, StoreError};

use super::Core;

/// Says so if an event opens a lease that this node's identity has agreed to, and this node has not.
pub(crate) fn check_event(core: &Core, logged: &LoggedEvent) -> Result<(), StoreError> {
    let MarketEvent::LeaseOpened { id, buyer, provider, buyer_node, provider_node, .. } = &logged.event
    else {
        return Ok(());
    };
    // What is older than this process may be missing because the store was lost.
    if !core.seen.has_followed(logged.timestamp) {
        return Ok(());
    }
    let us = (core.account.maker(), core.node);
    let sold = (*provider, *provider_node) == us && is_unknown::<Promise>(core, id)?;
    let bought = (*buyer, *buyer_node) == us && is_unknown::<Purchase>(core, id)?;
    if sold || bought {
        report(core, "agreed to a lease", id);
    }
    Ok(())
}

/// Says so if a peer brings an offer that this node's identity has signed, and this node has not.
pub fn check_order(core: &Core, message: &OrderMessage, digest: &B256, signer: Address) {
    let OrderMessage::Offer(signed) = message else { return };
    let offer = &signed.order;
    let us = (core.account.maker(), core.account.key(), core.node);
    // Its number is the time of its signature, in milliseconds.
    if (offer.provider, signer, offer.node) != us
        || offer.series == PRIVATE_SERIES
        || !core.seen.has_followed(offer.seq / 1_000)
    {
        return;
    }
    // A store that cannot be read stops the node elsewhere.
    let Ok(template) = core.store.find::<OfferTemplate>(&offer.series.to_be_bytes()) else { return };
    if template.is_none_or(|template| offer.seq > template.seq) {
        report(core, "signed an offer", digest);
    }
}

fn report(core: &Core, deed: &str, digest: &B256) {
    tracing::error!(
        %digest,
        node = %core.node,
        "ANOTHER NODE RUNS WITH THIS NODE'S IDENTITY: it has {deed} that this one knows nothing of. Is there a copy of this \
         home on another host? Stop one of them at once, as both serve the same leases; for a second node run `sublet init`"
    );
}

fn is_unknown<R: sublet_store::Row>(core: &Core, id: &B256) -> Result<bool, StoreError> {
    Ok(core.store.find::<R>(id.as_slice())?.is_none())
}

/// Whether a lease of ours without a promise may be the other one's to serve. `has_followed` tells whether this process
/// has followed the chain since before a time.
pub fn may_be_served(lease: &ChainLease, has_followed: impl Fn(u64) -> bool) -> bool {
    // Its events are written down a moment after the lease itself.
    lease.opening().is_none_or(|logged| has_followed(logged.timestamp))
}
