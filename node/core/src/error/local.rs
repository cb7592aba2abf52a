//! [`LocalError`].

use sublet_base::home::HomeError;
use sublet_p2p::{HandleError, PublishError};

use super::kind::Kind;

/// Failures of this node's own keys, host and tasks.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum LocalError {
    #[error("the system's random number generator failed")]
    Random,
    #[error("cannot read the home's ssh key: {error}")]
    SshKey { error: std::io::Error },
    #[error("{0}")]
    Home(HomeError),
    #[error("the node's key is not an ed25519 key")]
    NodeKey,
    #[error("{0}")]
    Network(HandleError),
    #[error("{0}")]
    Publish(PublishError),
    #[error("{0}")]
    Task(tokio::task::JoinError),
}

impl LocalError {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::Random | Self::SshKey { .. } | Self::Home(_) | Self::NodeKey => Kind::Invalid,
            Self::Network(_) | Self::Publish(_) | Self::Task(_) => Kind::Unavailable,
        }
    }
}
