//! Remembers recent bids with what kept this node's offers from fitting them, so that a provider can see why it sells what it does.
//!
//! A bid is judged once, when it first appears in the book. Who got it, and at what price, comes from the node's price history.

mod judge;
mod report;
#[cfg(test)]
mod tests;

use std::{
    collections::{HashSet, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_core::{Core, EngineError};
use sublet_market::{BidEntry, Maker, MatchContext, storage};
use sublet_runtime::Runner;
use sublet_store::{OfferTemplate, Promise};
use tokio_util::sync::CancellationToken;

use self::judge::{Host, SeenBid};
pub use self::{
    judge::Cause,
    report::{Advice, Change, Outcomes, Report, SizeRow},
};
use crate::{ProviderSettings, blocks, capacity::Capacity, offers::Offers};

/// Bids that are remembered, some 400 bytes each. The price history has as many leases.
const MAX_BIDS: usize = 2_000;
/// Of one buyer, whose bids cost it nothing.
const MAX_OF_ONE: usize = MAX_BIDS / 10;
/// Bids that one pass judges. In a flood the rest wait, or go unrecorded.
const MAX_PER_PASS: usize = 64;
/// Bids of the book that one pass looks at, so that a flood does not keep the book locked.
const MAX_SCANNED: usize = 4_096;
const WRITE_EVERY: Duration = Duration::from_secs(30);
/// The store's key of the bids.
const KEY: &str = "demand";

/// The bids that this node has seen, the oldest first.
pub struct Demand {
    core: Arc<Core>,
    config: Arc<ProviderSettings>,
    capacity: Arc<Capacity>,
    offers: Arc<Offers>,
    seen: Mutex<VecDeque<SeenBid>>,
    /// The bids of the book that are judged, whether or not they are remembered.
    judged: Mutex<HashSet<B256>>,
    is_written: AtomicBool,
}

impl Demand {
    pub(super) fn new(
        core: &Arc<Core>,
        config: &Arc<ProviderSettings>,
        capacity: &Arc<Capacity>,
        offers: &Arc<Offers>,
    ) -> Arc<Self> {
        let seen = core.store.meta::<VecDeque<SeenBid>>(KEY).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the history of bids: it begins anew");
            None
        });
        let seen = seen.unwrap_or_default();
        Arc::new(Self {
            core: Arc::clone(core),
            config: Arc::clone(config),
            capacity: Arc::clone(capacity),
            offers: Arc::clone(offers),
            judged: Mutex::new(seen.iter().map(|bid| bid.id).collect()),
            seen: Mutex::new(seen),
            is_written: AtomicBool::new(true),
        })
    }

    /// What became of the bids since a time, and the change that would have earned most.
    pub fn report(&self, since: u64) -> Report {
        let seen: Vec<SeenBid> = self.seen.lock().iter().filter(|bid| bid.at >= since).cloned().collect();
        let sales = self.core.prices.all().into_iter().map(|price| (price.lease, price)).collect();
        report::of(&seen, &sales, self.core.account.maker(), self.core.now())
    }

    /// Judges the bids that are new in the book.
    pub(super) async fn observe(&self) -> Result<(), EngineError> {
        let new = self.new_bids();
        if new.is_empty() {
            return Ok(());
        }
        let (total, _) = self.capacity.total_and_held().await?;
        let now = self.core.now();
        let templates = self
            .core
            .store
            .all_where(|it: &OfferTemplate| !it.cancelled && it.terms.unit != storage::UNIT)?;
        let posted =
            templates.iter().map(|it| self.offers.offer_within(it, it.terms.units, &total, now)).collect();
        let live = self.offers.sellable(now).into_iter().map(|live| live.signed.order).collect();
        let host = Host { total, posted, live };
        let provider = self.core.book.lock().maker(&self.core.account.maker()).copied().unwrap_or_default();
        for (entry, buyer) in new {
            let context = MatchContext { now, provider: &provider, buyer: &buyer, floor: self.config.floor };
            let is_refused = buyer.points < self.config.min_buyer_points
                || blocks::is_blocked(&self.core.store, entry.bid.order.buyer)?;
            let mut bid = host.judge(&entry, &context, is_refused);
            // The ask was faster than this pass, and may have taken the last unit.
            if self.core.store.find::<Promise>(bid.id.as_slice())?.is_some() {
                bid.causes.clear();
            }
            remember(&mut self.seen.lock(), bid);
            self.is_written.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Others' bids for machines that this node could serve by their address, with their buyers.
    fn new_bids(&self) -> Vec<(BidEntry, Maker)> {
        let own = self.core.account.maker();
        let book = self.core.book.lock();
        let mut judged = self.judged.lock();
        judged.retain(|id| book.bid(id).is_some());
        let is_for_us = |entry: &&BidEntry| {
            let bid = &entry.bid.order;
            bid.buyer != own
                && [Address::ZERO, own].contains(&bid.provider)
                && entry.spec.unit != storage::UNIT
        };
        let new = book
            .bids_in_any_order()
            .take(MAX_SCANNED)
            .filter(is_for_us)
            .filter(|entry| judged.insert(entry.digest));
        let with_buyer = |entry: &BidEntry| {
            (entry.clone(), book.maker(&entry.bid.order.buyer).copied().unwrap_or_default())
        };
        new.take(MAX_PER_PASS).map(with_buyer).collect()
    }

    /// Writes the bids down from time to time, and at the end.
    pub(super) async fn keep(&self, stop: &CancellationToken) {
        Runner::every(WRITE_EVERY, stop)
            .delayed()
            .run("the history of bids", || async { self.write() })
            .await;
        if let Err(error) = self.write() {
            tracing::debug!(%error, "the newest bids are not written down");
        }
    }

    fn write(&self) -> Result<(), EngineError> {
        if self.is_written.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        let written = self.core.store.put_meta(KEY, &*self.seen.lock());
        Ok(written.inspect_err(|_| self.is_written.store(false, Ordering::Relaxed))?)
    }
}

/// Adds a bid, unless a restart has brought it twice. A buyer with many bids displaces only its own.
fn remember(seen: &mut VecDeque<SeenBid>, bid: SeenBid) {
    if seen.iter().any(|known| known.id == bid.id) {
        return;
    }
    let is_its = |known: &SeenBid| known.buyer == bid.buyer;
    let has_many = seen.iter().filter(|known| is_its(known)).count() >= MAX_OF_ONE;
    if let Some(oldest) = seen.iter().position(is_its).filter(|_| has_many) {
        seen.remove(oldest);
    } else if seen.len() >= MAX_BIDS {
        seen.pop_front();
    }
    seen.push_back(bid);
}
