//! What can go wrong with the embedded chain, with the remedy.

use std::{io, path::PathBuf};

use alloy_primitives::Address;
use sublet_base::home::HomeError;
use sublet_chain::ChainError;
use sublet_store::StoreError;

/// What can go wrong with the embedded chain.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum Error {
    #[error(transparent)]
    Home(#[from] HomeError),
    #[error(transparent)]
    Member(#[from] MemberError),
    #[error("cannot deploy the contracts: {0}")]
    Deploy(#[from] ChainError),
    /// A write that has failed in this way may be on disk all the same.
    #[error(transparent)]
    Store(StoreError),
    #[error("this node's copy of the chain is damaged ({0}): fetch it again with `sublet market reset`")]
    Damaged(String),
    #[error(
        "this node's copy of the chain has format {0}, which a later release has written: upgrade Sublet"
    )]
    Newer(u8),
    #[error("{0} is the chain of another market: move it away")]
    OtherChain(PathBuf),
    #[error("this home is in another market: choose a new directory with --home")]
    OtherMarket,
    #[error("cannot use {path}: {reason}")]
    File { path: PathBuf, reason: String },
    #[error(
        "this home has not joined its private market yet: repeat `sublet up --invite CODE`, or `sublet market create` on the \
         founder's host"
    )]
    NotJoined,
    /// The transaction is in no block, and will not be.
    #[error("{0}")]
    Refused(String),
    /// The transaction may be in a block all the same.
    #[error("the market's host cannot make a block: {0}")]
    NoBlock(String),
    #[error("block {number} is not the founder's, or its transactions have other results here: {reason}")]
    BadBlock { number: u64, reason: String },
    #[error("block {0} differs from the one that this node has")]
    Fork(u64),
    #[error("only the node that hosts the market does this: run it there")]
    NotHost,
    #[error(
        "that key is of {found}, and this market's founder is {founder}: use the founder.key of its first host"
    )]
    WrongKey { found: Address, founder: Address },
    /// Nothing was sent.
    #[error("cannot reach the market's host: {0}")]
    Unreachable(String),
    /// A request may have arrived.
    #[error("the connection to a member's node has failed: {0}")]
    Link(#[from] io::Error),
    #[error("cannot listen on loopback: {0}")]
    Listen(io::Error),
    #[error("the node is stopping")]
    Stopping,
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Damaged { reason, .. } => Self::Damaged(reason),
            error => Self::Store(error),
        }
    }
}

impl From<alloy_rlp::Error> for Error {
    fn from(error: alloy_rlp::Error) -> Self {
        Self::Damaged(error.to_string())
    }
}

impl revm::database_interface::DBErrorMarker for Error {}

/// Why the members cannot be changed as asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum MemberError {
    #[error("{0:?} is no name: use up to 32 of a-z, 0-9 and -, beginning with a letter, and not \"founder\"")]
    BadName(String),
    #[error("{0} is a member already: choose another name, or run `sublet market remove {0}` first")]
    NameTaken(String),
    #[error("no member is called {0}: see `sublet market members`")]
    Unknown(String),
    #[error("{0} hosts the market, and cannot be removed: let another member's node continue it first")]
    IsHost(String),
    #[error("the invitation is used, withdrawn or expired: ask the founder for a new one")]
    NoInvitation,
    #[error("this node or its wallet is the member {0} already: join with a new home")]
    Joined(String),
    #[error("the market has {0} members and invitations, which is the limit: remove some")]
    Full(usize),
    #[error("only {0} of the supply are left to hand out: give less")]
    Supply(String),
}

/// Runs disk or EVM work off the async threads.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => Err(Error::Stopping),
    }
}
