//! A synchronisation request for the network task.

use libp2p::{PeerId, request_response::OutboundFailure};
use tokio::sync::oneshot;

use super::wire::{Request, Response};

/// A request of ours, on its way through the network task.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) peer: PeerId,
    pub(crate) request: Request,
    pub(crate) reply: oneshot::Sender<Result<Response, OutboundFailure>>,
}
