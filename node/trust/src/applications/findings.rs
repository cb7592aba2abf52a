//! What committees of validators agree on, brought to the chain: the pay of this host's workers, and others' workers that are
//! missing.

use alloy_primitives::B256;
use sublet_chain::{Application, SlotFinding, Standing, Version, WorkerPlace};
use sublet_contracts::IApplication::Epoch;
use sublet_core::EngineError;

use super::{Orchestrator, known::terms, plan::Plan};
use crate::uptime::{agreed, epoch_of};

/// Findings of one transaction. With 48 signatures each and 2,000 hosts, so many stay within the gas cap of EIP-7825.
const MOST_AT_ONCE: usize = 8;

/// An epoch's number and a worker's id. That id is the same throughout a round, but each epoch is paid by a finding of its own.
pub(super) type Key = (u32, B256);

impl Orchestrator {
    /// Notes what committees agree on by now.
    pub(super) async fn judge(&self, version: Version, epoch: &Epoch) -> Result<(), EngineError> {
        let (own, news) = (self.core.chain.address(), self.workers.news(self.core.p2p.said()));
        let slashed = if news.is_empty() { Vec::new() } else { self.core.chain.slashed(version).await? };
        for (place, mut attested) in news {
            self.uptime.slash(&attested).await;
            if attested.slot < epoch.startedAt {
                continue;
            }
            attested.votes.retain(|(validator, _)| !slashed.contains(validator));
            let committees = self.uptime.committees(version, epoch_of(attested.slot)).await?;
            // A host shows what speaks for it, and others what speaks against it.
            if let Some(finding) = agreed(&committees, &terms(version), &attested, place.host == own) {
                let mut state = self.lock();
                let key = (epoch.number, attested.lease);
                if !state.said.contains(&key) {
                    state.findings.entry(key).or_insert((place, finding));
                }
            }
        }
        let mut state = self.lock();
        // The treasury hears of a round until the next is over.
        state.findings.retain(|_, (place, _)| place.round.saturating_add(1) >= epoch.round);
        Ok(())
    }

    /// Findings whose slots have begun by the chain's newest block, which this node's clock may be ahead of.
    pub(super) fn ready_findings(&self) -> Vec<(Key, (WorkerPlace, SlotFinding))> {
        let (state, now) = (self.lock(), self.core.chain.newest().head.timestamp);
        let ready = state.findings.iter().filter(|(_, (_, finding))| finding.slot <= now);
        ready.take(MOST_AT_ONCE).map(|(id, finding)| (*id, finding.clone())).collect()
    }

    /// Shows the treasury what is not known there yet.
    pub(super) async fn attest(
        &self,
        application: &Application,
        epoch: u32,
        plan: &Plan,
    ) -> Result<(), EngineError> {
        let own = self.core.chain.address();
        let ready = self.ready_findings();
        if ready.iter().any(|(_, (place, _))| place.host != own) {
            self.wait_for_turn(epoch, plan).await;
        }
        let mut news = Vec::new();
        for (_, (place, finding)) in &ready {
            let standing = application.standing(place).await?;
            let is_news =
                if place.host == own { standing == Standing::Unknown } else { standing != Standing::Missing };
            if is_news {
                self.uptime.draw(application.version, finding.slot).await?;
                news.push((*place, finding.clone()));
            }
        }
        let done = if news.is_empty() { Ok(()) } else { self.show(application, &news).await };
        // What the contract refuses it refuses again: a round that is over, a host that has gone.
        if done
            .as_ref()
            .is_err_and(|error| !matches!(error, EngineError::Chain(error) if error.revert_name().is_some()))
        {
            return done;
        }
        let mut state = self.lock();
        for (id, _) in ready {
            state.findings.remove(&id);
            state.said.insert(id);
        }
        done
    }

    async fn show(
        &self,
        application: &Application,
        news: &[(WorkerPlace, SlotFinding)],
    ) -> Result<(), EngineError> {
        let done = application.attest(news).await?;
        for (WorkerPlace { host, seat, round }, finding) in news {
            let found = finding.votes.first().is_some_and(|(_, vote)| vote.attestation.up);
            tracing::info!(%host, seat, round, found, tx = %done.hash, "validators agree on a worker");
        }
        Ok(())
    }
}
