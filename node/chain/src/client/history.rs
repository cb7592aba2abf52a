//! What the chain remembers of an account: the tokens that its wallet has received and sent, and its leases. These are one-off
//! queries; a node follows the chain by [`watch()`](crate::watch()).

pub(crate) mod statement;
pub(crate) mod track_record;

use std::ops::Range;

use alloy::{
    rpc::types::{Block, Filter},
    sol_types::SolEvent as _,
};
use alloy_primitives::{Address, B256};
use serde::Serialize;
use sublet_contracts::{
    CloudToken, Ledger,
    Market::{self, LeasePenalized},
};
use sublet_market::{LoggedEvent, MarketEvent};

use crate::{
    client::Chain,
    error::{ChainError, unreadable_log},
    event,
    lease::LeaseView,
    scan::{EVERYTHING, Enough},
};

/// Lease ids that one request names.
pub(super) const IDS_AT_ONCE: usize = 100;

/// Tokens that went from one address to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Transfer {
    /// The block.
    pub block: u64,
    /// Its time, Unix seconds.
    pub timestamp: u64,
    /// The transaction.
    pub tx: B256,
    /// Who gave; zero for new tokens.
    pub from: Address,
    /// Who got.
    pub to: Address,
    /// Base units of the books.
    pub amount: u128,
}

/// A lease, and all that has happened to it.
#[derive(Debug, Clone)]
pub struct LeaseHistory {
    /// The lease.
    pub id: B256,
    /// As it is now.
    pub view: LeaseView,
    /// Its events, the oldest first.
    pub events: Vec<LoggedEvent>,
}

/// What an arbiter has moved from the bond of a running lease to its buyer, as for a missed uptime promise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Penalty {
    /// Whose bond has paid.
    pub lease: B256,
    /// Base units.
    pub amount: u128,
    /// Unix seconds of chain time.
    pub at: u64,
    /// The transaction.
    pub tx: B256,
    /// Its block, and its place among that block's logs.
    pub place: (u64, u64),
}

/// Reads logs and blocks of the past. Its queries fail if the RPC does not answer, or refuses the logs of even a single block.
#[derive(Debug, Clone, Copy)]
pub struct HistoryClient<'a>(pub(super) &'a Chain);

