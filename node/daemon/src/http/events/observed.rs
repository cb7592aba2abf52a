//! The observed state from which events are derived.

use std::collections::{BTreeMap, HashMap};

use alloy_primitives::{B256, keccak256};
use serde::Serialize;
use sublet_api::types::{
    Amount, Answers, BidInfo, BookDigest, ChainState, FreeFunds, LeaseInfo, News, PeerCount,
};
use sublet_core::EngineError;
use sublet_store::{ChainLease, Purchase};

use super::ApiState;
use crate::http::{bids, book::digest_of, leases};

/// The open bids and leases, each with a digest of what a client sees of it, and the node's figures.
pub(super) struct Observed {
    bids: HashMap<B256, (B256, BidInfo)>,
    leases: HashMap<B256, (B256, LeaseInfo)>,
    book: BookDigest,
    money: (u128, u128),
    asks: BTreeMap<String, u64>,
    peers: usize,
    stall: Option<String>,
}

impl Observed {
    pub(super) async fn read(state: &ApiState) -> Result<Self, EngineError> {
        let core = &state.core;
        let purchases = core.store.all::<Purchase>()?.into_iter();
        let bids =
            purchases.map(|purchase| (purchase.id, digested_bid(bids::info(purchase, None)))).collect();
        let records = state.records();
        let mut leases = HashMap::new();
        for lease in core.store.all::<ChainLease>()? {
            leases.insert(lease.id, digested_lease(leases::info(&records, lease)?));
        }
        let maker = core.account.maker();
        let (book, free) = {
            let book = core.book.lock();
            (digest_of(&book), book.maker(&maker).map_or(0, |maker| maker.free))
        };
        let peers = core.p2p.status().await.map_or(0, |status| status.peers.len());
        let money = (free, core.reserved()?);
        Ok(Self { bids, leases, book, money, asks: core.counters.asks(), peers, stall: core.stall() })
    }

    /// The changes since `before`.
    pub(super) fn news_since(&self, before: &Self, state: &ApiState) -> Vec<News> {
        let bids = changed(&self.bids, &before.bids).map(|bid| News::Bid(Box::new(bid.clone())));
        let leases = changed(&self.leases, &before.leases).map(|lease| News::Lease(Box::new(lease.clone())));
        let mut news: Vec<News> = bids.chain(leases).collect();
        news.extend(self.archived(before, state));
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
        if self.stall != before.stall {
            news.push(News::Chain(ChainState { trouble: self.stall.clone() }));
        }
        news
    }

    /// The final state of the records that were archived since `before`.
    fn archived(&self, before: &Self, state: &ApiState) -> Vec<News> {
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

fn digested_bid(bid: BidInfo) -> (B256, BidInfo) {
    (digest(&bid), bid)
}

/// The digest leaves out what changes by itself: the meter, and the seconds that a warning counts.
fn digested_lease(lease: LeaseInfo) -> (B256, LeaseInfo) {
    let warning = lease.warning.as_ref().map(|text| text.replace(|c: char| c.is_ascii_digit(), ""));
    let still = LeaseInfo { metered_seconds: 0, metered: Amount(0), warning, ..lease.clone() };
    (digest(&still), lease)
}

fn digest(info: &impl Serialize) -> B256 {
    keccak256(serde_json::to_vec(info).unwrap_or_default())
}
