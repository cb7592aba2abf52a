//! What is known of leases under terms of service, this node's own and others': attestations name no more of one than its id.

use std::collections::{BTreeSet, HashMap};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_core::EngineError;
use sublet_market::LeaseState;
use sublet_store::{ChainLease, Promise, Purchase};

use super::{Judged, UptimeService};

/// Leases that one question names, and that a pass asks about: who invents some has nobody else forgotten.
const AT_ONCE: usize = 100;
/// Leases that are remembered.
const MOST: usize = 16_384;
/// For so long a lease without terms is not asked about again, seconds: it may be settled a moment later.
const NO_LASTS: u64 = 600;

/// A lease whose machine committees look at.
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

/// The facts, or until when there are none.
#[derive(Debug, Default)]
pub(super) struct Known(Mutex<HashMap<B256, Result<Facts, u64>>>);

impl Known {
    /// Asks anew about a lease that has changed.
    pub(super) fn forget(&self, lease: &B256) {
        self.0.lock().remove(lease);
    }
}

impl UptimeService {
    /// What is known of those of some leases that are looked at. Of those that are new the chain is asked about some.
    pub(super) async fn facts_of(
        &self,
        leases: &BTreeSet<B256>,
    ) -> Result<HashMap<B256, Facts>, EngineError> {
        let (now, known) = (self.core.now(), || self.state.known.0.lock());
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
            for (lease, (view, arbiter)) in new.iter().zip(self.core.chain.judged_leases(new.clone()).await?)
            {
                let from = match self.terms_of(arbiter).await? {
                    Some(terms) => Some((terms, self.core.chain.counts_from(terms.version, *lease).await?)),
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
                if known.len() >= MOST {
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
    pub(crate) async fn terms_of_ours(&self, lease: B256) -> Result<Option<Judged>, EngineError> {
        self.terms_of(self.arbiter_of_ours(lease)?).await
    }

    /// The arbiter of a lease of this node; zero for none.
    fn arbiter_of_ours(&self, lease: B256) -> Result<Address, EngineError> {
        if let Some(purchase) = self.core.store.get::<Purchase>(lease.as_slice())? {
            return Ok(purchase.bid.order.arbiter);
        }
        let promise = self.core.store.get::<Promise>(lease.as_slice())?;
        Ok(promise.map(|promise| promise.bid.order.arbiter).unwrap_or_default())
    }
}
