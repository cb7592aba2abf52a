//! A machine's serial console behind a web socket, with the messages of `terminal`.

use alloy_primitives::B256;
use axum::{
    body::Body,
    extract::{Path, Request, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use futures::{SinkExt as _, StreamExt as _};
use hyper_util::rt::TokioIo;
use sublet_adapter::Connection;
use sublet_market::TunnelTarget;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Message,
        handshake::derive_accept_key,
        protocol::{Role, WebSocketConfig},
    },
};

use super::error::ApiError;
use crate::state::ApiState;

const PROTOCOL: &str = "sublet-terminal";
const CHUNK_BYTES: usize = 16 * 1_024;
/// What is pasted at once.
const MAX_MESSAGE_BYTES: usize = 64 * 1_024;

pub(super) async fn open(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    mut request: Request,
) -> Result<Response, ApiError> {
    let accept = accept_key(request.headers()).ok_or_else(|| {
        let text =
            format!("this path is a web socket with the protocol {PROTOCOL}: see docs/reference/api.md");
        ApiError::new(StatusCode::UPGRADE_REQUIRED, "invalid", &text)
    })?;
    let upgrade = hyper::upgrade::on(&mut request);
    // A browser cannot read the body of a refused handshake, so the reason goes through the socket.
    let machine = state.buyer.open(id, TunnelTarget::Console).await.map_err(|error| error.to_string());
    tokio::spawn(async move {
        let Ok(client) = upgrade.await else { return };
        let config = WebSocketConfig::default()
            .max_message_size(Some(MAX_MESSAGE_BYTES))
            .max_frame_size(Some(MAX_MESSAGE_BYTES));
        let mut socket =
            WebSocketStream::from_raw_socket(TokioIo::new(client), Role::Server, Some(config)).await;
        match machine {
            Ok(machine) => carry(&mut socket, machine).await,
            Err(why) => _ = socket.send(Message::text(why)).await,
        }
        let _ = socket.close(None).await;
    });
    let headers = [
        (header::CONNECTION, "upgrade"),
        (header::UPGRADE, "websocket"),
        (header::SEC_WEBSOCKET_ACCEPT, accept.as_str()),
        (header::SEC_WEBSOCKET_PROTOCOL, PROTOCOL),
    ];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers, Body::empty()).into_response())
}

/// The answer to the handshake of RFC 6455, if that is what this is.
fn accept_key(headers: &HeaderMap) -> Option<String> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let speaks = text(header::SEC_WEBSOCKET_PROTOCOL)?.split(',').any(|one| one.trim() == PROTOCOL);
    let is_socket = text(header::UPGRADE)?.eq_ignore_ascii_case("websocket");
    let key = headers.get(header::SEC_WEBSOCKET_KEY).filter(|_| speaks && is_socket)?;
    Some(derive_accept_key(key.as_bytes()))
}

/// Carries what is typed and printed, until one side has ended.
async fn carry<S: AsyncRead + AsyncWrite + Unpin>(socket: &mut WebSocketStream<S>, mut machine: Connection) {
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let goes_on = tokio::select! {
            read = machine.read(&mut chunk) => match read {
                Ok(length @ 1..) => socket.send(Message::binary(chunk[..length].to_vec())).await.is_ok(),
                _ => false,
            },
            message = socket.next() => match message {
                Some(Ok(Message::Binary(keys))) => machine.write_all(&keys).await.is_ok() && machine.flush().await.is_ok(),
                Some(Ok(Message::Text(_) | Message::Ping(_) | Message::Pong(_))) => true,
                _ => false,
            },
        };
        if !goes_on {
            return;
        }
    }
}
