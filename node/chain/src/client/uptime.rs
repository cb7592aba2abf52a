//! Uptime promises on the chain: the companions `Sla` and `Sla2`.

use std::ops::Range;

use alloy::{
    rpc::types::{Filter, Log},
    sol_types::SolEvent,
};
use alloy_primitives::{Address, B256, U256};
use sublet_contracts::{CloudToken, Market, Sla, Sla2};
use sublet_market::sla::SlaTerms;

use super::{Chain, history::IDS_AT_ONCE};
use crate::{
    error::{ChainError, unreadable_log},
    event,
    lease::{self, LeaseView},
    trust_call::solidity,
    version::Version,
};

/// What validators follow: leases that were opened, and those whose machines they are to look at.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TrustNews {
    /// Leases with the nodes of their buyers and their providers.
    pub opened: Vec<(B256, B256, B256)>,
    /// Leases with the first second that counts.
    pub begun: Vec<(B256, u64)>,
    /// The block to go on from.
    pub next_block: u64,
}

/// What an account has for validators, or has earned as one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Funds {
    /// Base units.
    pub amount: u128,
    /// When it can be taken, Unix seconds; 0 if it stays.
    pub free_at: u64,
}

impl Funds {
    /// What validators can count on, base units.
    #[must_use]
    pub fn counted(&self) -> u128 {
        if self.free_at == 0 { self.amount } else { 0 }
    }
}

/// What uptime promises have cost a provider under the second version, base units.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ProviderRecord {
    /// Paid to buyers out of its bonds.
    pub credited: u128,
    /// Attested as owed, and not paid.
    pub unpaid: u128,
}

/// What the contract has decided of a lease's window, with a bit for each slot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Decided {
    /// Found down.
    pub missed: U256,
    /// Found up, against somebody's report.
    pub confirmed: U256,
    /// Their committees were paid.
    pub paid: U256,
}

/// What an account has set aside for validators over some time, in base units.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DepositFlows {
    /// What was set aside.
    pub deposited: u128,
    /// What validators were paid of it.
    pub paid: u128,
    /// What came back to the wallet.
    pub returned: u128,
}

/// Reads both versions of `Sla`. Its queries fail if the market lacks the version, or the RPC does not answer.
#[derive(Debug, Clone, Copy)]
pub struct UptimeClient<'a>(pub(super) &'a Chain);

