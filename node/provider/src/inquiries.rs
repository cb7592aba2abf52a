//! Answers inquiries of buyers, validators and other providers about a machine here.

#![expect(clippy::result_large_err, reason = "a refusal is what is answered, once a request")]

use alloy_primitives::B256;
use sublet_core::moves::{answer_with, never, not_now};
use sublet_market::{
    MoveAnswer,
    inquiry::{Inquiry, Reply},
    stop::StopNotice,
};
use sublet_p2p::TunnelStream;
use sublet_store::{Promise, Store};

use super::promises;

/// Answers the peer `node`.
pub async fn answer(store: &Store, node: B256, inquiry: Inquiry, mut stream: TunnelStream) {
    let reply = match inquiry {
        Inquiry::Stopped(notice) => keep_stop_notice(store, node, notice),
        Inquiry::StopNotice { lease } => stop_notice(store, lease),
        _ => Err(never("that is asked of a buyer's node")),
    };
    match reply {
        Ok(reply) => answer_with(&mut stream, &reply).await,
        Err(no) => answer_with(&mut stream, &no).await,
    }
}

fn keep_stop_notice(store: &Store, node: B256, notice: StopNotice) -> Result<Reply, MoveAnswer> {
    promises::bought_by(store, node, notice.lease)?;
    let kept = promises::update(store, notice.lease, |promise| promise.stop_notice = Some(notice));
    kept.map(|()| Reply::Noted).map_err(|e| not_now(&e))
}

fn stop_notice(store: &Store, lease: B256) -> Result<Reply, MoveAnswer> {
    let promise = store.get::<Promise>(lease.as_slice()).map_err(|e| not_now(&e))?;
    let notice = promise.and_then(|promise| promise.stop_notice);
    notice.map(Reply::Stopped).ok_or_else(|| never("there is no stop notice"))
}
