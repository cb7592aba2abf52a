//! Why a node cannot start or continue.

use alloy_primitives::B256;
use sublet_adapter::AdapterError;
use sublet_base::home::HomeError;
use sublet_chain::ChainError;
use sublet_core::EngineError;
use sublet_p2p::{self as p2p, P2pError};
use sublet_store::StoreError;

use crate::{
    config::ConfigError, http::ServeError, ingress::IngressError, integrity::IntegrityError, metrics,
    notify::NotifyError,
};

/// What can keep a node from running.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // Each variant is the error of the part it names.
pub enum NodeError {
    #[error(transparent)]
    Home(#[from] HomeError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Chain(#[from] ChainError),
    #[error(transparent)]
    Embedded(#[from] sublet_embedded::Error),
    #[error("cannot serve the market's chain at {at}: {source}; {remedy}")]
    ServeChain { at: String, source: std::io::Error, remedy: &'static str },
    #[error(transparent)]
    P2p(#[from] P2pError),
    #[error(transparent)]
    P2pTask(#[from] p2p::HandleError),
    #[error(transparent)]
    Adapter(#[from] AdapterError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Api(#[from] ServeError),
    #[error(transparent)]
    Notify(#[from] NotifyError),
    #[error(transparent)]
    Ingress(#[from] IngressError),
    #[error(transparent)]
    Integrity(#[from] IntegrityError),
    #[error(transparent)]
    MetricsListener(#[from] metrics::http::BindError),
    #[error(
        "the offer feed cannot be served on {listen}: {source}; set offer_feed.listen to a free port, or remove it"
    )]
    OfferFeed { listen: std::net::SocketAddr, source: std::io::Error },
    #[error(transparent)]
    Metrics(#[from] prometheus::Error),
    #[error(
        "{key} allows emulated reports, which prove nothing, and chain {chain_id} is no development chain: remove it"
    )]
    Emulated { key: &'static str, chain_id: u64 },
    /// The deployment file replaces contracts in which the node has something.
    #[error(
        "the deployment file replaces contracts in which something is left: {0}. Return to them with `sublet network update \
         --back` and end that, or give it up with `sublet network update --abandon`"
    )]
    Leftovers(String),
    /// A copied home.
    #[error(
        "another node with the same identity (node key {node}) runs on this host, so one of the two homes is a copy: stop \
         that node first, or give this one a home of its own with `sublet init`"
    )]
    Twin { node: B256 },
    #[error("cannot make sure that no second node has this identity: {0}")]
    Claim(std::io::Error),
    /// A task ended that should not have: the reason is in the log.
    #[error("the node stopped because a part of it failed: the reason is in the log above")]
    Failed,
}
