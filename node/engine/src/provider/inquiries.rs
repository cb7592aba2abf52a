//! Answers inquiries of buyers, validators and other providers about a machine here.

#![expect(clippy::result_large_err, reason = "a refusal is what is answered, once a request")]

use alloy_primitives::B256;
use sublet_market::{
    MoveAnswer,
    inquiry::{Inquiry, Reply},
    stop::StopNotice,
};
use sublet_p2p::TunnelStream;
use sublet_store::Promise;

use super::Provider;
use crate::moves::{answer_with, never, not_now};

impl Provider {
    /// Answers the peer `node`.
    pub(crate) async fn take_inquiry(&self, node: B256, inquiry: Inquiry, mut stream: TunnelStream) {
        let reply = match inquiry {
            Inquiry::Stopped(notice) => self.keep_stop_notice(node, notice),
            Inquiry::StopNotice { lease } => self.stop_notice(lease),
            _ => Err(never("that is asked of a buyer's node")),
        };
        match reply {
            Ok(reply) => answer_with(&mut stream, &reply).await,
            Err(no) => answer_with(&mut stream, &no).await,
        }
    }

    /// The promise of a lease that the peer `node` has bought.
    pub(crate) fn bought_by(&self, node: B256, lease: B256) -> Result<Promise, MoveAnswer> {
        let promise = self.core.store.get::<Promise>(lease.as_slice()).map_err(|e| not_now(&e))?;
        let promise = promise.filter(|promise| promise.bid.order.node == node);
        promise.ok_or_else(|| never("no machine of yours runs here under this lease"))
    }

    fn keep_stop_notice(&self, node: B256, notice: StopNotice) -> Result<Reply, MoveAnswer> {
        self.bought_by(node, notice.lease)?;
        let kept = self.update_if_there(notice.lease, |promise| promise.stop_notice = Some(notice));
        kept.map(|()| Reply::Noted).map_err(|e| not_now(&e))
    }

    fn stop_notice(&self, lease: B256) -> Result<Reply, MoveAnswer> {
        let promise = self.core.store.get::<Promise>(lease.as_slice()).map_err(|e| not_now(&e))?;
        let notice = promise.and_then(|promise| promise.stop_notice);
        notice.map(Reply::Stopped).ok_or_else(|| never("there is no stop notice"))
    }
}
