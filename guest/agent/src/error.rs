//! The agent's errors. The host sees them, so none may hold a secret.

use std::{io, process::ExitStatus};

use sublet_attestation::{Digest, LaunchError, MAX_HOLDERS, Refusal, ShareError};

/// Why a disk is left untouched.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Damage {
    #[error("it is not blank, and has no label of layout 1")]
    Label,
    #[error("neither slot holds a key record")]
    Record,
    #[error("its LUKS2 header is not the one that the key record names")]
    Header,
    #[error("its key record belongs to another launch")]
    Launch,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("unknown arguments: run `sublet-guest reshare` with a quorum as JSON on standard input")]
    Usage,
    #[error("{action} failed: {source}")]
    Io { action: &'static str, source: io::Error },
    #[error("the host's file {name} is unusable: {reason}")]
    HostFile { name: &'static str, reason: String },
    #[error(transparent)]
    Launch(#[from] LaunchError),
    #[error("the launch document has the digest {0}, which is not the host data of this machine")]
    HostData(Digest),
    #[error("the host's login keys are not those that the launch document names")]
    LoginKeys,
    #[error("there is no attestation report: {0}")]
    Report(String),
    #[error("the disk is damaged: {0}")]
    Damaged(#[from] Damage),
    #[error("{0} bytes do not fit into their place on the disk")]
    TooLarge(usize),
    #[error("the key record is refused: {0}")]
    Record(#[from] Refusal),
    #[error(transparent)]
    Share(#[from] ShareError),
    #[error("{0} shares are more than a key has: send at most {MAX_HOLDERS}")]
    TooManyShares(usize),
    #[error("the disk step `{step}` failed with {status}")]
    Step { step: &'static str, status: ExitStatus },
    #[error("the disk has no ed25519 host key")]
    HostKey,
    #[error("the ssh server does not answer")]
    SshServer,
    #[error("the disk is not open: unlock it first")]
    NotOpen,
    #[error("that is not the workload which the launch document pins")]
    Workload,
    #[error("the artifacts' key is missing or wrong: send its shares first")]
    NoArtifactKey,
    #[error("the message is unreadable: {0}")]
    Json(#[from] serde_json::Error),
    /// The running agent's reason.
    #[error("{0}")]
    Reshare(String),
}

/// Names the action that an I/O error belongs to.
pub(crate) trait Context<T> {
    fn context(self, action: &'static str) -> Result<T, Error>;
}

impl<T> Context<T> for io::Result<T> {
    fn context(self, action: &'static str) -> Result<T, Error> {
        self.map_err(|source| Error::Io { action, source })
    }
}
