//! What the API, alerts and health checks see of a running node.

use std::sync::Arc;

use axum::http::StatusCode;
use sublet_base::home::Home;
use sublet_buyer::Buyer;
use sublet_core::Core;
use sublet_embedded::Embedded;
use sublet_engine::Services;
use sublet_provider::Provider;
use sublet_workloads::{
    containers::Workloads, deployments::Deployments, functions::Functions, rented::Rented,
    sandboxes::Sandboxes,
};
use tokio_util::sync::CancellationToken;

use crate::{config::Config, http::error::ApiError, market_records::MarketRecords};

/// What the handlers need.
#[derive(Clone)]
pub struct ApiState {
    /// The shared parts of the node.
    pub core: Arc<Core>,
    /// The buyer engine.
    pub buyer: Arc<Buyer>,
    /// What keeps deployments.
    pub deployments: Arc<Deployments>,
    /// What keeps containers running.
    pub workloads: Arc<Workloads>,
    /// What keeps functions served.
    pub functions: Arc<Functions>,
    /// What keeps the pool of sandboxes.
    pub sandboxes: Sandboxes,
    /// What looks after the node's own machine, if it runs in one that it has rented.
    pub rented: Arc<Rented>,
    /// The provider engine, on nodes that sell.
    pub provider: Option<Arc<Provider>>,
    /// The other services.
    pub services: Arc<Services>,
    /// The chain and the members, in a private market.
    pub embedded: Option<Arc<Embedded>>,
    /// Where the node's files are.
    pub home: Home,
    /// The configuration that the node was started with.
    pub config: Arc<Config>,
    /// Stops the node as a signal does.
    pub stop: CancellationToken,
    pub(crate) market_records: Arc<MarketRecords>,
}

impl ApiState {
    pub(crate) fn require_provider(&self) -> Result<&Arc<Provider>, ApiError> {
        self.provider.as_ref().ok_or_else(|| {
            ApiError::new(
                StatusCode::CONFLICT,
                "invalid",
                "this node is not a provider: add a [provider] section to node.toml (see docs/providing/linux-host.md, or \
                 docs/workloads/storage.md to sell only storage) and restart it",
            )
        })
    }
}
