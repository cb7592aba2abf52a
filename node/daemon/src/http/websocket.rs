//! The server's side of the WebSocket handshake (RFC 6455), for the console's terminals.

use axum::{
    body::Body,
    extract::Request,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        handshake::derive_accept_key,
        protocol::{Role, WebSocketConfig},
    },
};

use super::error::ApiError;

/// The subprotocol that the page speaks.
const PROTOCOL: &str = "sublet-terminal";

/// Returns the response that accepts a handshake, and the connection, which is upgraded once that has been sent.
pub(super) fn accept(mut request: Request) -> Result<(Response, OnUpgrade), ApiError> {
    let key = accept_key(request.headers()).ok_or_else(|| {
        let text =
            format!("this path is a web socket with the protocol {PROTOCOL}: see docs/reference/api.md");
        ApiError::new(StatusCode::UPGRADE_REQUIRED, "invalid", text)
    })?;
    let headers = [
        (header::CONNECTION, "upgrade"),
        (header::UPGRADE, "websocket"),
        (header::SEC_WEBSOCKET_ACCEPT, key.as_str()),
        (header::SEC_WEBSOCKET_PROTOCOL, PROTOCOL),
    ];
    Ok((
        (StatusCode::SWITCHING_PROTOCOLS, headers, Body::empty()).into_response(),
        hyper::upgrade::on(&mut request),
    ))
}

/// The socket, or `None` if the page has left before the response.
pub(super) async fn open(
    upgrade: OnUpgrade,
    max_message_bytes: usize,
) -> Option<WebSocketStream<TokioIo<Upgraded>>> {
    let limit = Some(max_message_bytes);
    let config = WebSocketConfig::default().max_message_size(limit).max_frame_size(limit);
    Some(
        WebSocketStream::from_raw_socket(TokioIo::new(upgrade.await.ok()?), Role::Server, Some(config)).await,
    )
}

fn accept_key(headers: &HeaderMap) -> Option<String> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let speaks = text(header::SEC_WEBSOCKET_PROTOCOL)?.split(',').any(|one| one.trim() == PROTOCOL);
    let is_socket = text(header::UPGRADE)?.eq_ignore_ascii_case("websocket");
    let key = headers.get(header::SEC_WEBSOCKET_KEY).filter(|_| speaks && is_socket)?;
    Some(derive_accept_key(key.as_bytes()))
}
