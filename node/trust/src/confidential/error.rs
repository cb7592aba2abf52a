//! Why something cannot be done with a confidential machine.

use std::io;

use alloy_primitives::B256;
use sublet_attestation::{LaunchError, Refusal, ReleaseError, agent};
use sublet_core::error::{Kind, ServiceError};

/// Messages for this node's user end with the remedy. The others go to peers.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum ConfidentialError {
    #[error("no report of tee={kind} can be verified: require tee=sev-snp")]
    UnknownTee { kind: String },
    #[error("a confidential machine cannot migrate: rent another one, and copy the data with `sublet cp`")]
    Migration,
    #[error(
        "only a machine of the same kind opens that disk: revive it with the traits and login keys that it had"
    )]
    OtherDisk,
    #[error("a confidential machine cannot mount volumes: rent it without them")]
    Volumes,
    #[error(
        "a confidential machine has no uptime promise, as its key holders decide when it is back: rent it without one"
    )]
    Uptime,
    #[error(
        "that snapshot has the former key holders, and would stay locked without {0}: start those nodes first"
    )]
    FormerHolders(String),
    #[error(
        "the disk would stay locked without the key holders {0}: start those nodes, or run `sublet lease key-holders` first"
    )]
    HoldersDown(String),
    #[error("too few key holders have answered for an hour: rent the machine again, with other holders")]
    HoldersGone,
    #[error("a confidential machine runs only scripts as user data: begin it with #!")]
    UserData,
    #[error(
        "this node delivers the variables, files and user data of a confidential machine by ssh: add its own key to the login keys"
    )]
    NoLoginKey,
    #[error("cannot compute the measurement of the image {image}: {why}")]
    Measure { image: String, why: io::Error },
    #[error("the key holder {given:?} is no node's peer id: `sublet node status` on that node shows it")]
    HolderId { given: String },
    #[error("the key holder {peer} cannot be used: {why}; name another one, or try again")]
    Holder { peer: String, why: String },
    #[error("the machine's own provider cannot hold its key: name another holder")]
    ProviderHolds,
    #[error(transparent)]
    Quorum(#[from] LaunchError),
    #[error("the machine of lease {lease} is not confidential: rent one with `sublet rent --confidential`")]
    NotConfidential { lease: B256 },
    #[error("the machine has failed its attestation: {0}")]
    Refused(#[from] Refusal),
    #[error("the machine has failed its attestation: its report is for another {0}")]
    Another(&'static str),
    #[error(
        "the machine's disk has not opened, and may have been changed: reboot it, and if that fails, restore a snapshot"
    )]
    Damaged,
    #[error("the machine is still opening its disk")]
    Opening,
    #[error(
        "the machine's {what} is locked, with {got} of the {needed} shares that it needs ({why}): start its key holders' nodes"
    )]
    Locked { what: &'static str, got: usize, needed: u8, why: String },
    #[error("{0}")]
    Unreachable(String),
    #[error("{0}")]
    Declined(String),
    #[error("unexpected response from a peer or a machine")]
    Unexpected,
    #[error("cannot get the processor's certificates: {0}")]
    Certificates(FetchError),
    #[error("the node holds no keys for others: its owner can set confidential.hold_keys = true")]
    HoldsNone,
    #[error("this node cannot read its own key")]
    NodeKey,
    #[error(transparent)]
    Release(#[from] ReleaseError),
    #[error("this node sells no machines")]
    SellsNone,
    #[error("no trial machine of that image has been attested here")]
    NoTrial,
    #[error("no confidential machine of yours runs here under this lease")]
    NotYours,
    #[error("its application does not assign this worker to that slot")]
    NotAssigned,
    #[error("its host has not recorded this boot on chain")]
    NotRecorded,
    #[error("this node cannot read that application from its chain")]
    ApplicationUnread,
    #[error(
        "it has booted {0} times in this epoch, and each boot costs gas: it gets its keys in the next epoch"
    )]
    TooManyBoots(u32),
    #[error("the artifact {name} is not installed: {why}")]
    Artifact { name: String, why: FetchError },
    #[error("the machine has not started its workload")]
    NotStarted,
    #[error("the machine has only {vcpus} vCPU and {memory_mib} MiB")]
    TooSmall { vcpus: u32, memory_mib: u64 },
    #[error("this host's machine would get no key: {0}")]
    UnfitHost(Refusal),
}

/// Why certificates or a worker's artifact are not there.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum FetchError {
    #[error("the key service was asked a moment ago")]
    Throttled,
    #[error("it is on IPFS, and orchestrator.ipfs_gateway is not set")]
    NoIpfsGateway,
    #[error(transparent)]
    Download(#[from] io::Error),
    #[error(transparent)]
    Invalid(#[from] Refusal),
    #[error(transparent)]
    Upload(Box<ConfidentialError>),
}

/// Why no host can run a group that requires a `tee`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum SealError {
    #[error("it is not sealed: run `sublet infra seal`, and import the result")]
    Unsealed,
    #[error("its seal is unreadable: run `sublet infra seal` again")]
    Unreadable,
    #[error("it was sealed for another application: run `sublet infra seal` for this one")]
    OtherApplication,
    #[error(
        "its seal does not match its {0}: make the change in the unsealed document, and run `sublet infra seal` again"
    )]
    Changed(&'static str),
    #[error("no report of its tee can be verified: write kind: sev-snp")]
    Kind,
    #[error(
        "it cannot boot an image from a URL: write image: confidential, and ship files as encrypted artifacts"
    )]
    Image,
    #[error("its host cannot log in for `command` and `work` tests: use `tcp` or `http`")]
    Tests,
    #[error("it runs only scripts as user data: begin it with #!")]
    UserData,
    #[error("port {} is its agent's: choose another", agent::PORT)]
    Port,
    #[error("it cannot have GPUs: remove them")]
    Gpus,
    #[error(
        "its user data and variables exceed {} bytes: move them into an artifact",
        agent::MAX_MESSAGE_BYTES
    )]
    TooLarge,
}

impl SealError {
    /// As a sentence about a group.
    #[must_use]
    pub fn about(self, group: &str) -> String {
        format!("no host can run the confidential group {group}, as {self}")
    }
}

impl ServiceError for ConfidentialError {
    fn kind(&self) -> Kind {
        match self {
            Self::Opening
            | Self::Locked { .. }
            | Self::Unreachable(_)
            | Self::Declined(_)
            | Self::Unexpected
            | Self::Certificates(_)
            | Self::TooManyBoots(_)
            | Self::Artifact { .. }
            | Self::Holder { .. } => Kind::Unavailable,
            Self::Refused(_) | Self::Another(_) | Self::Damaged => Kind::Refused,
            Self::NodeKey => Kind::Internal,
            _ => Kind::Invalid,
        }
    }
}
