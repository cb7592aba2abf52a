//! What the chain says of validators, committees and leases with an uptime promise, cached.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_chain::{Committees, Version};
use sublet_core::{Core, EngineError};
use sublet_market::{LeaseState, TunnelRefusal, Voucher};
use sublet_store::{ChainLease, Promise, Purchase};

use super::{CLOCKS, Judged, MAX_EPOCHS, committee_of, epoch_of, error::UptimeError};

/// Arbiters whose terms are cached.
const MAX_TERMS: usize = 4_096;
/// Leases that one question names, and that a pass asks about: who invents some has nobody else forgotten.
const AT_ONCE: usize = 100;
/// Leases that are remembered.
const MAX_LEASES: usize = 16_384;
/// For so long a lease without terms is not asked about again, seconds: it may be settled a moment later.
const NO_LASTS: u64 = 600;

/// A lease whose machine committees probe.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts {
    pub(super) buyer: Address,
    pub(super) provider: Address,
    /// Base units a second.
    pub(super) rate: u64,
    pub(super) terms: Judged,
    /// The first second that counts.
    pub(super) from: u64,
}

/// Looks up committees, terms and leases. An attestation names only a lease's id, which may be another node's.
pub(crate) struct Registry {
    core: Arc<Core>,
    epochs: Mutex<BTreeMap<(u64, Version), Arc<Committees>>>,
    /// Many attestations come at the beginning of an epoch: the chain is asked once.
    asking: tokio::sync::Mutex<()>,
    terms: Mutex<HashMap<Address, Judged>>,
    /// The facts of each lease, or until when it counts as having none.
    leases: Mutex<HashMap<B256, Result<Facts, u64>>>,
}

impl Registry {
    pub(super) fn new(core: Arc<Core>) -> Self {
        Self {
            core,
            epochs: Mutex::default(),
            asking: Default::default(),
            terms: Mutex::default(),
            leases: Mutex::default(),
        }
    }

    /// The committees of an epoch that has begun.
    pub(crate) async fn committees(
        &self,
        version: Version,
        epoch: u64,
    ) -> Result<Arc<Committees>, EngineError> {
        let known = || self.epochs.lock();
        if let Some(found) = known().get(&(epoch, version)) {
            return Ok(Arc::clone(found));
        }
        let _turn = self.asking.lock().await;
        if let Some(found) = known().get(&(epoch, version)) {
            return Ok(Arc::clone(found));
        }
        let found = self.core.chain.validators().committees(version, epoch).await?;
        let found = Arc::new(found.ok_or(UptimeError::EpochNotBegun { epoch })?);
        let mut epochs = known();
        epochs.insert((epoch, version), Arc::clone(&found));
        while epochs.len() > MAX_EPOCHS {
            epochs.pop_first();
        }
        Ok(found)
    }

