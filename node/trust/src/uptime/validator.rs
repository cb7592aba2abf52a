//! A node that is a validator: locks its stake, finds the slots in whose committees it sits, probes once in each, and signs what
//! it found.
//!
//! It never says two things of one slot: what it has probed is remembered, and after a start it leaves out all slots that an
//! earlier run may have signed.

use std::{
    collections::{BTreeSet, HashMap},
    future::pending,
    hash::{BuildHasher as _, RandomState},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sublet_buyer::Buyer;
use sublet_core::{Core, EngineError, follower::applied_block, key_exchange};
use sublet_market::{
    LeaseState,
    sla::{Attestation, SlaTerms},
};
use sublet_runtime::{JobEnd, Jobs, Reconciler, Runner};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::{
    Judged, UptimeService, contain,
    error::UptimeError,
    excuse::{Parties, is_excused},
    stake::{Stakes, Staking},
};

/// How often leases are polled.
const PASS: Duration = Duration::from_secs(2);
/// Blocks after which the position in the chain is stored.
const STORED_EVERY: u64 = 1_000;
/// Leases that one question names.
const AT_ONCE: usize = 100;
/// Leases that are watched at most; more are another validator's.
const MAX_WATCHED: usize = 10_000;
/// Leases that were opened and for which nobody has asked for validators yet: 96 bytes each.
const MAX_OPENED: usize = 100_000;
/// From the last probe in a slot to its end, beside the longest answer, seconds: what was found is heard within the slot.
const MARGIN: u64 = 4;
/// Probes in a longer slot are as far apart as they may be and still be news, seconds.
const LONGEST_SPREAD: u64 = 1_800;

/// The validator engine.
pub struct Validator {
    core: Arc<Core>,
    uptime: Arc<UptimeService>,
    buyer: Arc<Buyer>,
    staking: Staking,
    jobs: Arc<Jobs>,
    /// The host keys that were seen first, by lease.
    keys: Mutex<HashMap<B256, Vec<u8>>>,
    /// Leases that were over when their machines did not answer.
    over: Mutex<BTreeSet<B256>>,
    /// By what nobody else knows when this node probes.
    secret: RandomState,
}

/// A lease under terms of service.
#[derive(Debug, Clone, Copy)]
struct Watched {
    nodes: Parties,
    buyer: Address,
    rate: u64,
    terms: Judged,
    /// The first second that counts.
    from: u64,
    /// Its funds end here, as far as is known.
    until: u64,
    /// The last slot that was probed.
    last: u64,
}

impl Watched {
    fn next_slot(&self, now: u64) -> u64 {
        self.terms.slot_at(now).saturating_add(self.terms.slot.into())
    }
}

/// What a pass remembers for the next.
#[derive(Default, Serialize, Deserialize)]
struct Memory {
    next_block: u64,
    /// The nodes of the parties of leases.
    opened: HashMap<B256, Parties>,
    begun: Vec<(B256, u64)>,
    #[serde(skip)]
    watched: HashMap<B256, Watched>,
}

impl Memory {
    /// What the next process starts with: it reads the watched leases again, as if they had just begun.
    fn to_store(&self) -> Self {
        let mut opened = self.opened.clone();
        let mut begun = self.begun.clone();
        opened.extend(self.watched.iter().map(|(lease, watched)| (*lease, watched.nodes)));
        begun.extend(self.watched.iter().map(|(lease, watched)| (*lease, watched.from)));
        Self { next_block: self.next_block, opened, begun, watched: HashMap::new() }
    }
}

/// Starts the probes that are due.
struct Probes<'a> {
    validator: &'a Arc<Validator>,
    memory: Memory,
    /// Slots up to this one may have been signed by an earlier run.
    began: u64,
    /// Whether a probe had to wait in the last pass.
    is_behind: bool,
}

impl Reconciler for Probes<'_> {
    type Error = EngineError;

    async fn pass(&mut self) -> Result<(), EngineError> {
        self.validator.read_news(&mut self.memory).await?;
        self.is_behind = !self.validator.start_probes(&mut self.memory, self.began).await;
        Ok(())
    }

    /// A probe that had to wait starts as soon as another ends, because its slot may be almost over.
    async fn trigger(&mut self) {
        if self.is_behind { self.validator.jobs.finished().notified().await } else { pending().await }
    }
}

