//! The endpoint over HTTP, and as a transport of the chain client in the same process.

use std::time::Duration;

use alloy::{
    rpc::json_rpc::RequestPacket,
    transports::{TransportErrorKind, TransportResult},
};
use async_trait::async_trait;
use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, State},
    http::StatusCode,
    response::{IntoResponse as _, Response},
    routing::post,
};
use sublet_chain::RpcTransport;

use super::Rpc;

/// The largest transaction in hexadecimal, several times over.
const MAX_BODY_BYTES: usize = 1 << 20;

/// `POST /`
pub fn routes(rpc: Rpc) -> Router {
    Router::new().route("/", post(serve)).layer(DefaultBodyLimit::max(MAX_BODY_BYTES)).with_state(rpc)
}

async fn serve(State(rpc): State<Rpc>, body: Bytes) -> Response {
    match rpc.respond(&body).await {
        Ok(response) => Json(response).into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, why).into_response(),
    }
}

#[async_trait]
impl RpcTransport for Rpc {
    async fn post(
        &self,
        _: &str,
        request: &RequestPacket,
    ) -> TransportResult<(StatusCode, Option<Duration>, String)> {
        let body = serde_json::to_vec(request).map_err(TransportErrorKind::custom)?;
        Ok(match self.respond(&body).await {
            Ok(response) => (StatusCode::OK, None, response.to_string()),
            Err(why) => (StatusCode::SERVICE_UNAVAILABLE, None, why),
        })
    }
}
