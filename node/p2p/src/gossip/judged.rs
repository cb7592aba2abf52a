//! Attestations and sales of reservations: the same limits and blame as for orders. All but the size is the engine's to judge, as
//! it knows who their signers are.

use std::time::Instant;

use libp2p::{
    PeerId, Swarm,
    gossipsub::{MessageAcceptance, MessageId},
};
use tokio::sync::oneshot;

use super::{GossipFlow, MAX_VERDICTS, report};
use crate::{
    GossipVerdict, InboundGossip, VERDICT_LIMIT, behaviour::Behaviour, names::EngineTopic,
    peer_limits::Entry, sync::Blame,
};

/// A judged one; none in time.
#[derive(Debug)]
pub(crate) struct EngineJudged {
    from: PeerId,
    id: MessageId,
    verdict: Option<GossipVerdict>,
}

impl GossipFlow {
    /// A message under a new id, which must have `size` bytes and reaches the engine as `kind`.
    pub(crate) fn received_for_engine(
        &mut self,
        swarm: &mut Swarm<Behaviour>,
        from: PeerId,
        id: MessageId,
        data: Vec<u8>,
        (size, kind): EngineTopic,
    ) -> Blame {
        self.counters.received += 1;
        match self.peer_limits.enter(from, Instant::now()) {
            Entry::Welcome => {}
            Entry::Full => {
                self.shed(swarm, &from, &id);
                return None;
            }
            Entry::Flood => {
                self.shed(swarm, &from, &id);
                return Some((from, "more gossip than an honest node sends".to_owned()));
            }
        }
        if data.len() != size {
            self.peer_limits.leave(&from);
            return self.reject(swarm, from, &id);
        }
        let (verdict, answer) = oneshot::channel();
        let inbound = kind(Box::new(InboundGossip { from, data, verdict }));
        // As with orders, a quarter of the queue is left to requests.
        let full = self.inbound.capacity() <= self.inbound.max_capacity() / 4;
        if full || self.by_engine.len() >= MAX_VERDICTS || self.inbound.try_send(inbound).is_err() {
            self.peer_limits.leave(&from);
            self.shed(swarm, &from, &id);
            return None;
        }
        self.by_engine.push(Box::pin(async move {
            let verdict = tokio::time::timeout(VERDICT_LIMIT, answer).await.ok().and_then(Result::ok);
            EngineJudged { from, id, verdict }
        }));
        None
    }

    pub(super) fn on_engine_verdict(&mut self, swarm: &mut Swarm<Behaviour>, judged: EngineJudged) -> Blame {
        let EngineJudged { from, id, verdict } = judged;
        self.peer_limits.leave(&from);
        match verdict {
            Some(GossipVerdict::Reject) => return self.reject(swarm, from, &id),
            // Else a signer could have honest nodes send more than their neighbours put up with.
            Some(GossipVerdict::Forward(signer)) if !self.peer_limits.may_forward(signer, Instant::now()) => {
                self.shed(swarm, &from, &id);
            }
            Some(GossipVerdict::Forward(_)) => {
                self.counters.accepted += 1;
                if !report(swarm, &id, &from, MessageAcceptance::Accept) {
                    self.counters.expired += 1;
                }
            }
            Some(GossipVerdict::Ignore) => {
                self.counters.ignored += 1;
                report(swarm, &id, &from, MessageAcceptance::Ignore);
            }
            None => {
                self.counters.unanswered += 1;
                report(swarm, &id, &from, MessageAcceptance::Ignore);
            }
        }
        None
    }
}
