//! Service levels on the chain: the companions `Validators` and `Sla`.

use alloy::{rpc::types::Filter, sol_types::SolEvent as _};
use alloy_primitives::{Address, B256, U256};
use sublet_contracts::{Market, Sla, Sla2, Validators};
use sublet_market::sla::SlaTerms;

use super::{client::Chain, deployment::Deployment, error::ChainError, lease::LeaseView, version::Version};
use crate::{error::unreadable_log, trust_call::solidity};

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
    /// Found up, against somebody's word.
    pub confirmed: U256,
    /// Their committees were paid.
    pub paid: U256,
}

impl Deployment {
    /// What a validator's signature is bound to: the chain and the first contract, for both versions.
    ///
    /// # Errors
    /// The network has no validators.
    pub fn attesting(&self) -> Result<(u64, Address), ChainError> {
        Ok((self.chain_id, self.validators(Version::First)?))
    }
}

impl Chain {
    /// The arbiter of new leases under these terms, whether it was made or not.
    ///
    /// # Errors
    /// The network has no service levels, or the RPC does not answer.
    pub async fn arbiter_of(&self, terms: &SlaTerms) -> Result<Address, ChainError> {
        let version = self.deployment().newest();
        let (sla, validators) = (self.deployment().sla(version)?, self.deployment().validators(version)?);
        self.rpc().view("Sla.arbiter", sla, Sla::arbiterCall { terms: solidity(terms, validators) }).await
    }

    /// The terms that an arbiter of a version stands for; `None` for another kind of arbiter, and one of other validators.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn terms_of(&self, version: Version, arbiter: Address) -> Result<Option<SlaTerms>, ChainError> {
        let (sla, validators) = (self.deployment().sla(version)?, self.deployment().validators(version)?);
        let terms = self.rpc().view("Sla.termsOf", sla, Sla::termsOfCall { arbiter_: arbiter }).await?;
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
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn decided(&self, version: Version, lease: B256, window: u64) -> Result<Decided, ChainError> {
        let call = Sla::slotsCall { lease, window: U256::from(window) };
        let slots = self.rpc().view("Sla.slots", self.deployment().sla(version)?, call).await?;
        let Sla::slotsReturn { _0: missed, _1: confirmed, _2: paid } = slots;
        Ok(Decided { missed, confirmed, paid })
    }

    /// From which second on slots of a lease count; 0 while nobody has asked for validators.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn counts_from(&self, version: Version, lease: B256) -> Result<u64, ChainError> {
        let sla = self.deployment().sla(version)?;
        let from = self.rpc().view("Sla.countsFrom", sla, Sla::countsFromCall { lease }).await?;
        Ok(from.saturating_to())
    }

    /// What an account has for validators, or has earned as one.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn funds_of(&self, version: Version, account: Address) -> Result<Funds, ChainError> {
        let sla = self.deployment().sla(version)?;
        let funds = self.rpc().view("Sla.fundsOf", sla, Sla::fundsOfCall { account }).await?;
        let amount = self.deployment().unit().base_units(funds.coins.saturating_to());
        Ok(Funds { amount, free_at: funds.freeAt.saturating_to() })
    }

    /// The same in all versions together; it can be taken once all of it can.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn all_funds_of(&self, account: Address) -> Result<Funds, ChainError> {
        let mut held = Vec::new();
        for version in self.deployment().versions() {
            held.extend(Some(self.funds_of(*version, account).await?).filter(|funds| funds.amount > 0));
        }
        let is_leaving = held.iter().all(|funds| funds.free_at > 0);
        let free_at = held.iter().map(|funds| funds.free_at).max().filter(|_| is_leaving).unwrap_or_default();
        Ok(Funds { amount: held.iter().map(|funds| funds.amount).sum(), free_at })
    }

    /// What uptime promises have cost a provider; nothing on a market without the second version.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn record_of(&self, provider: Address) -> Result<ProviderRecord, ChainError> {
        let Ok(sla) = self.deployment().sla(Version::Second) else { return Ok(ProviderRecord::default()) };
        let record = self.rpc().view("Sla2.recordOf", sla, Sla2::recordOfCall { provider }).await?;
        Ok(ProviderRecord {
            credited: record.credited.saturating_to(),
            unpaid: record.unpaid_.saturating_to(),
        })
    }

    /// The most that one provider pays in credits in a week under these terms, base units.
    ///
    /// # Errors
    /// The market has no second version, or the RPC does not answer.
    pub async fn backing(&self, terms: &SlaTerms) -> Result<u128, ChainError> {
        let call = Sla2::backingCall { quorum: terms.quorum, committee: terms.committee };
        let most = self.rpc().view("Sla2.backing", self.deployment().sla(Version::Second)?, call).await?;
        Ok(most.saturating_to())
    }

    /// The contracts `Sla` of all versions.
    pub(crate) fn slas(&self) -> Result<Vec<Address>, ChainError> {
        self.deployment().versions().iter().map(|version| self.deployment().sla(*version)).collect()
    }

    /// Whether an account is a validator, when its stake is free if it has left (0 if not), and the stake in coins.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn validator(
        &self,
        version: Version,
        account: Address,
    ) -> Result<(bool, u64, U256), ChainError> {
        let contract = self.deployment().validators(version)?;
        let call = Validators::statusCall { validator: account };
        let status = self.rpc().view("Validators.status", contract, call).await?;
        let stake = self.rpc().view("Validators.stake", contract, Validators::stakeCall {}).await?;
        Ok((status.isSeated, status.freeAt.saturating_to(), stake))
    }

    /// What validators have to know of what has happened from block `first` on, up to `last` at most.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn trust_news(&self, first: u64, last: u64) -> Result<TrustNews, ChainError> {
        let mut news = TrustNews { next_block: first, ..TrustNews::default() };
        if last < first {
            return Ok(news);
        }
        let (market, mut contracts) = (self.deployment().market, self.slas()?);
        contracts.push(market);
        let events = vec![Market::LeaseOpened::SIGNATURE_HASH, Sla::Begun::SIGNATURE_HASH];
        let page = self
            .rpc()
            .next_logs(&Filter::new().address(contracts).event_signature(events), first, last)
            .await?;
        let invalid = |error: alloy::sol_types::Error| unreadable_log(error.to_string());
        for log in page.logs {
            if log.address() != market {
                let event = Sla::Begun::decode_log(&log.inner).map_err(invalid)?;
                news.begun.push((event.lease, event.from.saturating_to()));
            } else {
                let event = Market::LeaseOpened::decode_log(&log.inner).map_err(invalid)?;
                news.opened.push((event.id, event.buyerNode, event.providerNode));
            }
        }
        news.next_block = page.blocks.end().saturating_add(1);
        Ok(news)
    }

    /// Several leases with their arbiters, in the order of their ids.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn judged_leases(&self, ids: Vec<B256>) -> Result<Vec<(LeaseView, Address)>, ChainError> {
        let views = crate::lease::read_many(self.rpc(), self.deployment(), ids).await?;
        views.into_iter().map(|view| Ok((LeaseView::try_from(view.clone())?, view.arbiter))).collect()
    }
}
