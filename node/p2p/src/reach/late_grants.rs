//! Drops a relay's grant of a reservation that this node has given up: `libp2p-relay` panics on it.
//!
//! With this filter a reservation ends by closing its listener, and the connection to the relay stays. That connection may
//! carry sessions, because a relay is often a provider too.

use std::collections::HashMap;

use libp2p::{
    PeerId,
    relay::client::Behaviour,
    swarm::{
        ConnectionId, NotifyHandler, THandlerInEvent, THandlerOutEvent, ToSwarm, derive_prelude::Either,
    },
};

use super::asked::Sides;
use crate::inspect::Inspector;

/// The connection on which each relay was asked, for as long as the reservation's listener is open.
#[derive(Debug, Default)]
pub(crate) struct LateGrants(HashMap<PeerId, ConnectionId>);

impl LateGrants {
    /// The listener of the reservation on `relay` has closed.
    pub(crate) fn closed(&mut self, relay: &PeerId) {
        self.0.remove(relay);
    }
}

impl Inspector<Behaviour> for LateGrants {
    fn admits(&self, peer: PeerId, connection: ConnectionId, event: &THandlerOutEvent<Behaviour>) -> bool {
        type Event = <THandlerOutEvent<Behaviour> as Sides>::Left;
        let is_grant = matches!(event, Either::Left(Event::ReservationReqAccepted { .. }));
        !is_grant || self.0.get(&peer) == Some(&connection)
    }

    fn on_action(&mut self, action: &ToSwarm<libp2p::relay::client::Event, THandlerInEvent<Behaviour>>) {
        type Command = <THandlerInEvent<Behaviour> as Sides>::Left;
        if let ToSwarm::NotifyHandler {
            peer_id,
            handler: NotifyHandler::One(connection),
            event: Either::Left(Command::Reserve { .. }),
        } = action
        {
            self.0.insert(*peer_id, *connection);
        }
    }
}
