//! The sales that holders gossip, and all that can be bought.

use std::{collections::BTreeMap, sync::Arc};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_market::reserved::{Lot, MAX_SALE_LIFE_SECONDS, ReservationId, Series, SignedSale, Wish};
use sublet_p2p::GossipVerdict;

use super::ReservationError;
use crate::{Core, EngineError};

/// Sales of one seller that count.
pub(super) const MAX_OF_SELLER: usize = 16;
/// Sales that are kept, some 200 bytes each.
const MAX_KEPT: usize = 4_096;
/// Sales that one list checks on chain, the cheapest first.
const MAX_CHECKED: usize = 256;
/// Seconds for which a seller's balance is not read again when it renews a sale.
const FUNDED_FOR: u64 = 600;
/// A sale that ends sooner could not be filled in time, seconds.
const MIN_LIFE: u64 = 30;

struct Heard {
    order: SignedSale,
    /// When its seller's balance was read, chain time.
    funded_at: u64,
}

/// Hours that can be bought, with the order if a holder sells them.
pub(super) type Offered = (Lot, Option<SignedSale>);

/// What peers have said, by seller and salt. Whether a seller has the tokens is asked only when somebody wants to buy.
pub struct Board {
    core: Arc<Core>,
    /// What a seller must have free in the Market, as the maker of any order must.
    floor: u128,
    heard: Mutex<BTreeMap<(Address, u64), Heard>>,
}

impl Board {
    pub(super) fn new(core: Arc<Core>, floor: u128) -> Self {
        Self { core, floor, heard: Mutex::default() }
    }

    /// Takes in what `peer` has gossiped.
    pub(crate) async fn judge(&self, peer: B256, data: &[u8]) -> GossipVerdict {
        let (core, now) = (&self.core, self.core.now());
        let Some(order) = SignedSale::from_bytes(data).filter(|it| it.is_genuine(&core.chain.domain()))
        else {
            return GossipVerdict::Reject;
        };
        let (sale, key) = (order.sale, (order.sale.seller, order.sale.salt));
        let known = self.heard.lock().get(&key).map(|old| (old.order.sale.valid_until, old.funded_at));
        if !(now..=now + MAX_SALE_LIFE_SECONDS).contains(&sale.valid_until)
            || known.is_some_and(|(valid_until, _)| valid_until >= sale.valid_until)
        {
            return GossipVerdict::Ignore;
        }
        let funded_at = match known.filter(|(_, funded_at)| now < funded_at + FUNDED_FOR) {
            Some((_, funded_at)) => funded_at,
            None if core.strangers.account(peer, sale.seller).await.is_ok_and(|it| it.free >= self.floor) => {
                now
            }
            None => return GossipVerdict::Ignore,
        };
        let mut heard = self.heard.lock();
        heard.retain(|_, old| old.order.sale.valid_until >= now);
        let of_seller = heard.range((sale.seller, 0)..=(sale.seller, u64::MAX)).count();
        if !heard.contains_key(&key) && (of_seller >= MAX_OF_SELLER || heard.len() >= MAX_KEPT) {
            return GossipVerdict::Ignore;
        }
        heard.insert(key, Heard { order, funded_at });
        GossipVerdict::Forward(sale.seller)
    }

    /// All that others sell, the cheapest first.
    ///
    /// # Errors
    /// The market has no reservations, or the chain does not answer.
    pub async fn lots(&self) -> Result<Vec<Lot>, EngineError> {
        Ok(self.offered().await?.into_iter().map(|(lot, _)| lot).collect())
    }

    /// The lot that meets a wish at the lowest cost, and the hours to buy of it.
    ///
    /// # Errors
    /// None fits, or as [`Board::lots`].
    pub async fn best(&self, wish: &Wish) -> Result<(Lot, ReservationId), EngineError> {
        let (mut fitting, mut misses) = (Vec::new(), BTreeMap::<_, usize>::new());
        for lot in self.lots().await? {
            // The reading may have taken the wish's first hour away.
            match lot.hours_for(wish, self.core.now().min(wish.start)) {
                Ok(hours) => fitting.push((lot, hours)),
                Err(miss) => *misses.entry(miss).or_default() += 1,
            }
        }
        let why = misses.iter().map(|(miss, count)| format!("; {count} {miss}")).collect::<Vec<_>>().concat();
        let best = fitting.into_iter().min_by_key(|(lot, hours)| hours.cost(wish.units, lot.price));
        Ok(best.ok_or(ReservationError::NoneFits { why })?)
    }

    pub(super) async fn offered(&self) -> Result<Vec<Offered>, EngineError> {
        let (chain, now, own) = (&self.core.chain, self.core.now(), self.core.account.maker());
        let (mut offered, mut known) = (Vec::new(), BTreeMap::<u32, Series>::new());
        for unsold in chain.reservations_of(chain.deployment().reservations()?).await? {
            let (source, units, series) = (unsold.id, unsold.units, unsold.series);
            known.insert(series.number, series.clone());
            if let Some(hours) = series.rest_of(source, now) {
                offered.push((
                    Lot { source, hours, seller: None, units, price: series.terms.price, series },
                    None,
                ));
            }
        }
        let mut orders: Vec<SignedSale> = self.heard.lock().values().map(|heard| heard.order).collect();
        orders.retain(|order| order.sale.valid_until >= now + MIN_LIFE && order.sale.seller != own);
        orders.sort_by_key(|order| order.sale.price);
        for order in orders.into_iter().take(MAX_CHECKED) {
            let sale = order.sale;
            let units = chain.fillable(&sale).await?;
            let series = match known.get(&sale.id.series) {
                _ if units == 0 => None,
                Some(series) => Some(series.clone()),
                None => chain.series(sale.id.series).await?,
            };
            let Some(series) = series else { continue };
            known.insert(series.number, series.clone());
            if let Some(hours) = sale.hours().and_then(|hours| series.rest_of(hours, now)) {
                let price = chain.deployment().unit().base_units(sale.price);
                offered.push((
                    Lot { source: sale.id, hours, seller: Some(sale.seller), units, price, series },
                    Some(order),
                ));
            }
        }
        // No account can rent from itself.
        offered.retain(|(lot, _)| lot.series.provider != own);
        offered.sort_by_key(|(lot, _)| lot.price);
        Ok(offered)
    }
}
