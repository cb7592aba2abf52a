//! What validators said of the machines of this node's leases, where not all said that they were up.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use sublet_market::sla::SignedAttestation;

use super::row;

/// The attestations of one slot of a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attested {
    /// The lease's id.
    pub lease: B256,
    /// The slot's first second.
    pub slot: u64,
    /// Validators with what they signed, in the order in which it came; two of one that has contradicted itself.
    pub votes: Vec<(Address, SignedAttestation)>,
}

impl Attested {
    /// The key of a slot: those of a lease lie together, in their order.
    #[must_use]
    pub fn key_of(lease: B256, slot: u64) -> Vec<u8> {
        [lease.as_slice(), &slot.to_be_bytes()].concat()
    }

    /// Two different words of one validator on this slot.
    #[must_use]
    pub fn contradiction(&self) -> Option<(Address, SignedAttestation, SignedAttestation)> {
        self.votes.iter().enumerate().find_map(|(at, (validator, one))| {
            let mut later = self.votes.iter().skip(at + 1);
            later.find(|(other, _)| other == validator).map(|(_, other)| (*validator, *one, *other))
        })
    }
}

row!(Attested, "attested", |row| Attested::key_of(row.lease, row.slot));
