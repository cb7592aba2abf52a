//! What the engines know of the chain's progress: how far its events were applied, and who is party to recent leases.

use std::{
    collections::{HashMap, VecDeque},
    sync::atomic::{AtomicU64, Ordering},
};

use alloy_primitives::{Address, B256};
use parking_lot::{Mutex, MutexGuard};
use sublet_chain::{ChainError, LeaseSeen};
use sublet_market::{LeaseState, MarketEvent};
use sublet_store::{ChainLease, Purchase};

use super::{Core, EngineError};

/// How far the chain was followed. The follower writes it, the engines read it.
#[derive(Default)]
pub struct ChainView {
    watched_until: AtomicU64,
    caught_up_at: AtomicU64,
    followed_since: AtomicU64,
    parties: Mutex<Parties>,
}

impl ChainView {
    /// The timestamp of the newest block whose events have all been taken in. What should have happened on
    /// chain before this time and is not in the store did not happen.
    pub fn watched_until(&self) -> u64 {
        self.watched_until.load(Ordering::Acquire)
    }

    /// Notes that all events up to the block with this timestamp are in the store. A reorganisation moves it back.
    pub fn set_watched_until(&self, timestamp: u64) {
        self.watched_until.store(timestamp, Ordering::Release);
    }

    /// The time of the last head below which every confirmed block had been taken in. With deep
    /// confirmations, the confirmed ones themselves are always old.
    pub fn caught_up_at(&self) -> u64 {
        self.caught_up_at.load(Ordering::Acquire)
    }

    /// Notes that all that the head with this timestamp confirms is in the store.
    pub fn set_caught_up_at(&self, timestamp: u64) {
        self.caught_up_at.store(timestamp, Ordering::Release);
        // The first time counts, whatever a reorganisation takes back.
        let _ = self.followed_since.compare_exchange(0, timestamp, Ordering::AcqRel, Ordering::Acquire);
    }

    /// Whether this process had read all blocks before the one with this timestamp came.
    pub fn has_followed(&self, timestamp: u64) -> bool {
        let since = self.followed_since.load(Ordering::Acquire);
        since != 0 && timestamp > since
    }

    /// The parties of recent leases. Hold it briefly.
    pub fn parties(&self) -> MutexGuard<'_, Parties> {
        self.parties.lock()
    }
}

/// Who buys and who provides, of the leases opened lately: a bounded number, the oldest go first.
#[derive(Default)]
pub struct Parties {
    by_lease: HashMap<B256, (Address, Address)>,
    order: VecDeque<B256>,
}

impl Parties {
    /// 100 bytes each: a few MB.
    const MOST: usize = 50_000;

    /// Notes a lease.
    pub fn insert(&mut self, lease: B256, parties: (Address, Address)) {
        if self.by_lease.insert(lease, parties).is_none() {
            self.order.push_back(lease);
        }
        if self.order.len() > Self::MOST
            && let Some(oldest) = self.order.pop_front()
        {
            self.by_lease.remove(&oldest);
        }
    }

    /// Buyer and provider of a lease.
    pub fn get(&self, lease: B256) -> Option<(Address, Address)> {
        self.by_lease.get(&lease).copied()
    }
}

/// Second opinions on leases: what an endpoint says alone destroys nothing where there are several.
impl Core {
    /// Whether a lease is surely not paid for, so that its machine may be destroyed. With one endpoint, what was read
    /// last is all there is.
    ///
    /// # Errors
    /// No second endpoint can tell yet, or it says something else.
    pub async fn is_surely_unpaid(&self, id: B256) -> Result<bool, EngineError> {
        if !self.chain.has_fallbacks() {
            return Ok(true);
        }
        let seen = self.chain.confirmed_lease(id).await?;
        let paid = seen.view.is_paid(self.now());
        self.take_in(id, seen)?;
        Ok(!paid)
    }

    /// Whether a lease has surely ended, so that nobody needs to look after it any more. An end that one endpoint has
    /// invented is forgotten.
    ///
    /// # Errors
    /// As [`Core::is_surely_unpaid`].
    pub async fn is_surely_over(&self, id: B256) -> Result<bool, EngineError> {
        if !self.chain.has_fallbacks() {
            return Ok(true);
        }
        let seen = match self.chain.confirmed_lease(id).await {
            Err(ChainError::LeaseDisputed { .. }) if self.has_run_out(id)? => return Ok(true),
            seen => seen?,
        };
        let is_over = seen.view.state == LeaseState::Ended;
        self.take_in(id, seen)?;
        if !is_over {
            tracing::warn!(lease = %id, "an RPC endpoint wrongly reported that this lease had ended");
            self.store.update::<ChainLease>(id.as_slice(), |lease| {
                lease.end = None;
                lease.events.retain(|logged| !matches!(logged.event, MarketEvent::LeaseEnded { .. }));
            })?;
        }
        Ok(is_over)
    }

    /// For steps that start something or give something up, and that cannot wait for a second endpoint that is away.
    ///
    /// # Errors
    /// Another endpoint contradicts what this node knows of the lease.
    pub async fn require_undisputed(&self, id: B256) -> Result<(), EngineError> {
        if self.chain.has_fallbacks() {
            let seen = self.chain.undisputed_lease(id).await;
            if matches!(seen, Err(ChainError::LeaseDisputed { .. })) && self.has_run_out(id)? {
                crate::follower::refresh_lease(self, id).await?;
            }
            self.take_in(id, seen?)?;
        }
        Ok(())
    }

    /// Whether all that this node has paid for a lease is used up. An endpoint that denies its end then protects nothing. A provider
    /// has a disk to lose, and cannot know of top-ups by itself.
    pub(crate) fn has_run_out(&self, id: B256) -> Result<bool, EngineError> {
        let is_bought = self.store.get::<Purchase>(id.as_slice())?.is_some();
        let lease = self.store.get::<ChainLease>(id.as_slice())?.filter(|_| is_bought);
        let events = lease.iter().flat_map(|lease| &lease.events);
        let funded = events.filter_map(|logged| match logged.event {
            MarketEvent::LeaseActivated { funded_until, .. }
            | MarketEvent::LeaseToppedUp { funded_until, .. } => Some(funded_until),
            _ => None,
        });
        Ok(funded.max().is_some_and(|until| u64::from(until) < self.now()))
    }

    fn take_in(&self, id: B256, seen: LeaseSeen) -> Result<(), EngineError> {
        self.store.update::<ChainLease>(id.as_slice(), |lease| lease.saw(seen.view, seen.height, 0))?;
        Ok(())
    }
}