impl UptimeClient<'_> {
    /// The arbiter of new leases under these terms, whether it was made or not.
    pub async fn arbiter_of(self, terms: &SlaTerms) -> Result<Address, ChainError> {
        let version = self.0.deployment().newest();
        let sla = self.0.deployment().sla(version)?;
        let validators = self.0.deployment().validators(version)?;
        self.0.rpc().view("Sla.arbiter", sla, Sla::arbiterCall { terms: solidity(terms, validators) }).await
    }

    /// The terms that an arbiter of a version stands for; `None` for another kind of arbiter, and one of other validators.
    pub async fn terms_of(self, version: Version, arbiter: Address) -> Result<Option<SlaTerms>, ChainError> {
        let sla = self.0.deployment().sla(version)?;
        let validators = self.0.deployment().validators(version)?;
        let terms = self.0.rpc().view("Sla.termsOf", sla, Sla::termsOfCall { arbiter_: arbiter }).await?;
        Ok((terms.window > 0 && terms.validators == validators).then_some(SlaTerms {
            uptime_bps: terms.uptimeBps,
            window: terms.window,
            slot: terms.slot,
            quorum: terms.quorum,
            committee: terms.committee,
            latency_ms: terms.latencyMs,
            pay_bps: terms.payBps,
            lot: terms.lot,
        }))
    }

    /// What the contract has decided of a lease's window.
    pub async fn decided(self, version: Version, lease: B256, window: u64) -> Result<Decided, ChainError> {
        let call = Sla::slotsCall { lease, window: U256::from(window) };
        let slots = self.0.rpc().view("Sla.slots", self.0.deployment().sla(version)?, call).await?;
        let Sla::slotsReturn { _0: missed, _1: confirmed, _2: paid } = slots;
        Ok(Decided { missed, confirmed, paid })
    }

    /// From which second on slots of a lease count; 0 while nobody has asked for validators.
    pub async fn counts_from(self, version: Version, lease: B256) -> Result<u64, ChainError> {
        let sla = self.0.deployment().sla(version)?;
        let from = self.0.rpc().view("Sla.countsFrom", sla, Sla::countsFromCall { lease }).await?;
        Ok(from.saturating_to())
    }

    /// What an account has for validators, or has earned as one.
    pub async fn funds_of(self, version: Version, account: Address) -> Result<Funds, ChainError> {
        let sla = self.0.deployment().sla(version)?;
        let funds = self.0.rpc().view("Sla.fundsOf", sla, Sla::fundsOfCall { account }).await?;
        let amount = self.0.deployment().unit().base_units(funds.coins.saturating_to());
        Ok(Funds { amount, free_at: funds.freeAt.saturating_to() })
    }

    /// The same in all versions together; it can be taken once all of it can.
    pub async fn all_funds_of(self, account: Address) -> Result<Funds, ChainError> {
        let mut held = Vec::new();
        for version in self.0.deployment().versions() {
            held.extend(Some(self.funds_of(*version, account).await?).filter(|funds| funds.amount > 0));
        }
        let is_leaving = held.iter().all(|funds| funds.free_at > 0);
        let free_at = held.iter().map(|funds| funds.free_at).max().filter(|_| is_leaving).unwrap_or_default();
        Ok(Funds { amount: held.iter().map(|funds| funds.amount).sum(), free_at })
    }

    /// What uptime promises have cost a provider; nothing on a market without the second version.
    pub async fn record_of(self, provider: Address) -> Result<ProviderRecord, ChainError> {
        let Ok(sla) = self.0.deployment().sla(Version::Second) else { return Ok(ProviderRecord::default()) };
        let record = self.0.rpc().view("Sla2.recordOf", sla, Sla2::recordOfCall { provider }).await?;
        Ok(ProviderRecord {
            credited: record.credited.saturating_to(),
            unpaid: record.unpaid_.saturating_to(),
        })
    }

    /// The maximum that one provider pays in credits in a week under these terms, base units.
    pub async fn backing(self, terms: &SlaTerms) -> Result<u128, ChainError> {
        let call = Sla2::backingCall { quorum: terms.quorum, committee: terms.committee };
        let most = self.0.rpc().view("Sla2.backing", self.0.deployment().sla(Version::Second)?, call).await?;
        Ok(most.saturating_to())
    }

    /// The contracts `Sla` of all versions.
    fn slas(self) -> Result<Vec<Address>, ChainError> {
        self.0.deployment().versions().iter().map(|version| self.0.deployment().sla(*version)).collect()
    }

    /// What validators have to know of what has happened from block `first` on, up to `last` at most.
    pub async fn trust_news(self, first: u64, last: u64) -> Result<TrustNews, ChainError> {
        let mut news = TrustNews { next_block: first, ..TrustNews::default() };
        if last < first {
            return Ok(news);
        }
        let market = self.0.deployment().market;
        let mut contracts = self.slas()?;
        contracts.push(market);
        let events = vec![Market::LeaseOpened::SIGNATURE_HASH, Sla::Begun::SIGNATURE_HASH];
        let filter = Filter::new().address(contracts).event_signature(events);
        let page = self.0.rpc().next_logs(&filter, first, last).await?;
        for log in page.logs {
            if log.address() != market {
                let event = Sla::Begun::decode_log(&log.inner).map_err(unreadable_log)?;
                news.begun.push((event.lease, event.from.saturating_to()));
            } else {
                let event = Market::LeaseOpened::decode_log(&log.inner).map_err(unreadable_log)?;
                news.opened.push((event.id, event.buyerNode, event.providerNode));
            }
        }
        news.next_block = page.blocks.end().saturating_add(1);
        Ok(news)
    }

    /// Several leases with their arbiters, in the order of their ids.
    pub async fn judged_leases(self, ids: Vec<B256>) -> Result<Vec<(LeaseView, Address)>, ChainError> {
        let views = lease::read_many(self.0.rpc(), self.0.deployment(), ids).await?;
        views.into_iter().map(|view| Ok((LeaseView::try_from(view.clone())?, view.arbiter))).collect()
    }

    /// What has moved in `time` (Unix seconds) for an account that has bought these leases, none before block `first`.
    pub async fn deposit_flows(
        self,
        account: Address,
        leases: &[B256],
        first: u64,
        time: Range<u64>,
    ) -> Result<DepositFlows, ChainError> {
        let slas = self.slas()?;
        let token = self.0.deployment().token;
        let of_sla = |event: B256| Filter::new().address(slas.clone()).event_signature(event);
        let funded = of_sla(Sla::Funded::SIGNATURE_HASH).topic1(account.into_word());
        let back = event::filter::<CloudToken::Transfer>(token);
        let senders: Vec<B256> = slas.iter().map(|sla| sla.into_word()).collect();
        let back = back.topic1(senders).topic2(account.into_word());
        let paid =
            leases.chunks(IDS_AT_ONCE).map(|ids| of_sla(Sla::Paid::SIGNATURE_HASH).topic1(ids.to_vec()));
        let filters: Vec<Filter> = paid.chain([funded, back]).collect();
        let logs = self.0.scanner().complete(&filters, first, time.start).await?;
        Ok(DepositFlows {
            deposited: self.sum(&logs, &time, |event: &Sla::Funded| event.coins).await?,
            paid: self.sum(&logs, &time, |event: &Sla::Paid| event.coins).await?,
            returned: self.sum(&logs, &time, |event: &CloudToken::Transfer| event.value).await?,
        })
    }

    async fn sum<E: SolEvent>(
        self,
        logs: &[Log],
        time: &Range<u64>,
        coins: fn(&E) -> U256,
    ) -> Result<u128, ChainError> {
        let mut sum = U256::ZERO;
        for log in logs {
            if log.topic0() == Some(&E::SIGNATURE_HASH)
                && time.contains(&self.0.scanner().place(log).await?.2)
            {
                let event = E::decode_log(&log.inner).map_err(unreadable_log)?;
                sum = sum.saturating_add(coins(&event.data));
            }
        }
        Ok(self.0.deployment().unit().base_units(sum.saturating_to()))
    }
}
