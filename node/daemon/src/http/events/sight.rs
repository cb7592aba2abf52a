//! One look at what events are about.

use std::collections::{BTreeMap, HashMap};

use alloy_primitives::{B256, keccak256};
use serde::Serialize;
use sublet_api::types::{
    Amount, Answers, BidInfo, BookDigest, ChainState, FreeFunds, LeaseInfo, News, PeerCount,
};
use sublet_engine::EngineError;
use sublet_store::{ChainLease, Purchase};

use super::ApiState;
use crate::http::{bids, leases};

/// What is open now, each thing by a digest of what a reader would see of it.
pub(super) struct Sight {
    bids: HashMap<B256, (B256, BidInfo)>,
    leases: HashMap<B256, (B256, LeaseInfo)>,
    book: BookDigest,
    money: (u128, u128),
    asks: BTreeMap<String, u64>,
    peers: usize,
    trouble: Option<String>,
}

impl Sight {
    pub(super) async fn take(state: &ApiState) -> Result<Self, EngineError> {
        let core = &state.core;
        let purchases = core.store.all::<Purchase>()?.into_iter();
        let bids = purchases.map(|purchase| (purchase.id, seen_bid(bids::info(purchase, None)))).collect();
        let records = state.records();
        let mut leases = HashMap::new();
        for lease in core.store.all::<ChainLease>()? {
            leases.insert(lease.id, seen_lease(leases::info(&records, lease)?));
        }
        let maker = core.account.maker();
        let (book, free) = {
            let book = core.market.book();
            let digest =
                BookDigest { digest: book.digest(), offers: book.offer_count(), bids: book.bid_count() };
            (digest, book.maker(&maker).map_or(0, |maker| maker.free))
        };
        let peers = core.p2p.status().await.map_or(0, |status| status.peers.len());
        let (money, asks, trouble) = ((free, core.reserved()?), core.counters.asks(), core.stall());
        Ok(Self { bids, leases, book, money, asks, peers, trouble })
    }

    /// What a reader who knows `before` does not know.
    pub(super) fn news_since(&self, before: &Self, state: &ApiState) -> Vec<News> {
        let bids = changed(&self.bids, &before.bids).map(|bid| News::Bid(Box::new(bid.clone())));
        let leases = changed(&self.leases, &before.leases).map(|lease| News::Lease(Box::new(lease.clone())));
        let mut news: Vec<News> = bids.chain(leases).collect();
        news.extend(self.over(before, state));
        if self.book.digest != before.book.digest {
            news.push(News::Book(self.book.clone()));
        }
        if self.money != before.money {
            let (free, reserved) = self.money;
            news.push(News::Money(FreeFunds { free: Amount(free), reserved: Amount(reserved) }));
        }
        if self.asks != before.asks {
            news.push(News::Asks(Answers(self.asks.clone())));
        }
        if self.peers != before.peers {
            news.push(News::Peers(PeerCount { connected: self.peers }));
        }
        if self.trouble != before.trouble {
            news.push(News::Chain(ChainState { trouble: self.trouble.clone() }));
        }
        news
    }

    /// Records that were put away since: their last state.
    fn over(&self, before: &Self, state: &ApiState) -> Vec<News> {
        let store = &state.core.store;
        let bids = before.bids.keys().filter(|id| !self.bids.contains_key(*id));
        let bids = bids.filter_map(|id| store.find::<Purchase>(id.as_slice()).ok().flatten());
        let mut news: Vec<News> = bids.map(|bid| News::Bid(Box::new(bids::info(bid, None)))).collect();
        let records = state.records();
        let leases = before.leases.keys().filter(|id| !self.leases.contains_key(*id));
        let leases = leases.filter_map(|id| records.one(*id).ok().flatten());
        news.extend(leases.map(|lease| News::Lease(Box::new(lease))));
        news
    }
}

fn changed<'a, T>(
    now: &'a HashMap<B256, (B256, T)>,
    before: &'a HashMap<B256, (B256, T)>,
) -> impl Iterator<Item = &'a T> {
    let is_new =
        |(id, (digest, _)): &(&B256, &(B256, T))| before.get(*id).is_none_or(|(old, _)| old != digest);
    now.iter().filter(is_new).map(|(_, (_, info))| info)
}

fn seen_bid(bid: BidInfo) -> (B256, BidInfo) {
    (digest(&bid), bid)
}

/// What runs on by itself is no news: the meter, and the seconds that a warning counts.
fn seen_lease(lease: LeaseInfo) -> (B256, LeaseInfo) {
    let warning = lease.warning.as_ref().map(|text| text.replace(|c: char| c.is_ascii_digit(), ""));
    let still = LeaseInfo { metered_seconds: 0, metered: Amount(0), warning, ..lease.clone() };
    (digest(&still), lease)
}

fn digest(info: &impl Serialize) -> B256 {
    keccak256(serde_json::to_vec(info).unwrap_or_default())
}
