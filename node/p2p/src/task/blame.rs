//! Bans peers that break a protocol, and lifts the bans.

use std::time::Instant;

use libp2p::PeerId;

use super::Task;
use crate::{
    BanCounters,
    behaviour::{BLAMED, GRAYLIST},
    sync::Blame,
};

impl Task {
    /// Bans a peer for its gossip.
    pub(super) fn blame(&mut self, blame: Blame) {
        self.blame_for(blame, |banned| &mut banned.gossip);
    }

    /// Sends a peer away that broke a protocol in a way that no honest one does, and keeps it out for a while.
    pub(super) fn blame_for(&mut self, blame: Blame, counter: fn(&mut BanCounters) -> &mut u64) {
        let Some((peer, why)) = blame else { return };
        let forgiven = self.bans.add(peer, Instant::now());
        forgiven.into_iter().for_each(|peer| self.forgive(peer));
        let behaviour = self.swarm.behaviour_mut();
        // What it had sent before it went is still coming in.
        if behaviour.banned.block_peer(peer) {
            tracing::info!(%peer, why, "a peer broke the protocol and is banned");
            behaviour.gossip.set_application_score(&peer, BLAMED);
            self.sync.blamed();
            *counter(&mut self.banned) += 1;
            self.discovery.store.forget(&peer);
        }
    }

    /// Whose time is up may come again.
    pub(super) fn lift_bans(&mut self, now: Instant) {
        self.bans.lift(now).into_iter().for_each(|peer| self.forgive(peer));
    }

    fn forgive(&mut self, peer: PeerId) {
        let behaviour = self.swarm.behaviour_mut();
        behaviour.banned.unblock_peer(peer);
        behaviour.gossip.set_application_score(&peer, 0.0);
    }

    /// What gossipsub refuses before we see it is as much of a fault as what we refuse.
    pub(super) fn blame_refused(&mut self) {
        for (peer, count) in self.swarm.behaviour_mut().gossip.inspector.take() {
            let blame = self.gossip.refused(peer, count);
            self.blame(blame);
        }
    }

    /// Gossipsub counts more than we see, as the same forgery sent again and again: who was caught and is not
    /// listened to any more need not stay.
    pub(super) fn send_offenders_away(&mut self, now: Instant) {
        let gossip = &self.swarm.behaviour().gossip;
        let is_graylisted = |peer: &PeerId| gossip.peer_score(peer).is_some_and(|score| score < GRAYLIST);
        let offenders: Vec<PeerId> = self
            .peers
            .iter()
            .map(|(peer, _)| peer)
            .filter(|peer| self.gossip.has_faults(peer, now) && is_graylisted(peer))
            .copied()
            .collect();
        for peer in offenders {
            self.blame(Some((peer, "repeated forgeries".to_owned())));
        }
    }
}
