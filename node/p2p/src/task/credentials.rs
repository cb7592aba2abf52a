//! The network task's part in credentials: what peers may fetch it gives them at once.

use std::time::Instant;

use alloy_primitives::B256;
use libp2p::request_response::{Event, Message};

use super::Task;
use crate::{frame::Malformed, question::Sent};

impl Task {
    pub(super) fn on_credentials(&mut self, event: Event<Result<B256, Malformed>, Vec<u8>>) {
        match event {
            Event::Message { peer, message: Message::Request { request, channel, .. }, .. } => {
                match request {
                    Ok(hash) => {
                        // Who asks too often finds the stream closed.
                        if !self.state.trade_rate.take(peer, Instant::now()) {
                            return;
                        }
                        let shown = self.shown.read().get(&hash).cloned();
                        let bytes =
                            shown.map(|credential| credential.as_bytes().to_vec()).unwrap_or_default();
                        // The peer may be gone.
                        let _ = self.swarm.behaviour_mut().credentials.send_response(channel, bytes);
                    }
                    Err(malformed) => self.on_malformed(
                        peer,
                        &malformed,
                        "requests for credentials that no honest peer sends",
                    ),
                }
            }
            Event::Message { message: Message::Response { request_id, response }, .. } => {
                self.requests.shown(request_id, response);
            }
            Event::OutboundFailure { peer, connection_id, request_id, error } => {
                self.on_unanswered(peer, connection_id, Sent::Credential(request_id), error);
            }
            Event::InboundFailure { peer, error, .. } => {
                tracing::debug!(%peer, %error, "a credential was not delivered");
            }
            Event::ResponseSent { .. } => {}
        }
    }
}
