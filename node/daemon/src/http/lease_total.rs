//! What an ended lease has cost, read from the newest block.

use alloy_primitives::B256;
use axum::{
    Json,
    extract::{Path, State},
};
use sublet_api::{extras::LeaseTotal, types::Amount};
use sublet_chain::{Chain, ChainError};
use sublet_market::MarketEvent;
use sublet_store::ChainLease;

use super::error::{ApiError, Reply};
use crate::state::ApiState;

pub(super) async fn show(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<LeaseTotal> {
    let stored = state.core.store.find::<ChainLease>(id.as_slice())?;
    let known = stored.into_iter().flat_map(|lease| lease.events).map(|logged| logged.event).collect();
    let total = read(&state.core.chain, id, known).await?;
    let open =
        || ApiError::not_found(format!("no end of the lease {id} is on chain: see `sublet lease list`"));
    total.map(Json).ok_or_else(open)
}

/// The total, or `None` if the lease has not ended. The events that are `known` save reading a long history.
pub async fn read(
    chain: &Chain,
    id: B256,
    mut known: Vec<MarketEvent>,
) -> Result<Option<LeaseTotal>, ChainError> {
    if !known.iter().any(|event| matches!(event, MarketEvent::LeaseActivated { .. })) {
        let histories = chain.history().lease_histories(vec![id]).await?.into_iter();
        known = histories.flat_map(|history| history.events).map(|logged| logged.event).collect();
    } else if total(&known).is_none() {
        known.extend(chain.history().newest_events(id).await?);
    }
    Ok(total(&known))
}

fn total(events: &[MarketEvent]) -> Option<LeaseTotal> {
    let (mut price, mut start) = (None, None);
    for event in events {
        match *event {
            MarketEvent::LeaseOpened { rate, .. } => price = Some(u128::from(rate)),
            MarketEvent::LeaseActivated { started_at, .. } => start = Some(started_at),
            MarketEvent::LeaseEnded { ended_at, refunded, penalty, .. } => {
                let mut total = LeaseTotal::default();
                total.billed_seconds = start.map_or(0, |start| ended_at.saturating_sub(start).into());
                total.cost =
                    Amount(price?.saturating_mul(total.billed_seconds.into()).saturating_add(penalty));
                total.refund = Amount(refunded);
                return Some(total);
            }
            _ => {}
        }
    }
    None
}
