//! The local API: HTTP and JSON on loopback, for the command line and for programs beside the node.
//!
//! Other users of the machine can reach the port, and must not reach the wallet: `access` says who may ask what. The
//! address is written to the home, so that no port has to be chosen. The console's files are served beside it.

mod abuse;
mod access;
mod addresses;
mod allowances;
mod api_listeners;
mod applications;
mod assets;
mod bids;
mod bills;
mod book;
pub mod bridge;
mod chain;
mod conditions;
mod confidential;
mod control;
mod credentials;
mod demand;
mod deployments;
mod drain;
pub mod end_cost;
pub(crate) mod error;
mod events;
mod functions;
mod grants;
mod handlers;
mod handover;
mod health;
mod hello;
mod jobs;
mod launch;
mod lease_details;
pub mod lease_total;
pub mod leases;
mod legacy;
pub mod listener;
mod machine;
mod maintenance;
mod models;
mod nets;
mod offers;
mod once;
mod openapi;
mod operations;
mod parts;
mod payments;
mod peers;
mod ports;
mod private_market;
mod programs;
mod proposal;
mod providers;
mod reach;
#[cfg(test)]
mod reference;
mod refusal;
mod rented;
mod reservations;
mod routes;
mod sandboxes;
mod serial;
mod store;
mod terminal;
mod tunnel;
mod uploads;
mod usage;
pub mod visitors;
mod volumes;
pub(crate) mod waiting;
pub mod wallet;
mod websocket;
mod workloads;

use std::{net::SocketAddr, sync::Arc};

use axum::{
    Extension, Json, Router,
    extract::{Request, State},
    http::{HeaderValue, header},
    middleware::{self, Next, map_response},
    response::Response,
};
use futures::{FutureExt as _, future::OptionFuture};
use sublet_api::types::{BookSize, Status};
use sublet_base::home::{Home, HomeError, write_atomic};
use sublet_infra::MAX_DOCUMENT_BYTES;
use sublet_p2p::P2p;
use tokio_util::sync::CancellationToken;

use self::{
    access::{Access, Peers},
    api_listeners::OverTls,
    error::{ApiError, Reply},
    events::Feed,
    visitors::Visitors,
};
use crate::{doctor, tls::TlsError};

pub use crate::state::ApiState;

pub(crate) use self::{
    access::{admit_contexts, shows},
    api_listeners::ApiListeners,
    routes::Routes,
};

/// The largest request body: a bid with 16 ssh keys is below 20 KiB.
const MAX_BODY_BYTES: usize = 64 * 1024;

/// A document is a JSON text in its request, in which some characters take two bytes or more.
const MAX_DOCUMENT_BODY_BYTES: usize = 4 * MAX_DOCUMENT_BYTES;

