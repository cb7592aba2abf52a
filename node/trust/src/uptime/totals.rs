//! Uptime as committees have found it: of each provider, counted slot by slot as attestations come in, and of one machine of ours.

use std::collections::{BTreeSet, HashMap};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_core::{EngineError, error::LeaseError};
use sublet_market::{
    LeaseState,
    sla::{SlaTerms, Uptime},
};
use sublet_store::{Attested, ChainLease, WeightedTime};

use super::{
    Judged, UptimeService, committee_of, contain, epoch_of,
    quorum::{agreed, down_share},
};

/// How long after its slot the last word may come, seconds.
pub(super) const LATE: u64 = 60;
/// Slots of a machine that are shown: a day of the usual ones.
const SHOWN: u64 = 144;
/// The newest slot that was counted before the last start.
const COUNTED_KEY: &str = "uptime_counted_until";

/// Slots that were counted.
#[derive(Debug, Default)]
pub(super) struct Counted(Mutex<Option<Slots>>);

#[derive(Debug, Default)]
struct Slots {
    /// Those up to here were counted by an earlier run.
    before: u64,
    newest: u64,
    all: BTreeSet<(u64, B256)>,
}

/// What committees have found of one machine.
#[derive(Debug, Clone)]
pub struct MachineUptime {
    /// What its provider promises.
    pub terms: SlaTerms,
    /// The first second that counts; 0 while no validator looks.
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

impl UptimeService {
    /// The uptime of all providers of whom something was heard in the last thirty days.
    ///
    /// # Errors
    /// The store fails.
    pub fn uptimes(&self) -> Result<HashMap<Address, Uptime>, EngineError> {
        Ok(self.core.store.uptimes(self.core.now())?)
    }

    /// Counts the slots that are over.
    pub(super) async fn count_uptime(&self) -> Result<(), EngineError> {
        let (now, said) = (self.core.now(), self.core.p2p.said());
        let over = self.uncounted(said.before(now.saturating_sub(LATE)))?;
        // One stake alone has nobody ask about leases that it has invented.
        let two = |(slot, lease): &&(u64, B256)| {
            said.of_slot(*lease, *slot).iter().map(|(validator, _)| validator).collect::<BTreeSet<_>>().len()
                > 1
        };
        let leases = over.iter().filter(two).map(|(_, lease)| *lease).collect();
        let facts = self.facts_of(&leases).await?;
        let (mut found, mut counted) = (HashMap::<Address, WeightedTime>::new(), Vec::new());
        for (slot, lease) in over {
            let Some(facts) = facts.get(&lease) else { continue };
            let end = slot.saturating_add(facts.terms.slot.into());
            if end.saturating_add(LATE) > now {
                continue;
            }
            let committees = self.committees(facts.terms.version, epoch_of(slot)).await;
            let Some(committees) = contain(lease, "count a slot", committees) else { continue };
            counted.push((slot, lease));
            let attested = Attested { lease, slot, votes: said.of_slot(lease, slot) };
            if let Some(share) =
                down_share(&committees, &facts.terms, &attested).filter(|_| slot >= facts.from)
            {
                let provider = found.entry(facts.provider).or_default();
                *provider = provider.plus(WeightedTime::of_slot(facts.terms.slot, facts.rate, share));
            }
        }
        self.note_counted(counted)?;
        for (provider, uptime) in found {
            self.core.store.count_uptime(provider, uptime, now)?;
        }
        Ok(())
    }

    fn uncounted(&self, mut slots: BTreeSet<(u64, B256)>) -> Result<BTreeSet<(u64, B256)>, EngineError> {
        let mut counted = self.state.counted.0.lock();
        if counted.is_none() {
            let before = self.core.store.meta(COUNTED_KEY)?.unwrap_or_default();
            *counted = Some(Slots { before, newest: before, ..Slots::default() });
        }
        let Some(counted) = counted.as_mut() else { return Ok(BTreeSet::new()) };
        // What is forgotten there cannot come again.
        let oldest = slots.first().map_or(0, |(slot, _)| *slot);
        counted.all.retain(|(slot, _)| *slot >= oldest);
        slots.retain(|key| key.0 > counted.before && !counted.all.contains(key));
        Ok(slots)
    }

