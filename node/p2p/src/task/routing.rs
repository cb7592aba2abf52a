//! The network task's part in the routing table: peers that are looked for, and where each says that it is reached.

use std::time::Instant;

use libp2p::kad;

use super::Task;
use crate::peer_records;

impl Task {
    pub(super) fn on_kad(&mut self, event: kad::Event) {
        match event {
            kad::Event::OutboundQueryProgressed {
                result: kad::QueryResult::GetRecord(Ok(kad::GetRecordOk::FoundRecord(found))),
                ..
            } => {
                // What its peer has not signed says nothing.
                if let Some((peer, addresses)) = peer_records::addresses(&found.record) {
                    self.requests.told(&peer, addresses);
                }
            }
            kad::Event::OutboundQueryProgressed { id, result, step, .. } if step.last => {
                self.on_query(id, result);
            }
            kad::Event::InboundRequest {
                request: kad::InboundRequest::PutRecord { record: Some(record), .. },
            } => {
                let own = *self.swarm.local_peer_id();
                let store = self.swarm.behaviour_mut().kad.store_mut();
                peer_records::keep(store, own, record, Instant::now());
            }
            kad::Event::RoutingUpdated { .. } => self.requests.look_up(&mut self.swarm, Instant::now()),
            _ => {}
        }
    }

    fn on_query(&mut self, id: kad::QueryId, result: kad::QueryResult) {
        let kad::QueryResult::GetClosestPeers(result) = result else { return };
        let peers = match result {
            Ok(ok) => ok.peers,
            Err(kad::GetClosestPeersError::Timeout { peers, .. }) => peers,
        };
        self.requests.looked_up(&mut self.swarm, id, |wanted| {
            peers.iter().filter(|peer| peer.peer_id == *wanted).flat_map(|peer| peer.addrs.clone()).collect()
        });
    }

    /// Gives out where others reach this node, signed, if that has changed.
    pub(super) fn tell_where_we_are(&mut self, now: Instant) {
        if !self.discover || self.state.peers.is_empty() {
            return;
        }
        let Some(record) = self.record.due(self.swarm.external_addresses(), now) else { return };
        // Whoever does not take it in, does not: it is renewed.
        if let Err(error) = self.swarm.behaviour_mut().kad.put_record(record, kad::Quorum::One) {
            tracing::debug!(%error, "the node's own record is not given out");
        }
    }
}
