//! What a statement of account reads: the blocks of a period, the balances at its ends, and the transfers and gas in between.

use std::time::Duration;

use alloy::{
    eips::BlockId,
    network::TransactionBuilder as _,
    providers::Provider as _,
    rpc::types::{Filter, TransactionRequest},
    sol_types::{SolCall, SolEvent as _},
};
use alloy_primitives::{Address, B256};
use sublet_contracts::{CloudToken, Market};
use sublet_market::MarketEvent;
use tokio::time::Instant;
use tracing::warn;

use super::HistoryClient;
use crate::{
    cursor::REMEMBERED_BLOCKS,
    error::{ChainError, unreadable_log},
    event, market_v1,
    sender::{Mined, Sent},
};

/// Receipts that are asked for at a time.
const RECEIPTS_AT_ONCE: usize = 8;
/// How long one statement reads receipts. The next one goes on from there.
const RECEIPTS_WITHIN: Duration = Duration::from_secs(10);

/// A period in seconds, and the blocks that have these times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    /// Its first second, Unix time.
    pub from: u64,
    /// The first second after it.
    pub until: u64,
    /// The last block before it, or that of the Market's deployment.
    pub before: u64,
    /// Its last block; `before` if it has none.
    pub last: u64,
}

impl Period {
    /// Whether a block is in it.
    #[must_use]
    pub fn has_block(&self, block: u64) -> bool {
        self.before < block && block <= self.last
    }
}

/// An account and this key after one block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BalancesAt {
    /// The account's free balance in the Market, base units.
    pub free: u128,
    /// The tokens in its wallet, base units.
    pub wallet: u128,
    /// The key's native balance, wei.
    pub gas_wei: u128,
    /// How many transactions the key has sent.
    pub nonce: u64,
}

/// What one log of a deposit, a withdrawal or a transfer changes for an account, in base units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TokenFlow {
    /// Unix seconds of chain time.
    pub at: u64,
    /// The transaction.
    pub tx: B256,
    /// In its free balance in the Market.
    pub market: i128,
    /// In its wallet.
    pub wallet: i128,
    /// Whether the other end is a contract that holds validators' stakes or pay.
    pub is_for_validators: bool,
}

