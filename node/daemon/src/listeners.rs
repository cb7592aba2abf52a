//! The node's HTTP listeners.

use std::{net::SocketAddr, sync::Arc};

use axum::Router;
use sublet_base::home::Home;
use sublet_p2p::P2p;
use tokio::{net::TcpListener, task::JoinSet};
use tokio_util::sync::CancellationToken;

use crate::{
    config::Config,
    e2b,
    error::NodeError,
    http::{self as api, ApiListeners, Routes, listener, visitors::Visitors, waiting::Memory},
    metrics::{self, Metrics},
    offer_feed,
    state::ApiState,
};

/// The listeners of the API, the metrics and the offer feed.
pub(crate) struct Listeners {
    api: ApiListeners,
    metrics: Option<Arc<TcpListener>>,
    offer_feed: Option<Arc<TcpListener>>,
    /// The host names that clients may use.
    hosts: Vec<String>,
    home: Home,
}

impl Listeners {
    pub(crate) async fn bind(config: &Config, home: &Home) -> Result<Self, NodeError> {
        let api = ApiListeners::open(&config.api).await?;
        let metrics = match &config.metrics {
            Some(section) => Some(Arc::new(metrics::http::bind(section.listen).await?)),
            None => None,
        };
        let offer_feed = match &config.offer_feed {
            Some(section) => Some(Arc::new(offer_feed::bind(section.listen).await?)),
            None => None,
        };
        let hosts = config.metrics.as_ref().map_or_else(Vec::new, |section| section.hosts.clone());
        Ok(Self { api, metrics, offer_feed, hosts, home: home.clone() })
    }

    /// Serves in `tasks` until `stop`, and returns the API's address.
    pub(crate) fn serve(
        self,
        state: ApiState,
        metrics: &Arc<Metrics>,
        tasks: &mut JoinSet<()>,
        stop: &CancellationToken,
    ) -> Result<SocketAddr, NodeError> {
        let open = metrics::http::routes(Arc::clone(metrics), state.clone(), &self.home.metrics_token()?);
        let p2p = state.core.p2p.clone();
        if !state.buyer.is_passive() {
            tasks.spawn(e2b::run(state.sandboxes.clone(), self.home.clone(), stop.clone()));
        }
        if let Some(socket) = self.offer_feed.clone() {
            let visitors = Visitors::public(metrics.requests_of("offers"));
            tasks.spawn(listener::serve(
                socket,
                offer_feed::routes(Arc::clone(&state.core)),
                visitors,
                stop.clone(),
            ));
        }
        let (routes, poller) = api::node_routes(state, stop)?;
        tasks.spawn(poller);
        self.spawn(Some(p2p), routes, open, metrics, tasks, stop)
    }

    /// Serves what needs no chain, until `stop`.
    pub(crate) fn serve_without_chain(
        &self,
        memory: Memory,
        metrics: &Metrics,
        stop: &CancellationToken,
    ) -> Result<JoinSet<()>, NodeError> {
        let open = metrics::http::routes_without_chain(memory.problem.clone());
        let mut tasks = JoinSet::new();
        self.spawn(None, api::waiting::routes(memory), open, metrics, &mut tasks, stop)?;
        Ok(tasks)
    }

    fn spawn(
        &self,
        p2p: Option<P2p>,
        routes: Routes,
        open: Router,
        metrics: &Metrics,
        tasks: &mut JoinSet<()>,
        stop: &CancellationToken,
    ) -> Result<SocketAddr, NodeError> {
        let visitors = |listener| Visitors::new(&self.hosts, metrics.requests_of(listener));
        if let Some(listener) = self.metrics.clone() {
            tasks.spawn(listener::serve(listener, open.clone(), visitors("metrics"), stop.clone()));
        }
        let (address, server) =
            api::serve(self.api.clone(), p2p, &self.home, routes, open, visitors("api"), stop.clone())?;
        tasks.spawn(server);
        Ok(address)
    }
}
