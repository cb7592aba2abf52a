//! What is said when a machine moves from one provider to another, on streams of `/sublet/migrate/1`.
//!
//! ```text
//!   the buyer's node ── Order ─▶ the taker's      the buyer's word that the machine of a lease goes on in another; or OrderLive
//!   the taker's      ── Pack ──▶ the giver's      stops the machine, and makes a parcel of it
//!                    ── Fetch ─▶                  the parcel, from some byte on, in hashed blocks
//!                    ── Live, Disk, Memory ▶      instead of both: the machine runs until the last of it has left
//!                    ── Progress ▶                how far that is
//!                    ── Release ▶                 the giver signs that it never starts the machine again
//!                    ── Sign ──▶                  and what both then put on record
//!   the giver's      ── Evacuate ▶ the buyer's    asks for an order: its host is about to go
//!                    ── Replace ─▶                the machine is about to go, and cannot move: it is rented anew
//! ```
//!
//! Each stream carries one request and its answer: JSON behind its length in four bytes, big-endian. So whatever was cut off
//! is asked for again.

use std::fmt;

use alloy_primitives::{B256, B512, keccak256};
use serde::{Deserialize, Serialize};

use crate::{Domain, OrderSignature};

/// Longest request or answer, in bytes: far more than any has.
pub const MAX_MOVE_MESSAGE_BYTES: u32 = 8_192;
/// Bytes of a block, but for the last one.
pub const MOVE_BLOCK_BYTES: usize = 1 << 20;

/// Keeps these signatures apart from all others that a node's key makes.
const ORDER: &[u8] = b"sublet move 1";
/// The same for the giver's statement, which an account signs.
const RELEASE: &[u8] = b"sublet release 1";

/// The word of a machine's buyer, signed by its node, that the machine moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MoveOrder {
    /// The lease that the machine leaves.
    pub from: B256,
    /// The lease that it goes on in.
    pub to: B256,
    /// The node that runs it now.
    pub giver: B256,
    /// The node that is to run it.
    pub taker: B256,
    /// Of the buyer's node, ed25519 (RFC 8032), over [`MoveOrder::signed`].
    pub signature: B512,
}

impl MoveOrder {
    /// What the buyer's node signs.
    #[must_use]
    pub fn signed(from: B256, to: B256, giver: B256, taker: B256) -> Vec<u8> {
        [ORDER, from.as_slice(), to.as_slice(), giver.as_slice(), taker.as_slice()].concat()
    }
}

/// A machine that stands still, as one file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Packed {
    /// Its length.
    pub bytes: u64,
    /// Its SHA-256.
    pub sha256: B256,
}

/// The giver's statement that it never starts the machine again, unless the lease that it goes on in never begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Release {
    /// How the machine left.
    pub left: Left,
    /// Of the giver's account, or an operator of it, over [`Left::digest`].
    pub signature: OrderSignature,
    /// For how long a machine had stood still by then that ran until the end, milliseconds; its giver's word. 0 for others.
    #[serde(default)]
    pub still_ms: u64,
}

/// What a machine is to the host that runs it. Where two hosts differ in it, a machine cannot go over while it runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Form {
    /// The hypervisor, with the series of its releases.
    pub engine: String,
    /// The processor that machines see.
    pub processor: String,
    /// The digest of the image that the machine stands on.
    pub image: String,
    /// Processors.
    pub vcpus: u32,
    /// Memory, MiB.
    pub memory_mib: u32,
    /// Disk, GiB.
    pub disk_gib: u32,
}

impl Form {
    /// The first thing in which the machine would be another one there.
    #[must_use]
    pub fn difference(&self, there: &Self) -> Option<String> {
        let size =
            |form: &Self| format!("{} vCPU, {} MiB, {} GiB", form.vcpus, form.memory_mib, form.disk_gib);
        let both = [
            ("hypervisor", self.engine.clone(), there.engine.clone()),
            ("processor", self.processor.clone(), there.processor.clone()),
            ("image", self.image.clone(), there.image.clone()),
            ("size", size(self), size(there)),
        ];
        let (what, here, there) = both.into_iter().find(|(_, here, there)| here != there)?;
        let (here, there) = (crate::clean_text(&here), crate::clean_text(&there));
        Some(format!("the {what} here is {here}, and there {there}: the machine cannot move while it runs"))
    }
}

