//! What machines were let for: the settled leases of everybody.
//!
//! The chain says at which rate, and knows of the machine only a hash. Its size is in the bid, which is in every node's book
//! until it is settled, or in the offer that the accept stands on. So all nodes that were there see the same prices. Two
//! accounts of one person can settle at any price with each other, at the cost of the fee: who shows prices shows medians.

use std::{
    collections::VecDeque,
    sync::atomic::{AtomicBool, Ordering},
};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sublet_market::{Book, LoggedEvent, MarketEvent, Resources, pricing::auto::Trade, text_number};
use sublet_store::Store;

/// Leases that are remembered, some 250 bytes each.
const MOST: usize = 2_000;
/// The store's key of them.
const KEY: &str = "prices";

/// What a machine was let for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Price {
    /// The lease.
    pub lease: B256,
    /// The block that it was settled in.
    pub block: u64,
    /// The block's time, Unix seconds.
    pub at: u64,
    /// What one unit was to have.
    pub unit: Resources,
    /// Price of one unit, base units a second.
    #[serde(with = "text_number")]
    pub price_per_second: u64,
    /// Who sold; earlier releases did not note it.
    #[serde(default)]
    pub provider: Option<Address>,
}

/// The latest prices, the oldest first. They outlast the process, but for the last seconds before a crash.
pub struct Prices {
    store: Store,
    known: Mutex<VecDeque<Price>>,
    is_written: AtomicBool,
}

impl Prices {
    /// What is on disk. What cannot be read is none: prices are a help.
    pub(crate) fn open(store: &Store) -> Self {
        let known = store.meta(KEY).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the history of prices: it begins anew");
            None
        });
        let known = Mutex::new(known.unwrap_or_default());
        Self { store: store.clone(), known, is_written: AtomicBool::new(true) }
    }

    /// All that are remembered, the oldest first.
    #[must_use]
    pub fn all(&self) -> Vec<Price> {
        self.known.lock().iter().cloned().collect()
    }

    /// Those whose provider is known.
    pub fn trades(&self) -> Vec<Trade> {
        let trade = |&Price { provider, at, unit, price_per_second, .. }: &Price| {
            Some(Trade { provider: provider?, at, unit, price_per_second })
        };
        self.known.lock().iter().filter_map(trade).collect()
    }

    /// Notes a lease that was opened, while `book` still has its bid. The same event may come again.
    pub fn note(&self, logged: &LoggedEvent, book: &Book) {
        let MarketEvent::LeaseOpened { id, provider, offer, rate, .. } = &logged.event else { return };
        let asked = book.bid(id).map(|entry| (entry.spec.unit, entry.spec.units));
        // A bid that its buyer never gossiped, or that has expired since. How many units it was for is not known then.
        let sold = || book.offer(offer).filter(|signed| signed.order.price_per_second == *rate);
        let Some((unit, units)) = asked.or_else(|| Some((sold()?.order.unit, 1))) else { return };
        let mut known = self.known.lock();
        if unit == sublet_market::storage::UNIT || known.iter().rev().any(|price| price.lease == *id) {
            return;
        }
        if *rate <= sublet_market::reserved::nominal_rate(units) {
            // A reservation has paid for it.
            return;
        }
        let price_per_second = rate / u64::from(units.max(1));
        known.push_back(Price {
            lease: *id,
            block: logged.block,
            at: logged.timestamp,
            unit,
            price_per_second,
            provider: Some(*provider),
        });
        if known.len() > MOST {
            known.pop_front();
        }
        self.is_written.store(false, Ordering::Relaxed);
    }

    /// Forgets what stands above a block: the chain has another past now.
    pub fn take_back(&self, to_block: u64) {
        self.known.lock().retain(|price| price.block <= to_block);
        self.is_written.store(false, Ordering::Relaxed);
    }

    /// Writes them down if there are new ones.
    pub fn write(&self) {
        if self.is_written.swap(true, Ordering::Relaxed) {
            return;
        }
        if let Err(error) = self.store.put_meta(KEY, &*self.known.lock()) {
            self.is_written.store(false, Ordering::Relaxed);
            tracing::debug!(%error, "cannot write down the history of prices; trying again");
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use sublet_market::{
        BookLimits, Maker, OrderMessage, Spec,
        samples::{bid_of, domain, key, spec},
    };

    use super::*;

    fn opened(id: B256, block: u64, rate: u64) -> LoggedEvent {
        let event = MarketEvent::LeaseOpened {
            id,
            buyer: Address::repeat_byte(1),
            provider: Address::repeat_byte(2),
            offer: B256::ZERO,
            buyer_node: B256::ZERO,
            provider_node: B256::ZERO,
            rate,
            duration: 600,
            max_duration: 600,
            bond_seconds: 0,
            activate_by: 1,
            burn: false,
        };
        LoggedEvent { block, timestamp: block * 10, tx: B256::ZERO, log_index: 0, event }
    }

    /// A book with a bid for two machines, and the bid's digest.
    fn book() -> (Book, B256) {
        let mut book = Book::new(domain(), BookLimits::default());
        let maker = key(2);
        book.set_maker(maker.address(), Maker { free: u128::MAX / 2, points: 0, epoch: 0 });
        let spec = Spec { units: 2, ..spec() };
        let bid = maker.sign(bid_of(&maker, &spec, 1), &domain());
        let message = OrderMessage::Bid { bid, spec };
        let digest = message.digest(&domain());
        book.insert(message, maker.address(), 1_999_999_900).unwrap();
        (book, digest)
    }

    #[test]
    fn a_price_is_that_of_one_machine_counts_once_and_goes_with_its_block() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("store")).unwrap();
        let (book, bid) = book();
        let prices = Prices::open(&store);
        prices.note(&opened(bid, 7, 900), &book);
        prices.note(&opened(bid, 7, 900), &book);
        prices.note(&opened(B256::repeat_byte(9), 8, 900), &book);
        let all = prices.all();
        assert_eq!(all.len(), 1, "each once, and none of which the size is not known: {all:?}");
        assert_eq!((all[0].price_per_second, all[0].at, all[0].unit), (450, 70, spec().unit));
        prices.write();
        assert_eq!(Prices::open(&store).all(), all, "they outlast the process");
        prices.take_back(6);
        assert!(prices.all().is_empty());
    }
}