impl HistoryClient<'_> {
    /// The part of `from..until` (Unix seconds) whose blocks are all at or below `confirmed`.
    pub async fn period(self, from: u64, until: u64, confirmed: u64) -> Result<Period, ChainError> {
        let confirmed = confirmed.max(self.0.deployment().block);
        // Several blocks may have the same second.
        let end = match self.0.rpc().block(confirmed.saturating_add(1)).await? {
            Some(next) => next.timestamp,
            None => self.time_of(confirmed).await?.saturating_add(1),
        };
        let until = until.min(end).max(from);
        let last = self.last_block_before(until, confirmed).await?;
        Ok(Period { from, until, before: self.last_block_before(from, last).await?, last })
    }

    /// Searches from `newest` backwards, as far as the Market's deployment.
    async fn last_block_before(self, moment: u64, newest: u64) -> Result<u64, ChainError> {
        let oldest = self.0.deployment().block;
        if moment == 0 {
            return Ok(oldest);
        }
        let mut after = newest.saturating_add(1);
        let mut before = newest;
        let mut step = 1;
        while before > oldest && self.time_of(before).await? >= moment {
            after = before;
            before = before.saturating_sub(step).max(oldest);
            step = step.saturating_mul(2);
        }
        while after - before > 1 {
            let middle = before + (after - before) / 2;
            if self.time_of(middle).await? >= moment { after = middle } else { before = middle }
        }
        Ok(before)
    }

    /// `None` if the endpoint no longer has the state of that block.
    pub async fn balances_at(self, account: Address, block: u64) -> Result<Option<BalancesAt>, ChainError> {
        let rpc = self.0.rpc();
        let deployment = self.0.deployment();
        let native = rpc.provider().get_balance(self.0.address()).block_id(block.into());
        let nonce = rpc.provider().get_transaction_count(self.0.address()).block_id(block.into());
        let read = tokio::try_join!(
            self.past_view(deployment.market, Market::accountCall { maker: account }, block),
            self.past_view(deployment.token, CloudToken::balanceOfCall { account }, block),
            rpc.ask_optional("eth_getBalance", native),
            rpc.ask_optional("eth_getTransactionCount", nonce),
        )?;
        let (Some(maker), Some(coins), Ok(wei), Ok(nonce)) = read else { return Ok(None) };
        let wallet = deployment.unit().base_units(coins.saturating_to());
        Ok(Some(BalancesAt { free: maker.free.to(), wallet, gas_wei: wei.saturating_to(), nonce }))
    }

    async fn past_view<C: SolCall>(
        self,
        to: Address,
        call: C,
        block: u64,
    ) -> Result<Option<C::Return>, ChainError> {
        let request = TransactionRequest::default().with_to(to).with_input(call.abi_encode());
        let asked = self.0.rpc().provider().call(request).block(block.into());
        let answer = self.0.rpc().ask_optional("eth_call", asked).await?;
        Ok(answer.ok().and_then(|bytes| C::abi_decode_returns(&bytes).ok()))
    }

    /// The deposits, withdrawals and transfers of an account in a period, the oldest first.
    ///
    /// # Errors
    /// Also [`ChainError::HistoryCut`] if the endpoint lacks some of those logs.
    pub async fn token_flows(self, account: Address, period: &Period) -> Result<Vec<TokenFlow>, ChainError> {
        let deployment = self.0.deployment();
        let transfers = event::filter::<CloudToken::Transfer>(deployment.token);
        let kinds = vec![
            Market::Deposited::SIGNATURE_HASH,
            Market::Withdrawn::SIGNATURE_HASH,
            market_v1::abi::Withdrawn::SIGNATURE_HASH,
        ];
        let filters = [
            transfers.clone().topic1(account.into_word()),
            transfers.topic2(account.into_word()),
            Filter::new().address(deployment.market).event_signature(kinds).topic1(account.into_word()),
        ];
        let versions = deployment.versions().iter();
        let of_validators: Vec<Address> =
            versions.flat_map(|it| [deployment.sla(*it), deployment.validators(*it)]).flatten().collect();
        let signed = |amount: u128| i128::try_from(amount).unwrap_or(i128::MAX);
        let mut flows = Vec::new();
        for log in self.0.scanner().complete(&filters, period.before, period.from).await? {
            if !log.block_number.is_some_and(|block| period.has_block(block)) {
                continue;
            }
            let (_, tx, at) = self.0.scanner().place(&log).await?;
            let mut flow = TokenFlow { at, tx, market: 0, wallet: 0, is_for_validators: false };
            if log.address() == deployment.token {
                let moved = CloudToken::Transfer::decode_log(&log.inner).map_err(unreadable_log)?;
                let amount = signed(deployment.unit().base_units(moved.value.saturating_to()));
                flow.wallet = amount * (i128::from(moved.to == account) - i128::from(moved.from == account));
                flow.is_for_validators = of_validators.iter().any(|it| [moved.from, moved.to].contains(it));
            } else {
                flow.market = match event::decode(&log)? {
                    Some(MarketEvent::Deposited { amount, .. }) => signed(amount),
                    Some(MarketEvent::Withdrawn { amount, .. }) => -signed(amount),
                    _ => continue,
                };
            }
            flows.push(flow);
        }
        Ok(flows)
    }

    /// How many transactions this key has sent, and the journal's records of them by nonce.
    ///
    /// Receipts that are not final are read again: after a crash the journal lacks them, and after a reorganisation they have
    /// another block and fee.
    pub async fn sent(self) -> Result<(u64, Vec<Sent>), ChainError> {
        let key = self.0.address();
        let journal = self.0.sender().journal();
        let head = self.0.rpc().height_from(0).await?;
        let count = self.0.rpc().nonce(key, BlockId::latest()).await?;
        let mut all = journal.sent(key).map_err(ChainError::Journal)?;
        all.retain(|sent| sent.nonce < count);
        let mut open: Vec<&mut Sent> =
            all.iter_mut().rev().filter(|sent| !sent.mined.is_some_and(|it| it.is_final)).collect();
        open.sort_by_key(|sent| sent.mined.is_some());
        let started = Instant::now();
        let mut changed = Vec::new();
        for some in open.chunks_mut(RECEIPTS_AT_ONCE) {
            if started.elapsed() > RECEIPTS_WITHIN {
                break;
            }
            let asked: Vec<_> = some.iter().map(|sent| self.mined(sent, head)).collect();
            let found = futures::future::try_join_all(asked).await?;
            for (sent, mined) in some.iter_mut().zip(found) {
                if std::mem::replace(&mut sent.mined, mined) != mined {
                    changed.extend(mined.map(|mined| (sent.nonce, mined)));
                }
            }
        }
        if let Err(error) = journal.note_mined(key, &changed) {
            warn!(%error, "cannot record receipts; they are read again for the next statement");
        }
        Ok((count, all))
    }

    /// Which version was mined. The recorded receipt stands if the endpoint has none: it may have pruned it.
    async fn mined(self, sent: &Sent, head: u64) -> Result<Option<Mined>, ChainError> {
        let mut mined = sent.mined;
        for hash in sent.hashes.iter().rev() {
            if let Some(receipt) = self.0.rpc().receipt(*hash).await? {
                mined = Mined::of(&receipt).or(mined);
                break;
            }
        }
        Ok(mined.map(|it| Mined { is_final: head.saturating_sub(it.block) >= REMEMBERED_BLOCKS, ..it }))
    }
}
