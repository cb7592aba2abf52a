//! Which ports of a machine are open, and who else than its buyer reaches them.

use alloy_primitives::B256;
use axum::{
    Json,
    extract::{Path, State},
};
use sublet_api::types::{ChangePorts, NewTicket, PortLists, PublishPort, TicketInfo};
use sublet_market::{PortAction, PublishedPort, ports::PortChange};
use sublet_store::GivenTicket;

use super::error::{ApiError, Reply};
use crate::state::ApiState;

fn info(given: GivenTicket) -> TicketInfo {
    let GivenTicket { number, port, guest, until, text, .. } = given;
    let until = (until != 0).then_some(until);
    TicketInfo { id: format!("{number:016x}"), port, to: guest, until, ticket: text }
}

pub(super) async fn tickets(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<Vec<TicketInfo>> {
    Ok(Json(state.buyer.ports.tickets(id)?.into_iter().map(info).collect()))
}

pub(super) async fn share(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Json(body): Json<NewTicket>,
) -> Reply<TicketInfo> {
    Ok(Json(info(state.buyer.ports.share(id, body.port, body.to, body.seconds).await?)))
}

pub(super) async fn unshare(
    State(state): State<ApiState>,
    Path((id, ticket)): Path<(B256, String)>,
) -> Reply<Vec<TicketInfo>> {
    let number = u64::from_str_radix(&ticket, 16)
        .map_err(|_| ApiError::invalid("a ticket's id is 16 hexadecimal digits, as the list shows it"))?;
    state.buyer.ports.unshare(id, number).await?;
    tickets(State(state), Path(id)).await
}

pub(super) async fn change(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Json(body): Json<ChangePorts>,
) -> Reply<PortLists> {
    let change = PortChange { open: (&body.open).into(), close: (&body.close).into() };
    state.workloads.check_unused(id, &change.close)?;
    let open = Box::pin(state.buyer.change_ports(id, &change)).await?;
    state.services.addresses.refresh(id)?;
    Ok(Json((&open).into()))
}

pub(super) async fn published(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
) -> Reply<Vec<PublishedPort>> {
    Ok(Json(state.buyer.ports.publish(id, PortAction::List).await?))
}

pub(super) async fn publish(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Json(body): Json<PublishPort>,
) -> Reply<Vec<PublishedPort>> {
    Ok(Json(
        state.buyer.ports.publish(id, PortAction::Publish { port: body.port, by_name: body.http }).await?,
    ))
}

pub(super) async fn unpublish(
    State(state): State<ApiState>,
    Path((id, port)): Path<(B256, u16)>,
) -> Reply<Vec<PublishedPort>> {
    Ok(Json(state.buyer.ports.publish(id, PortAction::Unpublish(port)).await?))
}
