//! `/metrics`, `/healthz` and `/readyz`: served without the API's token, beside the local API and, when the
//! configuration says so, on a listener of their own. They show counters and no addresses, and change nothing.
//! What the node owns is shown to who has the token of the metrics.

use std::{net::SocketAddr, sync::Arc};

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
    routing::get,
};
use tokio::{net::TcpListener, sync::watch};

use super::{
    Metrics,
    page::Page,
    readiness::{self, Missing, Readiness},
};
use crate::{http::shows, state::ApiState};

/// The port is taken.
#[derive(Debug, thiserror::Error)]
#[error(
    "the metrics cannot be served on {address}: {source}; set metrics.listen to a free port, or remove it"
)]
pub struct BindError {
    address: SocketAddr,
    source: std::io::Error,
}

struct Served {
    state: ApiState,
    page: Page,
    /// Shows the amounts.
    token: Arc<str>,
}

/// The three paths.
pub(crate) fn routes(metrics: Arc<Metrics>, state: ApiState, token: &str) -> Router {
    let served = Arc::new(Served { state, page: Page::new(metrics), token: token.into() });
    Router::new()
        .route("/metrics", get(show))
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .with_state(served)
}

/// The same paths while the chain does not answer the node that is starting, for the reason that `problem` has.
pub fn routes_without_chain(problem: watch::Receiver<String>) -> Router {
    let readyz = move || {
        let missing = vec![Missing { part: "chain", detail: problem.borrow().clone() }];
        std::future::ready((StatusCode::SERVICE_UNAVAILABLE, Json(Readiness { ready: false, missing })))
    };
    let none = "the node waits for the chain and has no metrics yet: see /readyz\n";
    Router::new()
        .route("/metrics", get(move || std::future::ready((StatusCode::SERVICE_UNAVAILABLE, none))))
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
}

/// Takes the port.
pub async fn bind(listen: SocketAddr) -> Result<TcpListener, BindError> {
    TcpListener::bind(listen).await.map_err(|source| BindError { address: listen, source })
}

async fn show(State(served): State<Arc<Served>>, headers: HeaderMap) -> Response {
    match served.page.text(&served.state).await {
        Ok(page) => {
            let text = if shows(&headers, &served.token) { page.full } else { page.open };
            ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text.to_string())
                .into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

async fn readyz(State(served): State<Arc<Served>>) -> Response {
    let readiness = readiness::check(&served.state.core, served.state.config.chain.poll).await;
    let status = if readiness.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, Json(readiness)).into_response()
}
