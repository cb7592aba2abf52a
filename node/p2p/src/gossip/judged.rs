//! Attestations and sales of reservations: the same limits and blame as for orders. All but the size is the engine's to judge, as
//! it knows who their signers are.

use std::{ops::ControlFlow, time::Instant};

use libp2p::{
    PeerId, Swarm,
    gossipsub::{MessageAcceptance, MessageId},
};
use tokio::sync::oneshot;

use super::{GossipFlow, MAX_VERDICTS, report};
use crate::{
    GossipVerdict, InboundGossip, VERDICT_LIMIT, behaviour::Behaviour, names::EngineTopic, sync::Blame,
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
        if let ControlFlow::Break(blame) = self.enter(swarm, from, &id, Instant::now()) {
            return blame;
        }
        if data.len() != size {
            self.peer_limits.leave(&from);
            return self.reject(swarm, from, &id);
        }
        let (verdict, answer) = oneshot::channel();
        let inbound = kind(Box::new(InboundGossip { from, data, verdict }));
        if self.by_engine.len() >= MAX_VERDICTS || !self.offer(inbound) {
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
            Some(GossipVerdict::Forward(signer)) => self.forward(swarm, &from, &id, signer),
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
