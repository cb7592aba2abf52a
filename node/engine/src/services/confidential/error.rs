//! Why something cannot be done with a confidential machine.

use alloy_primitives::B256;
use sublet_attestation::{LaunchError, Refusal, ReleaseError};

use crate::error::{Kind, ServiceError};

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
    #[error("a confidential machine runs only scripts as user data: begin it with #!")]
    UserData,
    #[error(
        "this node delivers the variables, files and user data of a confidential machine by ssh: add its own key to the login keys"
    )]
    NoLoginKey,
    #[error("cannot compute the measurement of the image {image}: {why}")]
    Measure { image: String, why: String },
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
    #[error("the machine's disk is not what the machine wrote, so it stays shut: restore a snapshot of it")]
    Damaged,
    #[error("the machine is still opening its disk")]
    Opening,
    #[error(
        "the machine's disk is locked, with {got} of the {needed} shares that it needs ({why}): start its key holders' nodes"
    )]
    Locked { got: usize, needed: u8, why: String },
    #[error("{0}")]
    Unreachable(String),
    #[error("{0}")]
    Declined(String),
    #[error("unexpected response from a peer or a machine")]
    Unexpected,
    #[error("cannot get the processor's certificates: {0}")]
    Certificates(String),
    #[error("this node holds no keys for others: its owner can set confidential.hold_keys = true")]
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
            | Self::Holder { .. } => Kind::Unavailable,
            Self::Refused(_) | Self::Another(_) | Self::Damaged => Kind::Refused,
            Self::NodeKey => Kind::Internal,
            _ => Kind::Invalid,
        }
    }
}
