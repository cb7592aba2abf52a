//! The sales that holders gossip, and all that can be bought.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use alloy_primitives::{Address, B256};
use futures::future::try_join_all;
use parking_lot::Mutex;
use sublet_chain::ChainError;
use sublet_core::{Core, EngineError};
use sublet_market::reserved::{
    Holding, Lot, MAX_SALE_LIFE_SECONDS, ReservationId, Sale, Series, SignedSale, Wish,
};
use sublet_p2p::GossipVerdict;

use super::ReservationError;

/// Sales of one seller that count.
pub(super) const MAX_OF_SELLER: usize = 16;
/// Sales that are kept, some 200 bytes each.
const MAX_KEPT: usize = 4_096;
/// Holders' sales in one list, the cheapest first.
const MAX_LISTED: usize = 256;
/// Requests that are under way together for one list.
const READS_AT_ONCE: usize = 16;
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
    pub(super) floor: u128,
    heard: Mutex<BTreeMap<(Address, u64), Heard>>,
}

impl Board {
    pub(super) fn new(core: Arc<Core>, floor: u128) -> Self {
        Self { core, floor, heard: Mutex::default() }
    }

    /// Takes in what `peer` has gossiped.
    pub async fn judge(&self, peer: B256, data: &[u8]) -> GossipVerdict {
        let core = &self.core;
        let now = self.core.now();
        let Some(order) = SignedSale::from_bytes(data).filter(|it| it.is_genuine(&core.chain.domain()))
        else {
            return GossipVerdict::Reject;
        };
        let sale = order.sale;
        let key = (sale.seller, sale.salt);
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
        Ok(self.offered(|_| true).await?.into_iter().map(|(lot, _)| lot).collect())
    }

    /// The lot that meets a wish at the lowest cost, and the hours to buy of it.
    ///
    /// # Errors
    /// None fits, or as [`Board::lots`].
    pub async fn best(&self, wish: &Wish) -> Result<(Lot, ReservationId), EngineError> {
        // The reading may have taken the wish's first hour away.
        let hours_of = |lot: &Lot| lot.hours_for(wish, self.core.now().min(wish.start));
        let fitting = self.offered(|lot| hours_of(lot).is_ok()).await?.into_iter();
        let mut fitting: Vec<_> =
            fitting.filter_map(|(lot, _)| hours_of(&lot).ok().map(|hours| (lot, hours))).collect();
        fitting.sort_by_key(|(lot, hours)| hours.cost(wish.units, lot.price));
        let mut misses = BTreeMap::<&str, usize>::new();
        let mut blocked = BTreeSet::new();
        for (lot, hours) in fitting {
            if !parties(&lot).iter().any(|party| blocked.contains(party)) {
                let Some(party) = self.blocked_party(&lot).await? else { return Ok((lot, hours)) };
                blocked.insert(party);
            }
            *misses.entry("of an account that the token blocks").or_default() += 1;
        }
        for miss in self.lots().await?.iter().filter_map(|lot| hours_of(lot).err()) {
            *misses.entry(miss).or_default() += 1;
        }
        let why = misses.iter().map(|(miss, count)| format!("; {count} {miss}")).collect::<Vec<_>>().concat();
        Err(ReservationError::NoneFits { why }.into())
    }

    /// The provider or the seller, if the token blocks it. Such a seller cannot be paid, and the contract of release 0.2.0 takes
    /// no hours of such a provider back.
    pub(super) async fn blocked_party(&self, lot: &Lot) -> Result<Option<Address>, ChainError> {
        for party in parties(lot) {
            if self.core.chain.token().token_blocks(party).await? {
                return Ok(Some(party));
            }
        }
        Ok(None)
    }

    /// The lots of others that are `wanted`, the cheapest first. A holder's lot is judged with the units that its order claims.
    pub(super) async fn offered(
        &self,
        wanted: impl Fn(&Lot) -> bool + Send + Sync,
    ) -> Result<Vec<Offered>, EngineError> {
        let chain = &self.core.chain;
        let now = self.core.now();
        let own = self.core.account.maker();
        // No account can rent from itself.
        let is_wanted = |lot: &Lot| lot.series.provider != own && wanted(lot);
        let mut offered = Vec::new();
        let mut known = BTreeMap::new();
        let unsold = chain.reservations().reservations_of(chain.deployment().reservations()?).await?;
        for Holding { id: source, units, series } in unsold {
            known.insert(series.number, series.clone());
            let price = series.terms.price;
            let lot = series.rest_of(source, now).map(|hours| Lot {
                source,
                hours,
                seller: None,
                units,
                price,
                series,
            });
            offered.extend(lot.filter(is_wanted).map(|lot| (lot, None)));
        }
        let mut claimed = self.claimed(known).await?;
        claimed.retain(|(lot, _)| is_wanted(lot));
        let backed =
            cheapest_backed(claimed, |sale| async move { chain.reservations().fillable(&sale).await })
                .await?;
        offered.extend(backed.into_iter().filter(|(lot, _)| is_wanted(lot)));
        offered.sort_by_key(|(lot, _)| lot.price);
        Ok(offered)
    }