impl Validator {
    /// An engine; nothing happens before [`Validator::run`].
    #[must_use]
    pub fn new(
        uptime: Arc<UptimeService>,
        buyer: Arc<Buyer>,
        staking: Staking,
        stop: CancellationToken,
    ) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(&uptime.core),
            uptime,
            buyer,
            staking,
            jobs: Jobs::new(stop),
            keys: Mutex::default(),
            over: Mutex::default(),
            secret: RandomState::new(),
        })
    }

    /// Probes machines until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let Some(began) = self.uptime.attestations.attests_after() else { return stop.cancelled().await };
        self.uptime.is_validator.store(true, Ordering::Relaxed);
        let stored = self.core.store.meta(&self.memory_key()).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the validator's position in the chain: reading all of it");
            None
        });
        let memory = stored.unwrap_or_else(|| Memory {
            next_block: self.core.chain.deployment().block,
            ..Memory::default()
        });
        let stakes = Stakes::new(&self.core, self.staking.clone(), &self.uptime.stake_error);
        let probes = Probes { validator: &self, memory, began, is_behind: false };
        // Side by side: a transaction that waits for its block holds up no probe.
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = Runner::every(PASS, &stop).run("this validator's stakes", stakes) => {}
            () = Runner::every(PASS, &stop).run("the machines that this validator checks", probes) => {}
        }
    }

    /// A market that was extended has logs in further contracts, also in blocks that were read.
    fn memory_key(&self) -> String {
        format!("validator_memory_{}", self.core.chain.deployment().versions().len())
    }

    async fn read_news(&self, memory: &mut Memory) -> Result<(), EngineError> {
        let news = self.core.chain.uptime().trust_news(memory.next_block, applied_block(&self.core)?).await?;
        let is_due = memory.next_block / STORED_EVERY < news.next_block / STORED_EVERY;
        memory.next_block = news.next_block;
        if memory.opened.len() > MAX_OPENED {
            memory.opened.clear();
        }
        memory.opened.extend(
            news.opened.into_iter().map(|(lease, buyer, provider)| (lease, Parties { buyer, provider })),
        );
        memory.begun.extend(news.begun);
        self.watch_new(memory).await?;
        self.leave_ended(memory).await?;
        if is_due {
            self.core.store.put_meta(&self.memory_key(), &memory.to_store())?;
        }
        Ok(())
    }

    /// Starts the probes that are due. Returns false if one has to wait: a provider takes one probe of a lease at a time.
    async fn start_probes(self: &Arc<Self>, memory: &mut Memory, began: u64) -> bool {
        let now = self.core.now();
        let mut are_all_started = true;
        for (lease, watched) in &mut memory.watched {
            let terms = watched.terms;
            let slot = terms.slot_at(now);
            let is_new = slot > watched.last && slot > began;
            let counts = slot >= watched.from && slot.saturating_add(terms.slot.into()) <= watched.until;
            if !is_new || !counts || now < slot.saturating_add(self.moment(*lease, slot, &terms)) {
                continue;
            }
            let is_drawn = self.uptime.registry.is_drawn(*lease, slot, &terms, self.core.account.key()).await;
            let Some(is_drawn) = contain(*lease, "read the committee of a slot", is_drawn) else { continue };
            if watched.nodes.provider != self.core.node && is_drawn {
                let validator = Arc::clone(self);
                let lease = *lease;
                let watched = *watched;
                if !self.jobs.try_start(lease, async move { validator.probe(lease, watched, slot).await }) {
                    are_all_started = false;
                    continue;
                }
            }
            watched.last = slot;
        }
        are_all_started
    }

    /// When this node probes, in seconds of the slot. Nobody else can tell, so that a provider has to keep its promise all the time.
    fn moment(&self, lease: B256, slot: u64, terms: &SlaTerms) -> u64 {
        let answer = u64::from(terms.latency_ms).div_ceil(1_000);
        let spread = u64::from(terms.slot).saturating_sub(answer + MARGIN).clamp(1, LONGEST_SPREAD);
        self.secret.hash_one((lease, slot)).checked_rem(spread).unwrap_or_default()
    }

    /// Watches leases for which somebody has asked for validators.
    async fn watch_new(&self, memory: &mut Memory) -> Result<(), EngineError> {
        while !memory.begun.is_empty() {
            let part: Vec<(B256, u64)> = memory.begun.iter().take(AT_ONCE).copied().collect();
            let ids = part.iter().map(|(lease, _)| *lease).collect();
            for (&(lease, from), (view, arbiter)) in
                part.iter().zip(self.core.chain.uptime().judged_leases(ids).await?)
            {
                let Some(nodes) = memory.opened.remove(&lease) else { continue };
                if view.state == LeaseState::Active
                    && memory.watched.len() < MAX_WATCHED
                    && let Some(terms) = self.uptime.registry.terms_of(arbiter).await?
                {
                    let until = view.funded_until.into();
                    let watched =
                        Watched { nodes, buyer: view.buyer, rate: view.rate, terms, from, until, last: 0 };
                    memory.watched.insert(lease, watched);
                }
            }
            memory.begun.drain(..part.len());
        }
        Ok(())
    }

    /// Leaves out leases that are over. Those whose funds seem to have ended may have been prolonged.
    async fn leave_ended(&self, memory: &mut Memory) -> Result<(), EngineError> {
        for lease in std::mem::take(&mut *self.over.lock()) {
            memory.watched.remove(&lease);
            self.keys.lock().remove(&lease);
        }
        let now = self.core.now();
        let ending = memory.watched.iter().filter(|(_, watched)| watched.until < watched.next_slot(now));
        let ids: Vec<B256> = ending.map(|(lease, _)| *lease).take(AT_ONCE).collect();
        if ids.is_empty() {
            return Ok(());
        }
        for (lease, (view, _)) in ids.iter().zip(self.core.chain.uptime().judged_leases(ids.clone()).await?) {
            let until = u64::from(view.funded_until);
            if view.state == LeaseState::Ended || until < now {
                self.over.lock().insert(*lease);
            } else if let Some(watched) = memory.watched.get_mut(lease) {
                watched.until = until;
            }
        }
        Ok(())
    }

    /// Probes once, and says what it found.
    async fn probe(&self, lease: B256, watched: Watched, slot: u64) -> JobEnd {
        let Watched { nodes, buyer, rate, terms, .. } = watched;
        let funds = self.core.chain.uptime().funds_of(terms.version, buyer).await;
        if funds.is_ok_and(|funds| funds.counted() < terms.pay(rate)) {
            tracing::debug!(%lease, slot, %buyer, "nobody pays for a look at this machine");
            return JobEnd::Done;
        }
        let begun = Instant::now();
        let moment = self.core.now();
        let limit = Duration::from_millis(terms.latency_ms.into());
        let visit = async {
            let mut stream = self.buyer.tunnels.open_probe(nodes.provider, lease).await?;
            key_exchange::exchange(&mut stream)
                .await
                .map_err(|error| EngineError::from(UptimeError::KeyExchange(error)))
        };
        let found = timeout(limit, visit).await.unwrap_or_else(|_| Err(UptimeError::ProbeTimedOut.into()));
        let up = match &found {
            Ok(key) => self.keys.lock().entry(lease).or_insert_with(|| key.clone()) == key,
            Err(_) => false,
        };
        if !up && !self.may_blame(lease).await {
            return JobEnd::Done;
        }
        if !up && is_excused(&self.core, lease, nodes, moment).await {
            tracing::info!(%lease, slot, "abstaining: the machine is down by its buyer's wish");
            return JobEnd::Done;
        }
        let latency_ms = if up { u32::try_from(begun.elapsed().as_millis()).unwrap_or(u32::MAX) } else { 0 };
        let why = found.err().map(|error| error.to_string());
        tracing::info!(%lease, slot, up, latency_ms, why, "looked at a machine");
        if let Err(error) = self.uptime.attestations.attest(Attestation { lease, slot, up, latency_ms }).await
        {
            tracing::warn!(%lease, slot, %error, "cannot say what was found");
        }
        JobEnd::Done
    }

    /// Whether it is the machine that is missing: its lease runs, and this node reaches others.
    async fn may_blame(&self, lease: B256) -> bool {
        let Ok(view) = self.core.chain.lease(lease).await else { return false };
        if view.state == LeaseState::Ended {
            self.over.lock().insert(lease);
        }
        view.is_paid(self.core.now())
            && self.core.p2p.status().await.is_ok_and(|status| !status.peers.is_empty())
    }
}
