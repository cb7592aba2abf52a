//! What the chain remembers of an account: the tokens that its wallet has got and given, and its leases. For those who ask
//! once; a node follows the chain by [`watch()`](super::watch()).

use std::time::Duration;

use alloy::{
    rpc::types::{Filter, Log},
    sol_types::SolEvent as _,
};
use alloy_primitives::{Address, B256};
use serde::Serialize;
use sublet_contracts::{CloudToken, Ledger, Market};
use sublet_market::{LoggedEvent, MarketEvent};
use tokio::time::Instant;

use super::{
    client::Chain,
    error::ChainError,
    event,
    lease::LeaseView,
    scan::{EVERYTHING, Enough},
};
use crate::error::unreadable_log;

/// Nobody reads more; a wallet with more transfers is an exchange's.
const MOST: usize = 10_000;
/// How long a node reports that a history was cut short.
const REPORTED_FOR: Duration = Duration::from_secs(600);
/// Ids that one question names.
const IDS: usize = 100;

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

impl Chain {
    /// Says how far back a history reaches, if one that was read lately is incomplete.
    #[must_use]
    pub fn cut_history(&self) -> Option<u64> {
        let (since, at) = (*self.reach().last.lock())?;
        (at.elapsed() < REPORTED_FOR).then_some(since)
    }

    /// All transfers to and from a wallet since the Market is there, the oldest first; the latest 10,000 of more.
    ///
    /// # Errors
    /// The RPC does not answer, or refuses even a single block.
    pub async fn transfers(&self, wallet: Address) -> Result<Vec<Transfer>, ChainError> {
        let all = Filter::new()
            .address(self.deployment().token)
            .event_signature(CloudToken::Transfer::SIGNATURE_HASH);
        let (given, got) = (all.clone().topic1(wallet.into_word()), all.topic2(wallet.into_word()));
        let mut transfers = Vec::new();
        for log in self.past(&[given, got]).await? {
            let (block, tx, timestamp) = self.place(&log).await?;
            let moved = CloudToken::Transfer::decode_log(&log.inner)
                .map_err(|error| unreadable_log(error.to_string()))?;
            let amount = self.deployment().unit().base_units(moved.value.saturating_to());
            transfers.push(Transfer { block, timestamp, tx, from: moved.from, to: moved.to, amount });
        }
        Ok(transfers)
    }

    /// The deposits into an account and its withdrawals, whoever has sent them, as transfers to and from the Market. `None` on
    /// a version 1 Market, where only a wallet itself makes them.
    ///
    /// # Errors
    /// As [`Chain::transfers`].
    pub async fn account_transfers(&self, maker: Address) -> Result<Option<Vec<Transfer>>, ChainError> {
        if self.deployment().is_market_v1() {
            return Ok(None);
        }
        let market = self.deployment().market;
        let kinds = vec![Market::Deposited::SIGNATURE_HASH, Market::Withdrawn::SIGNATURE_HASH];
        let own = Filter::new().address(market).event_signature(kinds).topic1(maker.into_word());
        let mut transfers = Vec::new();
        for log in self.past(&[own]).await? {
            let (block, tx, timestamp) = self.place(&log).await?;
            let (from, to, amount) = match Market::Deposited::decode_log(&log.inner) {
                Ok(event) => (event.from, market, event.amount),
                Err(_) => Market::Withdrawn::decode_log(&log.inner)
                    .map(|event| (market, event.to, event.amount))
                    .map_err(|error| unreadable_log(error.to_string()))?,
            };
            transfers.push(Transfer { block, timestamp, tx, from, to, amount: amount.saturating_to() });
        }
        Ok(Some(transfers))
    }

