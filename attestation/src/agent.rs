//! The protocol of the agent in a confidential machine: one request and one answer on each TCP connection.
//!
//! A message is its length in four bytes, big-endian, and JSON. The agent trusts no client, and no client trusts the agent beyond
//! what a report binds.

use serde::{Deserialize, Serialize};

use crate::{Blob, Claims, Digest, DiskState, Endorsements, KeyRecord, Sealed, SignedRecord, Tee, Workload};

/// Where the agent listens.
pub const PORT: u16 = 2_207;
/// A record of sixteen holders with certificates takes about a third of this.
pub const MAX_MESSAGE_BYTES: u32 = 49_152;

/// What the agent is asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Request {
    /// The answer is [`Answer::Status`].
    Status,
    /// The answer is [`Answer::Report`].
    Attest {
        /// The verifier's.
        nonce: Digest,
    },
    /// Shares for a locked disk. The answer is [`Answer::Shares`].
    Unlock {
        /// The certificates for the report of the key record.
        endorsements: Endorsements,
        /// Releases, each with its holder's place in the record from 0. Right ones are kept until the next boot.
        shares: Vec<(u8, Sealed)>,
    },
    /// For the worker of an application, once its disk is open.
    Worker(WorkerRequest),
}

/// How a host starts a worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum WorkerRequest {
    /// The answer is [`Answer::Started`].
    IsStarted,
    /// Starts the workload, once in a boot, unless artifacts are [`Answer::Missing`].
    Start(Workload),
    /// A share of the artifacts' key. The answer is [`Answer::Shares`], which says `Open` once the key is whole.
    Share {
        /// The key's record.
        record: Box<KeyRecord>,
        /// The holder's place in it, from 0.
        place: u8,
        /// Its release.
        share: Sealed,
    },
    /// The encrypted artifact of this name follows in messages of raw bytes, up to an empty one. The answer is
    /// [`Answer::Missing`].
    Artifact(String),
}

/// What the agent answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Answer {
    /// Not attested.
    Status {
        /// The state of the disk.
        disk: DiskState,
        /// The disk's key record, once it has one.
        record: Option<Box<SignedRecord>>,
    },
    /// A report that binds claims.
    Report {
        /// The claims.
        claims: Claims,
        /// The technology.
        tee: Tee,
        /// As the processor wrote it.
        report: Blob,
    },
    /// What became of shares.
    Shares {
        /// [`DiskState::Locked`] while there are too few.
        disk: DiskState,
        /// The places of the holders whose shares were wrong.
        wrong: Vec<u8>,
    },
    /// Whether the workload has started in this boot. Not attested.
    Started(bool),
    /// The artifacts that are not on the disk.
    Missing(Vec<String>),
    /// Why the request failed.
    Failed(String),
}