    /// What other holders say that they sell. The `known` series are not read again.
    async fn claimed(&self, mut known: BTreeMap<u32, Series>) -> Result<Vec<(Lot, SignedSale)>, ChainError> {
        let chain = &self.core.chain;
        let now = self.core.now();
        let own = self.core.account.maker();
        let mut orders: Vec<SignedSale> = self.heard.lock().values().map(|heard| heard.order).collect();
        orders.retain(|order| order.sale.valid_until >= now + MIN_LIFE && order.sale.seller != own);
        let numbers: BTreeSet<u32> = orders.iter().map(|order| order.sale.id.series).collect();
        let unknown: Vec<u32> = numbers.into_iter().filter(|number| !known.contains_key(number)).collect();
        for some in unknown.chunks(READS_AT_ONCE) {
            let read = try_join_all(some.iter().map(|number| chain.reservations().series(*number))).await?;
            known.extend(read.into_iter().flatten().map(|series| (series.number, series)));
        }
        let lot_of = |order: SignedSale| {
            let Sale { id: source, seller, units, price, .. } = order.sale;
            let series = known.get(&source.series)?.clone();
            let hours = series.rest_of(order.sale.hours()?, now)?;
            let price = chain.deployment().unit().base_units(price);
            Some((Lot { source, hours, seller: Some(seller), units, price, series }, order))
        };
        Ok(orders.into_iter().filter_map(lot_of).collect())
    }
}

fn parties(lot: &Lot) -> Vec<Address> {
    std::iter::once(lot.series.provider).chain(lot.seller).collect()
}

/// The cheapest sales that tokens stand behind, with the units that are `fillable`. An order costs nothing to sign, so the others
/// take no place in the list.
async fn cheapest_backed<F: Future<Output = Result<u32, ChainError>>>(
    mut claimed: Vec<(Lot, SignedSale)>,
    fillable: impl Fn(Sale) -> F,
) -> Result<Vec<Offered>, ChainError> {
    claimed.sort_by_key(|(lot, _)| lot.price);
    let mut backed = Vec::new();
    for some in claimed.chunks(READS_AT_ONCE) {
        if backed.len() >= MAX_LISTED {
            break;
        }
        let left = try_join_all(some.iter().map(|(_, order)| fillable(order.sale))).await?;
        let with_units = some.iter().zip(left).filter(|(_, units)| *units > 0);
        backed.extend(with_units.map(|((lot, order), units)| (Lot { units, ..lot.clone() }, Some(*order))));
    }
    backed.truncate(MAX_LISTED);
    Ok(backed)
}

#[cfg(test)]
mod tests {
    use sublet_market::{Resources, Traits, reserved::SeriesTerms};

    use super::*;

    fn claim(price: u128) -> (Lot, SignedSale) {
        let terms = SeriesTerms {
            node: B256::ZERO,
            start: 0,
            length: 24,
            units: 9,
            return_bps: 0,
            price,
            bond: 1,
            unit: Resources::default(),
            traits: Traits::default(),
        };
        let series = Series { number: 1, provider: Address::ZERO, claimed: 0, voided: 0, terms };
        let (id, seller) = ("1:0-24".parse().unwrap(), Address::ZERO);
        let sale = Sale { seller, id, from: 0, until: 24, units: 9, price, valid_until: 0, salt: 0 };
        let order = SignedSale { sale, signature: sublet_core::samples::quote().offer.signature };
        (Lot { source: id, hours: id, seller: Some(seller), units: 9, price, series }, order)
    }

    #[tokio::test]
    async fn sales_without_tokens_hide_no_real_ones() {
        let fillable = |sale: Sale| async move { Ok(if sale.price > 1_000 { 2 } else { 0 }) };
        let listed = cheapest_backed((1..=2_000).rev().map(claim).collect(), fillable).await.unwrap();
        let listed: Vec<_> = listed.iter().map(|(lot, _)| (lot.price, lot.units)).collect();
        assert_eq!(listed, (1_001..).take(MAX_LISTED).map(|price| (price, 2)).collect::<Vec<_>>());
    }
}