/// What can keep the API from starting.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The port is taken.
    #[error(
        "the local API cannot listen on {address}: {source}; set api.listen to a free port (0 takes any)"
    )]
    Bind {
        /// Where.
        address: SocketAddr,
        /// What the system said.
        source: std::io::Error,
    },
    /// The port for others is taken.
    #[error("the API cannot be served on {address}: {source}; set api.tls.listen to a free port")]
    BindTls {
        /// Where.
        address: SocketAddr,
        /// What the system said.
        source: std::io::Error,
    },
    /// The certificate or its key.
    #[error("api.tls.certificate and .key cannot be used: {0}")]
    Tls(#[from] TlsError),
    /// The token or address file.
    #[error(transparent)]
    Home(#[from] HomeError),
}

/// All routes of a running node, and the task that feeds its event stream until `stop`.
pub(crate) fn node_routes(
    state: ApiState,
    stop: &CancellationToken,
) -> Result<(Routes, impl Future<Output = ()> + use<>), HomeError> {
    let feed = Feed::new()?;
    let poller = events::poll(state.clone(), Arc::clone(&feed), stop.clone());
    Ok((engine_routes(state).merge(events::routes(feed, stop.clone())), poller))
}

/// The API without a listener or the event stream, for callers in this process. It needs the home's token all the same.
pub fn in_process(state: ApiState) -> Result<Router, ServeError> {
    let access =
        Access::new(&state.home, state.config.api.listen, None, Some(Arc::new(state.core.p2p.clone())))?;
    Ok(access.guard(engine_routes(state)))
}

fn engine_routes(state: ApiState) -> Routes {
    let awake = middleware::from_fn_with_state(state.clone(), wake_watcher);
    let own_machine = middleware::from_fn_with_state(state.clone(), rented::guard_own_machine);
    let only_own = middleware::from_fn_with_state(state.clone(), allowances::only_own);
    handlers::all().with_state(state).layer(own_machine).layer(only_own).layer(awake)
}

/// A resting node polls the chain rarely, and its user is to see the present. A browser's reads are left out: the console repeats
/// them all day. Only browsers send `Sec-Fetch-Dest`.
async fn wake_watcher(State(state): State<ApiState>, request: Request, next: Next) -> Response {
    if !request.method().is_safe() {
        state.core.chain.tempo().wake().await;
    } else if !request.headers().contains_key("sec-fetch-dest") {
        state.core.chain.tempo().refresh().await;
    }
    next.run(request).await
}

/// Serves until `stop`, and writes the address to the home. `routes` need a token. `open` needs none, and is served on loopback
/// only. Contexts are served through `p2p`, which a node lacks while it waits for its chain.
pub(crate) fn serve(
    listeners: ApiListeners,
    p2p: Option<P2p>,
    home: &Home,
    routes: Routes,
    open: Router,
    visitors: Visitors,
    stop: CancellationToken,
) -> Result<(SocketAddr, impl Future<Output = ()> + use<>), ServeError> {
    let token: Arc<str> = home.token()?.as_str().into();
    let address = listeners.address()?;
    write_atomic(&home.api_address(), &format!("{address}\n"), 0o600)?;
    let hello = hello::routes(&token, address);
    let routes = routes.layer(middleware::from_fn_with_state(Arc::<once::Done>::default(), once::by_key));
    let peers = p2p.clone().map(|p2p| Arc::new(p2p) as Arc<dyn Peers>);
    let access = Access::new(home, address, listeners.url(), peers)?;
    let api = access.guard(routes);
    let guarded = api.clone().merge(assets::routes());
    let outside =
        |app: Router| app.layer(middleware::from_fn(refusal::in_json)).layer(map_response(for_no_other_site));
    let contexts = p2p.map(|p2p| {
        let streams = futures::stream::unfold(p2p.control_streams(), |streams| async move {
            let next = streams.accept().await?;
            Some((next, streams))
        });
        control::serve(
            streams,
            access,
            outside(api),
            outside(guarded.clone()),
            visitors.clone(),
            stop.clone(),
        )
    });
    let remote = outside(guarded.clone().layer(Extension(OverTls)));
    let local = outside(guarded.merge(hello).merge(open)).layer(middleware::from_fn(legacy::adapt_errors));
    let served =
        futures::future::join(listeners.serve(local, remote, visitors, stop), OptionFuture::from(contexts));
    Ok((address, served.map(drop)))
}

/// Tells browsers that pages of other sites get nothing of an answer, not even whether there is a node here: an image of it does
/// not load there, and a window that they open shares nothing with them. Answers are not kept on disk.
async fn for_no_other_site(mut response: Response) -> Response {
    let headers = response.headers_mut();
    let same_origin = HeaderValue::from_static("same-origin");
    headers.insert("cross-origin-resource-policy", same_origin.clone());
    headers.insert("cross-origin-opener-policy", same_origin);
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

async fn status(State(state): State<ApiState>) -> Reply<Status> {
    let core = &state.core;
    let p2p = core.p2p.status().await.map_err(ApiError::internal)?;
    let book = {
        let book = core.book.lock();
        BookSize { offers: book.offer_count(), bids: book.bid_count() }
    };
    let deployment = core.chain.deployment();
    Ok(Json(Status {
        version: env!("CARGO_PKG_VERSION").into(),
        address: core.account.maker(),
        node: p2p.node,
        peer_id: p2p.peer_id.to_string(),
        listen: p2p.reached_at(),
        peers: p2p.peers.iter().map(|peer| peer.peer_id.to_string()).collect(),
        newer_peers: p2p.peers.iter().filter(|peer| doctor::is_newer(&peer.agent)).count(),
        chain_id: deployment.chain_id,
        chain_time: core.now(),
        watched_until: core.seen.watched_until(),
        market: deployment.market,
        token: deployment.token,
        symbol: deployment.symbol.clone(),
        provider: state.provider.is_some(),
        ssh_public_key: tokio::fs::read_to_string(state.home.ssh_public_key())
            .await
            .ok()
            .map(|key| key.trim().into()),
        book,
        gossip: serde_json::to_value(p2p.counters).map_err(ApiError::internal)?,
    }))
}
