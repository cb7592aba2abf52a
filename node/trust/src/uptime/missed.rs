//! What was said of this node's machines while it was away: peers have it for some hours, and the chain takes it for a day or so.

use std::{collections::HashMap, time::Duration};

use alloy_primitives::{B256, keccak256};
use sublet_core::{Core, EngineError, error::LocalError};
use tokio::time::timeout;

use super::{Judged, LATE, attestations::Attestations, contain, registry::Registry};

/// How old a slot may be, seconds.
const OLDEST: u64 = 86_400;
/// Peers that are asked: each may have been away too.
const PEERS: usize = 3;
/// Answers that a peer may give on one lease: a day of the usual slots takes ten.
const MAX_ANSWERS: usize = 16;
/// How long one of them may take.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Fetches missed attestations from peers.
pub(super) struct Backfill<'a> {
    core: &'a Core,
    registry: &'a Registry,
    attestations: &'a Attestations,
    /// The newest slot of each lease for which peers were asked.
    asked: HashMap<B256, u64>,
}

impl<'a> Backfill<'a> {
    pub(super) fn new(core: &'a Core, registry: &'a Registry, attestations: &'a Attestations) -> Self {
        Self { core, registry, attestations, asked: HashMap::new() }
    }

    /// Asks peers for what this node has not heard of its own machines: once for each slot.
    pub(super) async fn fetch(&mut self) -> Result<(), EngineError> {
        let leases = self.registry.under_terms().await?;
        let facts = self.registry.facts_of(&leases.iter().map(|(lease, _)| lease.id).collect()).await?;
        self.asked.retain(|lease, _| leases.iter().any(|(one, _)| one.id == *lease));
        for (lease, terms) in leases {
            let newest =
                terms.slot_at(self.core.now().saturating_sub(LATE)).saturating_sub(terms.slot.into());
            let known = self.asked.get(&lease.id).copied().unwrap_or_default();
            // None where no validator probes yet.
            let Some(counts) = facts.get(&lease.id).map(|facts| facts.from) else { continue };
            if counts > newest || known >= newest {
                continue;
            }
            let first = counts.max(known.saturating_add(terms.slot.into()));
            let is_done = match self.first_missed(lease.id, &terms, first, newest).await {
                Ok(Some(from)) => self.ask_for(lease.id, from, newest).await,
                other => other.map(|_| true),
            };
            if contain(lease.id, "get attestations that were missed", is_done) == Some(true) {
                self.asked.insert(lease.id, newest);
            }
        }
        Ok(())
    }

    /// The first slot on which too few were heard for a quorum.
    async fn first_missed(
        &self,
        lease: B256,
        terms: &Judged,
        from: u64,
        newest: u64,
    ) -> Result<Option<u64>, EngineError> {
        let needed = self.registry.needed_now(lease, terms).await?;
        let mut slot = terms.slot_at(from.max(self.core.now().saturating_sub(OLDEST)));
        while slot <= newest {
            if self.core.p2p.said().of_slot(lease, slot).len() < needed {
                return Ok(Some(slot));
            }
            slot = slot.saturating_add(terms.slot.into());
        }
        Ok(None)
    }

    /// Whether anybody has answered.
    async fn ask_for(&self, lease: B256, from: u64, newest: u64) -> Result<bool, EngineError> {
        let status = self.core.p2p.status().await.map_err(LocalError::Network)?;
        let mut peers: Vec<B256> = status.peers.iter().filter_map(|peer| peer.node).collect();
        // Others each time.
        peers.sort_by_key(|peer| {
            keccak256([peer.as_slice(), lease.as_slice(), &newest.to_be_bytes()].concat())
        });
        let mut taken = 0_usize;
        let mut answered = false;
        for peer in peers.into_iter().take(PEERS) {
            let mut next = from;
            for _ in 0..MAX_ANSWERS {
                let Ok(Ok(answer)) =
                    timeout(ANSWER_LIMIT, self.core.p2p.attestations(peer, lease, next)).await
                else {
                    break;
                };
                answered = true;
                let Some(last) = answer.last().map(|signed| signed.attestation.slot) else { break };
                for signed in answer.iter().filter(|signed| signed.attestation.lease == lease) {
                    taken += usize::from(self.attestations.take(signed, OLDEST).await?.is_some());
                }
                if last < next || last >= newest {
                    break;
                }
                next = last.saturating_add(1);
            }
        }
        if taken > 0 {
            tracing::info!(%lease, taken, "peers had attestations that this node has missed");
        }
        Ok(answered)
    }
}
