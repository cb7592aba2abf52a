//! Data formats and pure functions that the command line shares with the node. None of them opens a home or a connection.

pub(crate) use sublet_buyer::{
    NET_PORT,
    quoter::{far_above_market, median, why_unacceptable},
    units,
};
pub(crate) use sublet_chain::{Grant, bond_to_buyer};
pub(crate) use sublet_core::{
    ledger::cost::{Cost, Renewal, price, promise_of},
    transfer,
};
pub(crate) use sublet_daemon::{
    bill::{LeaseEarnings, Month},
    conditions::condition,
    text::{choices, delivered, describe, is_storage, time},
};
pub(crate) use sublet_keys::sealed;
pub(crate) use sublet_p2p::node_key;
pub(crate) use sublet_store::{AuditEntry, AuditEvent, Ending, SCHEMA_VERSION, audit_digest, check_audit};

/// Whether no other computer reaches this address of a peer.
pub(crate) fn is_local(address: &libp2p::Multiaddr) -> bool {
    sublet_p2p::reach_of(address) <= sublet_base::reach::Reach::Host
}