/// A machine that is on its way while it runs.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Traveller {
    /// The first lease that it ran in.
    pub machine: B256,
    /// The secret of its ssh host key.
    pub host_key: B256,
    /// How many bytes of disk and memory there are, about.
    pub bytes: u64,
}

impl fmt::Debug for Traveller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Traveller")
            .field("machine", &self.machine)
            .field("bytes", &self.bytes)
            .finish_non_exhaustive()
    }
}

/// How a machine left its provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Left {
    /// The first lease that it ran in, by which it is known for ever.
    pub machine: B256,
    /// When it stood still, Unix seconds of chain time.
    pub stopped_at: u64,
    /// Digest of the last usage record that its giver had signed by then, which stands for all before it; zero where the backend
    /// counts nothing.
    pub performance: B256,
    /// What it had cost at its giver's by then: see [`charge`].
    pub charge: B256,
}

impl Left {
    /// What the giver signs: which machine it lets go, in which state, and to whom.
    #[must_use]
    pub fn digest(&self, domain: &Domain, order: &MoveOrder, sha256: B256) -> B256 {
        let (market, time) = (domain.separator(), self.stopped_at.to_be_bytes());
        let parts = [
            RELEASE,
            market.as_slice(),
            order.from.as_slice(),
            order.to.as_slice(),
            order.taker.as_slice(),
            sha256.as_slice(),
            self.machine.as_slice(),
            self.performance.as_slice(),
            self.charge.as_slice(),
            &time,
        ];
        keccak256(parts.concat())
    }
}

/// What a lease had cost when its machine stopped, as a hash: keccak-256 of the same usage record's digest, the rate (base units a
/// second), the second of the activation and that of the stop, the last three in eight bytes each, big-endian. These can be read
/// off the chain.
#[must_use]
pub fn charge(usage: B256, rate: u64, started_at: u64, stopped_at: u64) -> B256 {
    let times = [rate, started_at, stopped_at].map(u64::to_be_bytes);
    keccak256([usage.as_slice(), times.as_flattened()].concat())
}

/// A move as both providers put it on record: the EIP-712 struct of the contract `Migrations`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Migration {
    /// The first lease that the machine ran in.
    pub machine: B256,
    /// The lease that it left.
    pub from_lease: B256,
    /// The lease that it went on in.
    pub to_lease: B256,
    /// What its buyer wants of whoever runs it: hashStruct of the new bid's spec.
    pub constraints: B256,
    /// When it stood still, Unix seconds of chain time.
    pub stopped_at: u64,
    /// When it ran again; 0 in a record that counts only together with the activation of `to_lease`, and gets the time of that.
    pub started_at: u64,
    /// See [`Left::performance`].
    pub performance: B256,
    /// See [`charge`].
    pub charge: B256,
}

/// What is asked for on a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum MoveRequest {
    /// To the taker, by the buyer: take the machine, which stands still on its way.
    Order(MoveOrder),
    /// The same while it runs.
    OrderLive {
        /// The buyer's word.
        order: MoveOrder,
        /// Whether it may stand still where that does not work.
        or_cold: bool,
    },
    /// To the giver: let the machine leave while it runs.
    Live {
        /// The buyer's word.
        order: MoveOrder,
        /// What the machine would be at the taker's.
        form: Form,
    },
    /// To the giver: its disk. Behind the answer, the giver's QEMU speaks to the taker's as an nbd client.
    Disk {
        /// The buyer's word.
        order: MoveOrder,
    },
    /// To the giver: its memory, as QEMU's migration stream, behind the answer. The machine stands still at its end.
    Memory {
        /// The buyer's word.
        order: MoveOrder,
    },
    /// To the giver: how far it is with a machine that runs.
    Progress {
        /// The buyer's word.
        order: MoveOrder,
    },
    /// To the giver: stop the machine, and pack it. Asked again until it is packed.
    Pack {
        /// The buyer's word.
        order: MoveOrder,
        /// The digest of the image that the taker has: the machine stands on the same one, or stays where it is.
        image: String,
        /// The size of the disk that it is to have there, GiB.
        disk_gib: u32,
    },
    /// To the giver: the parcel. Blocks follow the answer.
    Fetch {
        /// The buyer's word.
        order: MoveOrder,
        /// How many bytes of it are there already.
        have: u64,
    },
    /// To the giver: the whole machine is here, let go of it.
    Release {
        /// The buyer's word.
        order: MoveOrder,
        /// What is here: of a machine that ran until now, the stream of its memory.
        sha256: B256,
    },
    /// To the giver: put your name to the record.
    Sign {
        /// The buyer's word.
        order: MoveOrder,
        /// The record.
        migration: Migration,
    },
    /// To the buyer: take the machine of this lease elsewhere, if you have allowed that.
    Evacuate {
        /// The lease.
        lease: B256,
    },
    /// To the buyer: the cloud takes the machine of this lease back, and it cannot move. Rent its like elsewhere, if you have
    /// allowed evacuation.
    Replace {
        /// The lease.
        lease: B256,
    },
}

