//! What committees of validators agree on, brought to the chain: the pay of this host's workers, and others' workers that are
//! missing.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_chain::{Application, ChainError, SlotFinding, Standing, Version, WorkerPlace};
use sublet_contracts::IApplication::Epoch;
use sublet_core::{Core, EngineError};

use super::{known::terms, plan::Plan, visits::Applications};
use crate::uptime::{agreed, draw, epoch_of, slash};

/// Findings of one transaction. With 48 signatures each and 2,000 hosts, so many stay within the gas cap of EIP-7825.
const MAX_AT_ONCE: usize = 8;

/// An epoch's number and a worker's id. That id is the same throughout a round, but each epoch is paid by a finding of its own.
type Key = (u32, B256);

/// The findings that are to be shown to the treasury.
pub(super) struct Findings {
    core: Arc<Core>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    findings: BTreeMap<Key, (WorkerPlace, SlotFinding)>,
    /// Those that the treasury knows, or has refused.
    said: HashSet<Key>,
}

impl Findings {
    pub(super) fn new(core: Arc<Core>) -> Self {
        Self { core, state: Mutex::default() }
    }

    /// Forgets what was shown under the last plan.
    pub(super) fn forget_shown(&self) {
        self.state.lock().said.clear();
    }

    /// Notes what committees agree on by now.
    pub(super) async fn judge(
        &self,
        service: &Applications,
        version: Version,
        epoch: &Epoch,
    ) -> Result<(), EngineError> {
        let own = self.core.chain.address();
        let news = service.workers.news(self.core.p2p.said());
        let slashed =
            if news.is_empty() { Vec::new() } else { self.core.chain.validators().slashed(version).await? };
        for (place, mut attested) in news {
            slash(&self.core, &attested).await;
            if attested.slot < epoch.startedAt {
                continue;
            }
            attested.votes.retain(|(validator, _)| !slashed.contains(validator));
            let committees = service.uptime.registry.committees(version, epoch_of(attested.slot)).await?;
            // A host shows what speaks for it, and others what speaks against it.
            if let Some(finding) = agreed(&committees, &terms(version), &attested, place.host == own) {
                let mut state = self.state.lock();
                let key = (epoch.number, attested.lease);
                if !state.said.contains(&key) {
                    state.findings.entry(key).or_insert((place, finding));
                }
            }
        }
        let mut state = self.state.lock();
        // The treasury hears of a round until the next is over.
        state.findings.retain(|_, (place, _)| place.round.saturating_add(1) >= epoch.round);
        Ok(())
    }

    /// Findings whose slots have begun by the chain's newest block, which this node's clock may be ahead of.
    pub(super) fn ready(&self) -> Vec<(Key, (WorkerPlace, SlotFinding))> {
        let state = self.state.lock();
        let now = self.core.chain.newest().head.timestamp;
        let ready = state.findings.iter().filter(|(_, (_, finding))| finding.slot <= now);
        ready.take(MAX_AT_ONCE).map(|(id, finding)| (*id, finding.clone())).collect()
    }

    /// Shows the treasury what is not known there yet.
    pub(super) async fn attest(
        &self,
        application: &Application,
        epoch: u32,
        plan: &Plan,
    ) -> Result<(), EngineError> {
        let own = self.core.chain.address();
        let ready = self.ready();
        if ready.iter().any(|(_, (place, _))| place.host != own) {
            plan.wait_for_turn(own, epoch).await;
        }
        let mut news = Vec::new();
        for (_, (place, finding)) in &ready {
            let standing = application.standing(place).await?;
            let is_news =
                if place.host == own { standing == Standing::Unknown } else { standing != Standing::Missing };
            if is_news {
                draw(&self.core, application.version, finding.slot).await?;
                news.push((*place, finding.clone()));
            }
        }
        let done = if news.is_empty() { Ok(()) } else { show(application, &news).await };
        // What the contract refuses it refuses again: a round that is over, a host that has gone.
        if done.as_ref().is_err_and(|error| error.revert_name().is_none()) {
            return Ok(done?);
        }
        let mut state = self.state.lock();
        for (id, _) in ready {
            state.findings.remove(&id);
            state.said.insert(id);
        }
        Ok(done?)
    }
}

async fn show(application: &Application, news: &[(WorkerPlace, SlotFinding)]) -> Result<(), ChainError> {
    let done = application.attest(news).await?;
    for (WorkerPlace { host, seat, round }, finding) in news {
        let found = finding.votes.first().is_some_and(|(_, vote)| vote.attestation.up);
        tracing::info!(%host, seat, round, found, tx = %done.hash, "validators agree on a worker");
    }
    Ok(())
}