    /// Whether an account is a validator of an epoch, in any version.
    pub(super) async fn is_validator(&self, account: Address, epoch: u64) -> Result<bool, EngineError> {
        for version in self.core.chain.deployment().versions().iter().rev() {
            if self.committees(*version, epoch).await?.row.contains(&account) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a validator has a seat in the committee of a slot.
    pub(super) async fn is_drawn(
        &self,
        lease: B256,
        slot: u64,
        terms: &Judged,
        validator: Address,
    ) -> Result<bool, EngineError> {
        let committees = self.committees(terms.version, epoch_of(slot)).await?;
        Ok(committee_of(&committees, lease, slot, terms).any(|(_, drawn)| drawn == validator))
    }

    /// Whether a validator is drawn for a slot in which its probe may have begun.
    pub(crate) async fn is_drawn_now(
        &self,
        lease: B256,
        terms: &Judged,
        validator: Address,
    ) -> Result<bool, EngineError> {
        let now = self.core.now();
        for moment in [now, now.saturating_sub(CLOCKS), now.saturating_add(CLOCKS)] {
            if self.is_drawn(lease, terms.slot_at(moment), terms, validator).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The terms that an arbiter stands for, if it is one of service levels.
    pub(super) async fn terms_of(&self, arbiter: Address) -> Result<Option<Judged>, EngineError> {
        let known = || self.terms.lock();
        if arbiter.is_zero() {
            return Ok(None);
        }
        if let Some(found) = known().get(&arbiter) {
            return Ok(Some(*found));
        }
        for &version in self.core.chain.deployment().versions().iter().rev() {
            let Some(terms) = self.core.chain.uptime().terms_of(version, arbiter).await? else { continue };
            let mut all = known();
            if all.len() >= MAX_TERMS {
                all.clear();
            }
            all.insert(arbiter, Judged { version, terms });
            return Ok(Some(Judged { version, terms }));
        }
        Ok(None)
    }

    /// How many of a slot's committee must agree now.
    pub(super) async fn needed_now(&self, lease: B256, terms: &Judged) -> Result<usize, EngineError> {
        let committees = self.committees(terms.version, epoch_of(self.core.now())).await?;
        Ok(terms.needed(committee_of(&committees, lease, 0, terms).count()))
    }

    /// The validator for whom the peer `node` speaks.
    pub(crate) async fn validator(&self, node: B256, voucher: &Voucher) -> Result<Address, TunnelRefusal> {
        let core = &self.core;
        let signer = voucher.signer(node, &core.chain.domain()).ok().filter(|_| voucher.until >= core.now());
        let signer = signer.ok_or(TunnelRefusal::NotGranted)?;
        let is_validator = self.is_validator(signer, epoch_of(core.now())).await.map_err(|error| {
            tracing::debug!(%node, %error, "cannot tell whether a peer is a validator");
            TunnelRefusal::Busy
        })?;
        is_validator.then_some(signer).ok_or(TunnelRefusal::NotGranted)
    }

    /// Drops the cached facts of a lease that has changed.
    pub(super) fn forget(&self, lease: &B256) {
        self.leases.lock().remove(lease);
    }

    /// What is known of those of some leases that are probed. Of those that are new the chain is asked about some.
    pub(super) async fn facts_of(
        &self,
        leases: &BTreeSet<B256>,
    ) -> Result<HashMap<B256, Facts>, EngineError> {
        let now = self.core.now();
        let known = || self.leases.lock();
        let new: Vec<B256> = {
            let known = known();
            let is_new = |lease: &&B256| match known.get(*lease) {
                None => true,
                Some(Ok(_)) => false,
                Some(Err(until)) => *until < now,
            };
            leases.iter().filter(is_new).take(AT_ONCE).copied().collect()
        };
        if !new.is_empty() {
            for (lease, (view, arbiter)) in
                new.iter().zip(self.core.chain.uptime().judged_leases(new.clone()).await?)
            {
                let from = match self.terms_of(arbiter).await? {
                    Some(terms) => {
                        Some((terms, self.core.chain.uptime().counts_from(terms.version, *lease).await?))
                    }
                    None => None,
                };
                let facts = from.filter(|(_, from)| *from > 0).map(|(terms, from)| Facts {
                    buyer: view.buyer,
                    provider: view.provider,
                    rate: view.rate,
                    terms,
                    from,
                });
                let mut known = known();
                if known.len() >= MAX_LEASES {
                    known.clear();
                }
                known.insert(*lease, facts.ok_or_else(|| now.saturating_add(NO_LASTS)));
            }
        }
        let known = known();
        Ok(leases.iter().filter_map(|lease| Some((*lease, (*known.get(lease)?).ok()?))).collect())
    }

    /// This node's running leases under terms of service.
    pub(super) async fn under_terms(&self) -> Result<Vec<(ChainLease, Judged)>, EngineError> {
        let mut all = Vec::new();
        for lease in self.core.store.all::<ChainLease>()? {
            if lease.view.state == LeaseState::Active
                && let Some(terms) = self.terms_of_ours(lease.id).await?
            {
                all.push((lease, terms));
            }
        }
        Ok(all)
    }

    /// The terms of service of a lease of this node.
    pub(super) async fn terms_of_ours(&self, lease: B256) -> Result<Option<Judged>, EngineError> {
        let store = &self.core.store;
        let bid = match store.get::<Purchase>(lease.as_slice())? {
            Some(purchase) => Some(purchase.bid),
            None => store.get::<Promise>(lease.as_slice())?.map(|promise| promise.bid),
        };
        self.terms_of(bid.map(|bid| bid.order.arbiter).unwrap_or_default()).await
    }
}