    /// Who has paid for a transaction, and how much, in wei; `None` for one that the endpoint does not know.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn gas_paid(&self, tx: B256) -> Result<Option<(Address, u128)>, ChainError> {
        Ok(self.rpc().receipt(tx).await?.map(|receipt| (receipt.from, receipt.fee_wei())))
    }

    /// When an account has anchored a root of usage records: the transaction and its time, Unix seconds.
    ///
    /// # Errors
    /// The network has no Ledger, or as [`Chain::transfers`].
    pub async fn anchored(&self, account: Address, root: B256) -> Result<Option<(B256, u64)>, ChainError> {
        let anchored = Filter::new()
            .address(self.deployment().ledger()?)
            .event_signature(Ledger::Anchored::SIGNATURE_HASH)
            .topic1(account.into_word())
            .topic2(root);
        // The first counts: an anchor may be repeated.
        let history = self.scan(&[anchored], self.deployment().block, EVERYTHING).await?;
        let Some(log) = history.logs.into_iter().next() else {
            return history.cut_at.map_or(Ok(None), |since| Err(self.cut_at(since)));
        };
        let (_, tx, timestamp) = self.place(&log).await?;
        Ok(Some((tx, timestamp)))
    }

    /// The leases that an account is or was a party of, the oldest first.
    ///
    /// # Errors
    /// As [`Chain::transfers`].
    pub async fn leases_of(&self, maker: Address) -> Result<Vec<LeaseHistory>, ChainError> {
        let market = Filter::new().address(self.deployment().market);
        let opened = market.clone().event_signature(Market::LeaseOpened::SIGNATURE_HASH);
        let (bought, sold) = (opened.clone().topic2(maker.into_word()), opened.topic3(maker.into_word()));
        let opened = self.past(&[bought, sold]).await?;
        self.lease_histories(opened.iter().filter_map(|log| log.topics().get(1).copied()).collect()).await
    }

    /// The openings of all leases that one settlement has opened.
    ///
    /// # Errors
    /// The RPC does not answer, or does not have it.
    pub async fn opened_by(&self, settlement: &LoggedEvent) -> Result<Vec<MarketEvent>, ChainError> {
        let opened = Filter::new()
            .address(self.deployment().market)
            .event_signature(Market::LeaseOpened::SIGNATURE_HASH);
        let logs = self.rpc().logs(&opened, settlement.block, settlement.block).await?;
        let its = logs.iter().filter(|log| log.transaction_hash == Some(settlement.tx));
        let events: Vec<_> =
            its.filter_map(|log| event::decode(log).transpose()).collect::<Result<_, _>>()?;
        if events.contains(&settlement.event) {
            return Ok(events);
        }
        Err(unreadable_log(format!("the settlement {} is missing", settlement.tx)))
    }

    /// Leases with all that has happened to them, in the order of their ids.
    ///
    /// # Errors
    /// As [`Chain::transfers`].
    pub async fn lease_histories(&self, ids: Vec<B256>) -> Result<Vec<LeaseHistory>, ChainError> {
        let market = Filter::new().address(self.deployment().market);
        let mut leases = Vec::new();
        for ids in ids.chunks(IDS) {
            let views = self.leases(ids.to_vec()).await?;
            let mut events = Vec::new();
            let all_opened: Enough =
                (ids.len(), |log| log.topic0() == Some(&Market::LeaseOpened::SIGNATURE_HASH));
            for log in self.reached(&[market.clone().topic1(ids.to_vec())], all_opened).await? {
                if let Some(event) = event::decode(&log)? {
                    let (block, tx, timestamp) = self.place(&log).await?;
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
    ///
    /// # Errors
    /// As [`Chain::transfers`].
    pub async fn newest_events(&self, id: B256) -> Result<Vec<MarketEvent>, ChainError> {
        let of_lease = Filter::new().address(self.deployment().market).topic1(id);
        let history = self.scan(&[of_lease], self.deployment().block, (1, |_| true)).await?;
        history.logs.iter().filter_map(|log| event::decode(log).transpose()).collect()
    }

    /// The newest logs that any of the filters lets through, each once, the oldest first.
    pub(crate) async fn past(&self, filters: &[Filter]) -> Result<Vec<Log>, ChainError> {
        let mut logs = self.reached(filters, (MOST, |_| true)).await?;
        Ok(logs.split_off(logs.len().saturating_sub(MOST)))
    }

    /// As [`Chain::past`], where the oldest counts as much as the newest: nobody shall hide one behind many others.
    pub(crate) async fn all(&self, filters: &[Filter]) -> Result<Vec<Log>, ChainError> {
        self.reached(filters, EVERYTHING).await
    }

    /// For lists, of which the newer part is of use by itself. A cut is reported.
    async fn reached(&self, filters: &[Filter], enough: Enough) -> Result<Vec<Log>, ChainError> {
        let history = self.scan(filters, self.deployment().block, enough).await?;
        if let Some(since) = history.cut_at {
            (self.reach().warn)(&self.cut_at(since));
            *self.reach().last.lock() = Some((since, Instant::now()));
        }
        Ok(history.logs)
    }

    /// For sums: fails unless it has every log that is from block `first` on and not older than `time` (Unix seconds).
    pub(crate) async fn complete(
        &self,
        filters: &[Filter],
        first: u64,
        time: u64,
    ) -> Result<Vec<Log>, ChainError> {
        let history = self.scan(filters, first.max(self.deployment().block), EVERYTHING).await?;
        match history.cut_at {
            Some(since) if self.block_timestamp(since).await?.is_none_or(|at| at >= time) => {
                Err(self.cut_at(since))
            }
            _ => Ok(history.logs),
        }
    }

    fn cut_at(&self, since: u64) -> ChainError {
        ChainError::HistoryCut { url: self.rpc_label().to_owned(), since }
    }

    /// Block, transaction and time of a log.
    pub(crate) async fn place(&self, log: &Log) -> Result<(u64, B256, u64), ChainError> {
        let (Some(block), Some(tx)) = (log.block_number, log.transaction_hash) else {
            return Err(unreadable_log("it is of no mined transaction".into()));
        };
        let timestamp = match log.block_timestamp {
            Some(timestamp) => timestamp,
            None => self.block_timestamp(block).await?.unwrap_or_default(),
        };
        Ok((block, tx, timestamp))
    }
}