impl HistoryClient<'_> {
    /// Says how far back a history reaches, if one that was read lately is incomplete.
    #[must_use]
    pub fn cut_history(self) -> Option<u64> {
        self.0.scanner().recent_cut()
    }

    /// All transfers to and from a wallet since the Market is there, the oldest first; the latest 10,000 of more.
    pub async fn transfers(self, wallet: Address) -> Result<Vec<Transfer>, ChainError> {
        let all = event::filter::<CloudToken::Transfer>(self.0.deployment().token);
        let sent = all.clone().topic1(wallet.into_word());
        let received = all.topic2(wallet.into_word());
        let mut transfers = Vec::new();
        for log in self.0.scanner().past(&[sent, received]).await? {
            let (block, tx, timestamp) = self.0.scanner().place(&log).await?;
            let moved = CloudToken::Transfer::decode_log(&log.inner).map_err(unreadable_log)?;
            let amount = self.0.deployment().unit().base_units(moved.value.saturating_to());
            transfers.push(Transfer { block, timestamp, tx, from: moved.from, to: moved.to, amount });
        }
        Ok(transfers)
    }

    /// The deposits into an account and its withdrawals, whoever has sent them, as transfers to and from the Market. `None` on
    /// a version 1 Market, where only a wallet itself makes them.
    pub async fn account_transfers(self, maker: Address) -> Result<Option<Vec<Transfer>>, ChainError> {
        if self.0.deployment().is_market_v1() {
            return Ok(None);
        }
        let market = self.0.deployment().market;
        let kinds = vec![Market::Deposited::SIGNATURE_HASH, Market::Withdrawn::SIGNATURE_HASH];
        let own = Filter::new().address(market).event_signature(kinds).topic1(maker.into_word());
        let mut transfers = Vec::new();
        for log in self.0.scanner().past(&[own]).await? {
            let (block, tx, timestamp) = self.0.scanner().place(&log).await?;
            let (from, to, amount) = match Market::Deposited::decode_log(&log.inner) {
                Ok(event) => (event.from, market, event.amount),
                Err(_) => Market::Withdrawn::decode_log(&log.inner)
                    .map(|event| (market, event.to, event.amount))
                    .map_err(unreadable_log)?,
            };
            transfers.push(Transfer { block, timestamp, tx, from, to, amount: amount.saturating_to() });
        }
        Ok(Some(transfers))
    }

    /// Who has paid for a transaction, and how much, in wei; `None` for one that the endpoint does not know.
    pub async fn gas_paid(self, tx: B256) -> Result<Option<(Address, u128)>, ChainError> {
        Ok(self.0.rpc().receipt(tx).await?.map(|receipt| (receipt.from, receipt.fee_wei())))
    }

    /// When an account has anchored a root of usage records: the transaction and its time, Unix seconds.
    ///
    /// # Errors
    /// Also if the market has no Ledger.
    pub async fn anchored(self, account: Address, root: B256) -> Result<Option<(B256, u64)>, ChainError> {
        let anchored = event::filter::<Ledger::Anchored>(self.0.deployment().ledger()?)
            .topic1(account.into_word())
            .topic2(root);
        // The first counts: an anchor may be repeated.
        let history = self.0.scanner().scan(&[anchored], EVERYTHING).await?;
        let Some(log) = history.logs.into_iter().next() else {
            return history.cut_at.map_or(Ok(None), |since| Err(self.0.scanner().cut_at(since)));
        };
        let (_, tx, timestamp) = self.0.scanner().place(&log).await?;
        Ok(Some((tx, timestamp)))
    }

    /// The leases that an account is or was a party of, the oldest first.
    pub async fn leases_of(self, maker: Address) -> Result<Vec<LeaseHistory>, ChainError> {
        let opened = event::filter::<Market::LeaseOpened>(self.0.deployment().market);
        let bought = opened.clone().topic2(maker.into_word());
        let sold = opened.topic3(maker.into_word());
        let opened = self.0.scanner().past(&[bought, sold]).await?;
        self.lease_histories(opened.iter().filter_map(|log| log.topics().get(1).copied()).collect()).await
    }

    /// The openings of all leases that one settlement has opened.
    ///
    /// # Errors
    /// Also if the endpoint does not have that settlement.
    pub async fn opened_by(self, settlement: &LoggedEvent) -> Result<Vec<MarketEvent>, ChainError> {
        let opened = event::filter::<Market::LeaseOpened>(self.0.deployment().market);
        let logs = self.0.rpc().logs(&opened, settlement.block, settlement.block).await?;
        let its = logs.iter().filter(|log| log.transaction_hash == Some(settlement.tx));
        let events: Vec<_> =
            its.filter_map(|log| event::decode(log).transpose()).collect::<Result<_, _>>()?;
        if events.contains(&settlement.event) {
            return Ok(events);
        }
        Err(unreadable_log(format!("the settlement {} is missing", settlement.tx)))
    }

    /// Leases with all that has happened to them, in the order of their ids.
    pub async fn lease_histories(self, ids: Vec<B256>) -> Result<Vec<LeaseHistory>, ChainError> {
        let market = Filter::new().address(self.0.deployment().market);
        let mut leases = Vec::new();
        for ids in ids.chunks(IDS_AT_ONCE) {
            let views = self.0.leases(ids.to_vec()).await?;
            let mut events = Vec::new();
            let all_opened: Enough =
                (ids.len(), |log| log.topic0() == Some(&Market::LeaseOpened::SIGNATURE_HASH));
            for log in self.0.scanner().reached(&[market.clone().topic1(ids.to_vec())], all_opened).await? {
                if let Some(event) = event::decode(&log)? {
                    let (block, tx, timestamp) = self.0.scanner().place(&log).await?;
                    let log_index = log.log_index.unwrap_or_default();
                    events.push(LoggedEvent { block, timestamp, tx, log_index, event });
                }
            }
            leases.extend(ids.iter().zip(views).map(|(id, view)| {
                let events =
                    events.iter().filter(|logged| logged.event.lease() == Some(*id)).cloned().collect();
                LeaseHistory { id: *id, view, events }
            }));
        }
        Ok(leases)
    }

    /// A lease's last event and perhaps some earlier ones, the oldest first. Reads no further back than that takes.
    pub async fn newest_events(self, id: B256) -> Result<Vec<MarketEvent>, ChainError> {
        let of_lease = Filter::new().address(self.0.deployment().market).topic1(id);
        let history = self.0.scanner().scan(&[of_lease], (1, |_| true)).await?;
        history.logs.iter().filter_map(|log| event::decode(log).transpose()).collect()
    }

    /// The penalties of these leases in `time` (Unix seconds). None of them was opened before block `first`.
    pub async fn penalties(
        self,
        leases: &[B256],
        first: u64,
        time: Range<u64>,
    ) -> Result<Vec<Penalty>, ChainError> {
        if leases.is_empty() {
            return Ok(Vec::new());
        }
        let all = event::filter::<LeasePenalized>(self.0.deployment().market);
        let filters: Vec<_> =
            leases.chunks(IDS_AT_ONCE).map(|ids| all.clone().topic1(ids.to_vec())).collect();
        let mut found = Vec::new();
        for log in self.0.scanner().complete(&filters, first, time.start).await? {
            let (block, tx, at) = self.0.scanner().place(&log).await?;
            if time.contains(&at) {
                let event = LeasePenalized::decode_log(&log.inner).map_err(unreadable_log)?;
                let amount = event.amount.saturating_to();
                found.push(Penalty {
                    lease: event.id,
                    amount,
                    at,
                    tx,
                    place: (block, log.log_index.unwrap_or_default()),
                });
            }
        }
        Ok(found)
    }

    /// The hash of the first block since a moment, if there is one: nobody knew it before.
    pub async fn first_hash_since(self, moment: u64) -> Result<Option<B256>, ChainError> {
        Ok(self.first_block_since(moment).await?.map(|first| first.header.hash))
    }

    /// The first block since `begin` (Unix seconds). Searches from the head backwards, because it is usually recent.
    pub(crate) async fn first_block_since(self, begin: u64) -> Result<Option<Block>, ChainError> {
        let head = self.0.head().await?;
        if head.timestamp < begin {
            return Ok(None);
        }
        let mut after = head.number;
        let mut step = 1;
        let mut before = after.saturating_sub(step);
        while before > 0 && self.time_of(before).await? >= begin {
            after = before;
            step *= 2;
            before = after.saturating_sub(step);
        }
        while after - before > 1 {
            let middle = before + (after - before) / 2;
            if self.time_of(middle).await? >= begin { after = middle } else { before = middle }
        }
        // Without a block before it nobody can show that it is the first one.
        if before == 0 && self.time_of(0).await? >= begin {
            return Ok(None);
        }
        self.0.rpc().known_full_block(after).await.map(Some)
    }

    async fn time_of(self, number: u64) -> Result<u64, ChainError> {
        Ok(self.0.rpc().known_block(number).await?.timestamp)
    }
}
