//! The engines' errors. A message ends with its remedy, because the API, the log and stored records all show it.

mod access;
mod bid;
mod kind;
mod lease;
mod local;
mod net;
mod provider;
mod trial;
pub mod wallet;

use std::error::Error;

use sublet_adapter::AdapterError;
use sublet_chain::ChainError;
use sublet_market::OutOfBounds;
use sublet_store::StoreError;

pub use self::{
    access::AccessError,
    bid::{BidError, Unfunded},
    kind::Kind,
    lease::LeaseError,
    local::LocalError,
    net::NetError,
    provider::ProviderError,
    trial::TrialError,
    wallet::WalletError,
};

/// An error type that a service defines.
pub trait ServiceError: Error + Send + Sync + 'static {
    /// Its class.
    fn kind(&self) -> Kind;
}

/// What can stop a step of an engine.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant is described by the type that it wraps")]
pub enum EngineError {
    #[error(transparent)]
    Chain(#[from] ChainError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Adapter(#[from] AdapterError),
    #[error(transparent)]
    Wallet(#[from] WalletError),
    #[error(transparent)]
    Bid(#[from] BidError),
    #[error(transparent)]
    Lease(#[from] LeaseError),
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error(transparent)]
    Net(#[from] NetError),
    #[error(transparent)]
    Trial(#[from] TrialError),
    #[error(transparent)]
    Provider(#[from] ProviderError),
    #[error(transparent)]
    Local(#[from] LocalError),
    /// A value has failed its own check, such as a manifest or a list of traits.
    #[error("{0}")]
    Input(Box<dyn Error + Send + Sync>),
    #[error("{0}")]
    Service(Box<dyn ServiceError>),
}

impl<E: ServiceError> From<E> for EngineError {
    fn from(error: E) -> Self {
        Self::Service(Box::new(error))
    }
}

impl From<OutOfBounds> for EngineError {
    fn from(error: OutOfBounds) -> Self {
        Self::input(error)
    }
}

impl EngineError {
    /// Wraps the error of a value's own check.
    pub fn input(error: impl Error + Send + Sync + 'static) -> Self {
        Self::Input(Box::new(error))
    }

    /// Whether the same may succeed in a moment without anybody's doing.
    #[must_use]
    pub fn is_passing(&self) -> bool {
        match self {
            Self::Chain(error) => error.is_retryable() || error.is_unclear(),
            Self::Store(_) => true,
            _ => self.kind() == Kind::Unavailable,
        }
    }

    /// The token's reason, if it has refused a payment.
    pub fn token_refusal(&self) -> Option<String> {
        match self {
            Self::Chain(error) => error.token_refusal().map(str::to_owned),
            _ => None,
        }
    }

    /// Its class.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            Self::Chain(ChainError::NoApplication(_)) => Kind::NotFound,
            Self::Chain(
                ChainError::GasMoney { .. } | ChainError::NotSentFor { .. } | ChainError::ShortTopUp { .. },
            ) => Kind::Gas,
            Self::Chain(ChainError::MarketV1 { .. }) => Kind::Refused,
            Self::Chain(error) if error.revert_name().is_some() => Kind::Refused,
            Self::Chain(_) => Kind::Chain,
            Self::Store(_) | Self::Adapter(_) => Kind::Internal,
            Self::Input(_) => Kind::Invalid,
            Self::Wallet(error) => error.kind(),
            Self::Bid(error) => error.kind(),
            Self::Lease(error) => error.kind(),
            Self::Access(error) => error.kind(),
            Self::Net(error) => error.kind(),
            Self::Trial(error) => error.kind(),
            Self::Provider(error) => error.kind(),
            Self::Local(error) => error.kind(),
            Self::Service(error) => error.kind(),
        }
    }

    /// The stable code that docs/reference/api.md lists.
    #[must_use]
    pub fn code(&self) -> &'static str {
        self.kind().code()
    }
}
