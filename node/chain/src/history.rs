//! What the chain remembers of an account: the tokens that its wallet has got and given, and its leases. For those who ask
//! once; a node follows the chain by [`watch()`](super::watch()).

use alloy::{
    providers::Provider as _,
    rpc::types::{Filter, Log},
    sol_types::SolEvent as _,
};
use alloy_primitives::{Address, B256};
use serde::Serialize;
use sublet_contracts::{CloudToken, Ledger, Market};
use sublet_market::{LoggedEvent, MarketEvent};

use super::{client::Chain, error::ChainError, event, lease::LeaseView};

/// Blocks that are asked for at first; an endpoint that gives less is asked for less.
pub(crate) const RANGE: u64 = 100_000;
/// Nobody reads more; a wallet with more transfers is an exchange's.
const MOST: usize = 10_000;
/// Logs of which none may be missing: each costs whoever makes it some 40,000 gas.
const MOST_OF_ALL: usize = 500_000;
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
            let moved =
                CloudToken::Transfer::decode_log(&log.inner).map_err(|error| wrong(error.to_string()))?;
            let amount = self.deployment().unit().base_units(moved.value.saturating_to());
            transfers.push(Transfer { block, timestamp, tx, from: moved.from, to: moved.to, amount });
        }
        Ok(transfers)
    }

    /// Who has paid for a transaction, and how much, in wei; `None` for one that the endpoint does not know.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn gas_paid(&self, tx: B256) -> Result<Option<(Address, u128)>, ChainError> {
        let rpc = self.rpc();
        let asked = rpc.provider().get_transaction_receipt(tx);
        let receipt = rpc.ask("eth_getTransactionReceipt", asked).await?;
        let cost = |gas: u64, price: u128| price.saturating_mul(gas.into());
        Ok(receipt.map(|receipt| (receipt.from, cost(receipt.gas_used, receipt.effective_gas_price))))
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
        let Some(log) = self.past(&[anchored]).await?.into_iter().next() else { return Ok(None) };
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
        let logs = self.between(&[opened], settlement.block, settlement.block).await?;
        let its = logs.iter().filter(|log| log.transaction_hash == Some(settlement.tx));
        let events: Vec<_> =
            its.filter_map(|log| event::decode(log).transpose()).collect::<Result<_, _>>()?;
        if events.contains(&settlement.event) {
            return Ok(events);
        }
        Err(wrong(format!("the settlement {} is missing", settlement.tx)))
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
            for log in self.past(&[market.clone().topic1(ids.to_vec())]).await? {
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

    /// The logs that any of the filters lets through, each once, the oldest first.
    pub(crate) async fn past(&self, filters: &[Filter]) -> Result<Vec<Log>, ChainError> {
        let last = self.head().await?.number;
        self.past_between(filters, self.deployment().block, last).await
    }

    /// The same from the block `first` to `last`.
    pub(crate) async fn past_between(
        &self,
        filters: &[Filter],
        first: u64,
        last: u64,
    ) -> Result<Vec<Log>, ChainError> {
        let mut logs = self.back_from(filters, first, last, MOST).await?;
        Ok(logs.split_off(logs.len().saturating_sub(MOST)))
    }

    /// As [`Chain::past`], where the oldest counts as much as the newest: nobody shall hide one behind many others.
    pub(crate) async fn all(&self, filters: &[Filter]) -> Result<Vec<Log>, ChainError> {
        let last = self.head().await?.number;
        self.all_between(filters, self.deployment().block, last).await
    }

    /// The same from the block `first` to `last`.
    pub(crate) async fn all_between(
        &self,
        filters: &[Filter],
        first: u64,
        last: u64,
    ) -> Result<Vec<Log>, ChainError> {
        let logs = self.back_from(filters, first, last, MOST_OF_ALL).await?;
        if logs.len() < MOST_OF_ALL {
            return Ok(logs);
        }
        Err(wrong(format!("more than {MOST_OF_ALL} logs where all are needed")))
    }

    /// At least the `most` newest ones, if there are so many.
    async fn back_from(
        &self,
        filters: &[Filter],
        first: u64,
        last: u64,
        most: usize,
    ) -> Result<Vec<Log>, ChainError> {
        let (mut end, mut range) = (last, RANGE);
        let mut logs: Vec<Log> = Vec::new();
        while end >= first && logs.len() < most {
            let begin = end.saturating_sub(range - 1).max(first);
            match self.between(filters, begin, end).await {
                // Most likely more blocks or logs than this RPC gives at once.
                Err(ChainError::Rpc { .. }) if range > 1 => {
                    range = (range / 4).max(1);
                    continue;
                }
                found => logs.extend(found?),
            }
            let Some(next) = begin.checked_sub(1) else { break };
            end = next;
        }
        logs.sort_by_key(|log| (log.block_number, log.log_index));
        logs.dedup_by_key(|log| (log.block_number, log.log_index));
        Ok(logs)
    }

    pub(crate) async fn between(
        &self,
        filters: &[Filter],
        begin: u64,
        end: u64,
    ) -> Result<Vec<Log>, ChainError> {
        let mut logs = Vec::new();
        for filter in filters {
            let filter = filter.clone().from_block(begin).to_block(end);
            let rpc = self.rpc();
            logs.extend(rpc.ask("eth_getLogs", rpc.provider().get_logs(&filter)).await?);
        }
        Ok(logs)
    }

    /// Block, transaction and time of a log.
    pub(crate) async fn place(&self, log: &Log) -> Result<(u64, B256, u64), ChainError> {
        let (Some(block), Some(tx)) = (log.block_number, log.transaction_hash) else {
            return Err(wrong("it is of no mined transaction".into()));
        };
        let timestamp = match log.block_timestamp {
            Some(timestamp) => timestamp,
            None => self.block_timestamp(block).await?.unwrap_or_default(),
        };
        Ok((block, tx, timestamp))
    }
}

pub(crate) fn wrong(reason: String) -> ChainError {
    ChainError::Decode { what: "a log", reason }
}
