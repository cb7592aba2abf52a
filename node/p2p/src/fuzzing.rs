//! The private readers of this module, for the fuzz targets of the crate `sublet-fuzz`. Each takes bytes as a
//! peer sends them; what is read is written again, so that a target can compare. Not part of the node's
//! interface.

use std::{io, sync::Arc, time::Instant};

use alloy_primitives::{Address, B256};
use libp2p::{Multiaddr, PeerId, core::ConnectedPoint};
use sublet_market::{Domain, Shard, codec};

use super::{
    NoOrders, address,
    attestations::AttestationCodec,
    bootstrap,
    credentials::CredentialCodec,
    peer_store::{PeerStore, Stored},
    trade::TradeCodec,
    validation::{OrderChecker, Outcome},
};
use crate::round_trip::{request_again, response_again};

pub use super::sync::fuzzing::{answer, conversation, converse, sync_request, sync_response};

/// A request of `/sublet/trade/1` from the wire, `step` bytes at a time.
///
/// # Errors
/// What breaks the protocol.
pub fn trade_request(wire: &[u8], step: usize) -> io::Result<Vec<u8>> {
    request_again(&mut TradeCodec::default(), wire, step)
}

/// An answer of `/sublet/trade/1` from the wire, `step` bytes at a time.
///
/// # Errors
/// What breaks the protocol.
pub fn trade_response(wire: &[u8], step: usize) -> io::Result<Vec<u8>> {
    response_again(&mut TradeCodec::default(), wire, step)
}

/// A request of `/sublet/credentials/1` from the wire, `step` bytes at a time.
///
/// # Errors
/// What breaks the protocol.
pub fn credential_request(wire: &[u8], step: usize) -> io::Result<Vec<u8>> {
    request_again(&mut CredentialCodec::default(), wire, step)
}

/// An answer of `/sublet/credentials/1` from the wire, `step` bytes at a time.
///
/// # Errors
/// What breaks the protocol.
pub fn credential_response(wire: &[u8], step: usize) -> io::Result<Vec<u8>> {
    response_again(&mut CredentialCodec::default(), wire, step)
}

/// A request of `/sublet/attestations/1` from the wire, `step` bytes at a time.
///
/// # Errors
/// What breaks the protocol.
pub fn attestation_request(wire: &[u8], step: usize) -> io::Result<Vec<u8>> {
    request_again(&mut AttestationCodec::default(), wire, step)
}

/// An answer of `/sublet/attestations/1` from the wire, `step` bytes at a time.
///
/// # Errors
/// What breaks the protocol.
pub fn attestation_response(wire: &[u8], step: usize) -> io::Result<Vec<u8>> {
    response_again(&mut AttestationCodec::default(), wire, step)
}

/// What the first check of an order from gossip finds: its signer and digest, or the fault for which it is rejected.
///
/// # Errors
/// The fault.
pub fn gossip(domain: Domain, data: &[u8]) -> Result<(Address, B256), String> {
    let validator = OrderChecker::new(domain, Arc::new(NoOrders));
    // On the topic that it belongs to, or on the one that everybody follows.
    let shard = codec::decode_order(data).map_or(Shard::MAIN, |message| Shard::of(&message));
    let first = validator.check(data, shard);
    let again = validator.check(data, shard);
    match (first, again) {
        (Outcome::Valid(order), Outcome::Duplicate) => Ok((order.signer, order.digest)),
        (Outcome::Invalid(fault), Outcome::Invalid(_)) => Err(fault.to_string()),
        (Outcome::Unknown(version), Outcome::Unknown(_)) => Err(version.to_string()),
        (first, again) => unreachable!("judged {first:?}, then {again:?}"),
    }
}

/// The addresses worth dialling of those that a peer says it has, which came to us from `seen_at`.
pub fn dialable(said: Vec<Multiaddr>, seen_at: &Multiaddr) -> Vec<Multiaddr> {
    let seen_at =
        ConnectedPoint::Listener { local_addr: Multiaddr::empty(), send_back_addr: seen_at.clone() };
    said.into_iter()
        .filter(|said| address::is_credible(said, &seen_at))
        .take(address::MAX_ADDRESSES)
        .collect()
}

/// A peer's agent string, fit for a terminal.
pub fn agent(text: &str) -> String {
    address::clean_agent(text)
}

/// Whom an address names.
pub fn named_peer(address: &Multiaddr) -> Option<PeerId> {
    bootstrap::peer_of(address)
}

/// The file of known peers with one more peer, or nothing if it is not a list of peers.
pub fn peers(text: &str, capacity: usize, met: PeerId, addresses: Vec<Multiaddr>) -> Option<String> {
    let stored: Vec<Stored> = serde_json::from_str(text).ok()?;
    let now = Instant::now();
    let mut store = PeerStore::new(stored, capacity, now);
    store.met(met, addresses, u64::MAX, false, now);
    store.changes(now)
}
