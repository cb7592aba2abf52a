//! Uptime as committees have found it: of each provider, counted slot by slot as attestations come in, and of one machine of ours.

use std::collections::{BTreeSet, HashMap};

use alloy_primitives::{Address, B256};
use sublet_core::{Core, EngineError, error::LeaseError};
use sublet_market::{
    LeaseState,
    sla::{SlaTerms, Uptime},
};
use sublet_store::{Attested, ChainLease, WeightedTime};

use super::{
    Judged, LATE, UptimeService, contain, epoch_of,
    quorum::{agreed, down_share},
    registry::Registry,
};

/// Slots of a machine that are shown: a day of the usual ones.
const SHOWN: u64 = 144;
/// The newest slot that was counted before the last start.
const COUNTED_KEY: &str = "uptime_counted_until";

/// What committees have found of one machine.
#[derive(Debug, Clone)]
pub struct MachineUptime {
    /// What its provider promises.
    pub terms: SlaTerms,
    /// The first second that counts; 0 while no validator probes.
    pub from: u64,
    /// The slots of the last day that are over, the oldest first.
    pub slots: Vec<FoundSlot>,
    /// Slots of the present window that the contract has counted as down.
    pub credited: usize,
}

/// One slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FoundSlot {
    /// Its first second.
    pub at: u64,
    /// Whether the machine was up; `None` where too few have said the same, or this node was away.
    pub up: Option<bool>,
    /// The middle one of the times to an answer, milliseconds.
    pub latency_ms: u32,
}

/// Adds the slots that are over to their providers' uptime, each once.
pub(super) struct Totals<'a> {
    core: &'a Core,
    registry: &'a Registry,
    /// Slots up to this one were counted by an earlier run. The first pass reads it.
    before: Option<u64>,
    /// The newest slot that this run has counted.
    newest: u64,
    counted: BTreeSet<(u64, B256)>,
}

impl<'a> Totals<'a> {
    pub(super) fn new(core: &'a Core, registry: &'a Registry) -> Self {
        Self { core, registry, before: None, newest: 0, counted: BTreeSet::new() }
    }

    pub(super) async fn count(&mut self) -> Result<(), EngineError> {
        let now = self.core.now();
        let said = self.core.p2p.said();
        let mut over = said.before(now.saturating_sub(LATE));
        let before = match self.before {
            Some(before) => before,
            None => *self.before.insert(self.core.store.meta(COUNTED_KEY)?.unwrap_or_default()),
        };
        // A slot that the network has forgotten cannot come again.
        let oldest = over.first().map_or(0, |(slot, _)| *slot);
        self.counted.retain(|(slot, _)| *slot >= oldest);
        over.retain(|key| key.0 > before && !self.counted.contains(key));
        // One stake alone has nobody ask about leases that it has invented.
        let two = |(slot, lease): &&(u64, B256)| {
            said.of_slot(*lease, *slot).iter().map(|(validator, _)| validator).collect::<BTreeSet<_>>().len()
                > 1
        };
        let leases = over.iter().filter(two).map(|(_, lease)| *lease).collect();
        let facts = self.registry.facts_of(&leases).await?;
        let mut found = HashMap::<Address, WeightedTime>::new();
        let mut newest = 0;
        for (slot, lease) in over {
            let Some(facts) = facts.get(&lease) else { continue };
            let end = slot.saturating_add(facts.terms.slot.into());
            if end.saturating_add(LATE) > now {
                continue;
            }
            let committees = self.registry.committees(facts.terms.version, epoch_of(slot)).await;
            let Some(committees) = contain(lease, "count a slot", committees) else { continue };
            self.counted.insert((slot, lease));
            newest = newest.max(slot);
            let attested = Attested { lease, slot, votes: said.of_slot(lease, slot) };
            if let Some(share) =
                down_share(&committees, &facts.terms, &attested).filter(|_| slot >= facts.from)
            {
                let provider = found.entry(facts.provider).or_default();
                *provider = provider.plus(WeightedTime::of_slot(facts.terms.slot, facts.rate, share));
            }
        }
        // Before they are added up: what a crash cuts off is missing, not counted twice.
        if newest > self.newest {
            self.newest = newest;
            self.core.store.put_meta(COUNTED_KEY, &newest)?;
        }
        for (provider, uptime) in found {
            self.core.store.uptime().count(provider, uptime, now)?;
        }
        Ok(())
    }
}

impl UptimeService {
    /// The uptime of all providers of whom something was heard in the last thirty days.
    ///
    /// # Errors
    /// The store fails.
    pub fn uptimes(&self) -> Result<HashMap<Address, Uptime>, EngineError> {
        Ok(self.core.store.uptime().totals(self.core.now())?)
    }

    /// What committees have found of a machine of ours; `None` where its lease has no terms of service.
    ///
    /// # Errors
    /// There is no such lease, or the chain does not answer.
    pub async fn machine_uptime(&self, id: B256) -> Result<Option<MachineUptime>, EngineError> {
        let lease = self.core.store.find::<ChainLease>(id.as_slice())?.ok_or(LeaseError::Unknown { id })?;
        let Some(terms) = self.registry.terms_of_ours(id).await? else { return Ok(None) };
        let length = u64::from(terms.slot);
        let end = match lease.view.state {
            LeaseState::Active => self.core.now().min(lease.view.funded_until.into()),
            _ => lease.view.funded_until.into(),
        };
        let end = terms.slot_at(end);
        let from = self.core.chain.uptime().counts_from(terms.version, id).await?;
        let mut slots = Vec::new();
        let first = end.saturating_sub(length.saturating_mul(SHOWN)).max(from);
        let mut slot = if from == 0 { end } else { terms.slot_at(first.saturating_add(length - 1)) };
        while slot < end {
            slots.push(self.shown(id, slot, &terms).await?);
            slot = slot.saturating_add(length);
        }
        let decided =
            self.core.chain.uptime().decided(terms.version, id, terms.window_of(self.core.now())).await?;
        Ok(Some(MachineUptime { terms: *terms, from, slots, credited: decided.missed.count_ones() }))
    }

    /// What the committee of a slot has agreed on, as far as this node has heard.
    async fn shown(&self, lease: B256, at: u64, terms: &Judged) -> Result<FoundSlot, EngineError> {
        let votes = self.core.p2p.said().of_slot(lease, at);
        if votes.is_empty() {
            return Ok(FoundSlot { at, up: None, latency_ms: 0 });
        }
        let answers = votes.iter().map(|(_, vote)| vote.attestation).filter(|said| said.up);
        let mut times: Vec<u32> = answers.map(|said| said.latency_ms).collect();
        times.sort_unstable();
        let latency_ms = times.get(times.len() / 2).copied().unwrap_or_default();
        let attested = Attested { lease, slot: at, votes };
        let committees = self.registry.committees(terms.version, epoch_of(at)).await?;
        let up = [true, false].into_iter().find(|up| agreed(&committees, terms, &attested, *up).is_some());
        Ok(FoundSlot { at, up, latency_ms })
    }
}