/// How far a machine is on its way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MoveProgress {
    /// Bytes that were copied.
    pub copied: u64,
    /// Bytes that are left. A machine that runs makes them more by writing.
    pub left: u64,
    /// Which round over its memory this is; 0 while only its disk is copied.
    pub round: u64,
}

impl MoveProgress {
    /// Of a copy of `all` bytes that is made once.
    #[must_use]
    pub const fn of(copied: u64, all: u64) -> Self {
        Self { copied, left: all.saturating_sub(copied), round: 0 }
    }
}

impl fmt::Display for MoveProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (copied, left) = (self.copied >> 20, self.left.div_ceil(1 << 20));
        write!(f, "the machine is on its way: {copied} MiB are copied, {left} MiB are left")?;
        if self.round > 0 {
            write!(f, ", in round {} over its memory", self.round)?;
        }
        Ok(())
    }
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum MoveAnswer {
    /// It is on disk.
    Noted,
    /// The machine is being stopped or packed.
    Packing,
    /// It is packed.
    Packed(Packed),
    /// It leaves while it runs.
    Travels(Traveller),
    /// It is so far.
    Progress(MoveProgress),
    /// It is let go.
    Released(Release),
    /// The giver's signature of the record.
    Signed(OrderSignature),
    /// Not now, and why.
    NotNow(String),
    /// Never, and why.
    Refused(String),
}

impl fmt::Display for MoveAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotNow(why) | Self::Refused(why) => f.write_str(&crate::clean_text(why)),
            _ => f.write_str("an answer to another question"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::domain;

    #[test]
    fn a_machine_that_would_be_another_one_there_is_told_why_it_stays() {
        let here = Form {
            engine: "QEMU 7.2".into(),
            processor: "Some CPU".into(),
            image: "sha256:1".into(),
            vcpus: 1,
            memory_mib: 256,
            disk_gib: 1,
        };
        assert_eq!(here.difference(&here), None);
        let why = here.difference(&Form { processor: "Another CPU".into(), ..here.clone() }).unwrap();
        assert!(why.contains("processor here is Some CPU, and there Another CPU"), "{why}");
        let why = here.difference(&Form { memory_mib: 512, ..here.clone() }).unwrap();
        assert!(why.contains("256 MiB") && why.contains("512 MiB"), "{why}");
    }

    #[test]
    fn every_part_of_what_is_signed_counts() {
        let word = B256::repeat_byte;
        let signed = |a, b, c, d| MoveOrder::signed(word(a), word(b), word(c), word(d));
        let order = [signed(9, 2, 3, 4), signed(1, 9, 3, 4), signed(1, 2, 9, 4), signed(1, 2, 3, 9)];
        assert!(order.iter().all(|other| *other != signed(1, 2, 3, 4)));
        let order = |from, to, taker| MoveOrder {
            from: word(from),
            to: word(to),
            giver: word(3),
            taker: word(taker),
            signature: B512::ZERO,
        };
        let left = Left { machine: word(1), stopped_at: 6, performance: word(2), charge: word(3) };
        let digest = |order: &MoveOrder, what, left: Left| left.digest(&domain(), order, word(what));
        let one = digest(&order(1, 2, 4), 5, left);
        let others = [
            digest(&order(9, 2, 4), 5, left),
            digest(&order(1, 9, 4), 5, left),
            digest(&order(1, 2, 9), 5, left),
            digest(&order(1, 2, 4), 9, left),
            digest(&order(1, 2, 4), 5, Left { machine: word(9), ..left }),
            digest(&order(1, 2, 4), 5, Left { stopped_at: 9, ..left }),
            digest(&order(1, 2, 4), 5, Left { performance: word(9), ..left }),
            digest(&order(1, 2, 4), 5, Left { charge: word(9), ..left }),
        ];
        assert!(others.iter().all(|other| *other != one));
    }
}