    /// Before they are added up: what a crash cuts off is missing, not counted twice.
    fn note_counted(&self, slots: Vec<(u64, B256)>) -> Result<(), EngineError> {
        let mut counted = self.state.counted.0.lock();
        let Some(counted) = counted.as_mut() else { return Ok(()) };
        let newest = slots.iter().map(|(slot, _)| *slot).max().unwrap_or_default();
        counted.all.extend(slots);
        if newest > counted.newest {
            counted.newest = newest;
            self.core.store.put_meta(COUNTED_KEY, &newest)?;
        }
        Ok(())
    }

    /// What the committee of a slot has agreed on, as far as this node has heard.
    async fn found(&self, lease: B256, slot: u64, terms: &Judged) -> Result<Option<bool>, EngineError> {
        let attested = Attested { lease, slot, votes: self.core.p2p.said().of_slot(lease, slot) };
        let committees = self.committees(terms.version, epoch_of(slot)).await?;
        let is = |up| agreed(&committees, terms, &attested, up).is_some();
        Ok(if is(true) { Some(true) } else { is(false).then_some(false) })
    }

    /// What committees have found of a machine of ours; `None` where its lease has no terms of service.
    ///
    /// # Errors
    /// There is no such lease, or the chain does not answer.
    pub async fn machine_uptime(&self, id: B256) -> Result<Option<MachineUptime>, EngineError> {
        let lease = self.core.store.find::<ChainLease>(id.as_slice())?.ok_or(LeaseError::Unknown { id })?;
        let Some(terms) = self.terms_of_ours(id).await? else { return Ok(None) };
        let length = u64::from(terms.slot);
        let end = match lease.view.state {
            LeaseState::Active => self.core.now().min(lease.view.funded_until.into()),
            _ => lease.view.funded_until.into(),
        };
        let end = terms.slot_at(end);
        let from = self.core.chain.counts_from(terms.version, id).await?;
        let mut slots = Vec::new();
        let first = end.saturating_sub(length.saturating_mul(SHOWN)).max(from);
        let mut slot = if from == 0 { end } else { terms.slot_at(first.saturating_add(length - 1)) };
        while slot < end {
            slots.push(self.shown(id, slot, &terms).await?);
            slot = slot.saturating_add(length);
        }
        let decided = self.core.chain.decided(terms.version, id, terms.window_of(self.core.now())).await?;
        Ok(Some(MachineUptime { terms: *terms, from, slots, credited: decided.missed.count_ones() }))
    }

    async fn shown(&self, lease: B256, at: u64, terms: &Judged) -> Result<FoundSlot, EngineError> {
        let votes = self.core.p2p.said().of_slot(lease, at);
        if votes.is_empty() {
            return Ok(FoundSlot { at, up: None, latency_ms: 0 });
        }
        let mut times: Vec<u32> = votes
            .iter()
            .map(|(_, vote)| vote.attestation)
            .filter(|said| said.up)
            .map(|said| said.latency_ms)
            .collect();
        times.sort_unstable();
        let latency_ms = times.get(times.len() / 2).copied().unwrap_or_default();
        Ok(FoundSlot { at, up: self.found(lease, at, terms).await?, latency_ms })
    }

    /// How many of a slot's committee must agree now.
    pub(super) async fn needed_now(&self, lease: B256, terms: &Judged) -> Result<usize, EngineError> {
        let committees = self.committees(terms.version, epoch_of(self.core.now())).await?;
        Ok(terms.needed(committee_of(&committees, lease, 0, terms).count()))
    }
}
