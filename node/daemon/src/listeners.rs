//! The node's HTTP listeners.

use std::{net::SocketAddr, sync::Arc};

use tokio::{net::TcpListener, task::JoinSet};
use tokio_util::sync::CancellationToken;

use crate::{
    config::Config,
    error::NodeError,
    http::{self as api, Doors, listener, visitors::Visitors, waiting::Memory},
    metrics::{self, Metrics, disk::Places},
    state::ApiState,
};

/// Where others ask over HTTP.
pub(crate) struct Listeners {
    api: Doors,
    metrics: Option<Arc<TcpListener>>,
}

impl Listeners {
    pub(crate) async fn bind(config: &Config) -> Result<Self, NodeError> {
        let api = Doors::open(&config.api).await?;
        let metrics = match &config.metrics {
            Some(section) => Some(Arc::new(metrics::http::bind(section.listen).await?)),
            None => None,
        };
        Ok(Self { api, metrics })
    }

    /// Answers by `tasks` until `stop`, and says where the API is.
    pub(crate) fn serve(
        self,
        state: ApiState,
        config: &Config,
        metrics: Arc<Metrics>,
        tasks: &mut JoinSet<()>,
        stop: &CancellationToken,
    ) -> Result<SocketAddr, NodeError> {
        let hypervisor = config.provider.as_ref().and_then(|provider| provider.hypervisor.as_ref());
        let places = Places {
            store: state.home.store(),
            home: state.home.path().into(),
            machines: hypervisor.map(|hypervisor| hypervisor.state_dir.clone()),
        };
        let (of_api, of_metrics) = visitors(config, &metrics);
        let (core, provider) = (Arc::clone(&state.core), state.provider.clone());
        let token = state.home.metrics_token()?;
        let open = metrics::http::routes(metrics, core, provider, places, &token, config.chain.poll);
        if let Some(listener) = self.metrics {
            tasks.spawn(listener::serve(listener, open.clone(), of_metrics, stop.clone()));
        }
        let (address, server) = api::serve(self.api, state, open, of_api, stop.clone())?;
        tasks.spawn(server);
        Ok(address)
    }

    /// Answers what can be answered without the chain, until `stop`.
    pub(crate) fn serve_without_chain(
        &self,
        memory: Memory,
        config: &Config,
        metrics: &Metrics,
        stop: &CancellationToken,
    ) -> Result<JoinSet<()>, NodeError> {
        let (of_api, of_metrics) = visitors(config, metrics);
        let open = metrics::http::routes_without_chain(memory.problem.clone());
        let mut tasks = JoinSet::new();
        if let Some(listener) = &self.metrics {
            tasks.spawn(listener::serve(Arc::clone(listener), open.clone(), of_metrics, stop.clone()));
        }
        let (_, server) = api::waiting::serve(self.api.clone(), memory, open, of_api, stop.clone())?;
        tasks.spawn(server);
        Ok(tasks)
    }
}

/// Who may ask the API, and who the metrics.
fn visitors(config: &Config, metrics: &Metrics) -> (Visitors, Visitors) {
    let hosts = config.metrics.as_ref().map_or_else(Vec::new, |section| section.hosts.clone());
    let of = |listener| Visitors::new(&hosts, metrics.requests_of(listener));
    (of("api"), of("metrics"))
}
