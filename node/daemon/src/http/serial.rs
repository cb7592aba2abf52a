//! A machine's serial console behind a web socket, with the messages of `terminal`.

use alloy_primitives::B256;
use axum::{
    extract::{Path, Request, State},
    response::Response,
};
use futures::{SinkExt as _, StreamExt as _};
use sublet_adapter::Connection;
use sublet_market::TunnelTarget;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_tungstenite::{WebSocketStream, tungstenite::Message};

use super::{error::ApiError, websocket};
use crate::state::ApiState;

const CHUNK_BYTES: usize = 16 * 1_024;
/// What is pasted at once.
const MAX_MESSAGE_BYTES: usize = 64 * 1_024;

pub(super) async fn open(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    request: Request,
) -> Result<Response, ApiError> {
    let (response, upgrade) = websocket::accept(request)?;
    // A browser cannot read the body of a refused handshake, so the reason goes through the socket.
    let machine =
        state.buyer.connections.open(id, TunnelTarget::Console).await.map_err(|error| error.to_string());
    tokio::spawn(async move {
        let Some(mut socket) = websocket::open(upgrade, MAX_MESSAGE_BYTES).await else { return };
        match machine {
            Ok(machine) => carry(&mut socket, machine).await,
            Err(why) => _ = socket.send(Message::text(why)).await,
        }
        let _ = socket.close(None).await;
    });
    Ok(response)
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
