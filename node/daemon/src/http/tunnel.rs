//! Connections to machines through the node: an HTTP connection that becomes one to a port of a machine, or to something
//! else that it has.

use alloy_primitives::B256;
use axum::{
    body::Body,
    extract::{Path, Request, State},
    http::{StatusCode, header},
    response::{IntoResponse as _, Response},
};
use hyper_util::rt::TokioIo;
use sublet_adapter::Connection;
use sublet_api::client::TUNNEL;
use sublet_core::streams::BUFFER_BYTES;
use sublet_market::{Ticket, TunnelTarget};
use tokio::io::copy_bidirectional_with_sizes;

use super::error::ApiError;
use crate::state::ApiState;

/// A TCP port.
pub(super) async fn connect(
    State(state): State<ApiState>,
    Path((id, port)): Path<(B256, u16)>,
    request: Request,
) -> Result<Response, ApiError> {
    require_upgrade(&request)?;
    Ok(join(request, state.buyer.connections.connect(id, port).await?))
}

/// A UDP port: the connection carries datagrams, each behind its length.
pub(super) async fn connect_udp(
    State(state): State<ApiState>,
    Path((id, port)): Path<(B256, u16)>,
    request: Request,
) -> Result<Response, ApiError> {
    require_upgrade(&request)?;
    Ok(join(request, state.buyer.connections.open(id, TunnelTarget::UdpPort(port)).await?))
}

/// The serial console.
pub(super) async fn console(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    request: Request,
) -> Result<Response, ApiError> {
    require_upgrade(&request)?;
    Ok(join(request, state.buyer.connections.open(id, TunnelTarget::Console).await?))
}

/// The disk's snapshots, on their way out of the host or into it.
pub(super) async fn snapshots(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    request: Request,
) -> Result<Response, ApiError> {
    require_upgrade(&request)?;
    Ok(join(request, state.buyer.connections.open(id, TunnelTarget::Snapshots).await?))
}

/// The port of another's machine to which a ticket leads.
pub(super) async fn connect_as_guest(
    State(state): State<ApiState>,
    Path(ticket): Path<String>,
    request: Request,
) -> Result<Response, ApiError> {
    require_upgrade(&request)?;
    let ticket: Ticket = ticket.parse().map_err(ApiError::invalid)?;
    Ok(join(request, state.buyer.tunnels.open_as_guest(&ticket).await?))
}

fn require_upgrade(request: &Request) -> Result<(), ApiError> {
    let asked = request.headers().get(header::UPGRADE).and_then(|value| value.to_str().ok());
    if !asked.is_some_and(|protocol| protocol.eq_ignore_ascii_case(TUNNEL)) {
        let text =
            format!("this path answers only to the header `upgrade: {TUNNEL}`: see docs/reference/api.md");
        return Err(ApiError::new(StatusCode::UPGRADE_REQUIRED, "invalid", text));
    }
    Ok(())
}

fn join(mut request: Request, mut machine: Connection) -> Response {
    let upgrade = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        // A client that has left before the answer needs no machine.
        let Ok(client) = upgrade.await else { return };
        let mut client = TokioIo::new(client);
        let _ = copy_bidirectional_with_sizes(&mut client, &mut machine, BUFFER_BYTES, BUFFER_BYTES).await;
    });
    let headers = [(header::CONNECTION, "upgrade"), (header::UPGRADE, TUNNEL)];
    (StatusCode::SWITCHING_PROTOCOLS, headers, Body::empty()).into_response()
}
