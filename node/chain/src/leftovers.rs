//! What an account still has in companions that its deployment has replaced. A node uses only one contract of each name.

use std::collections::BTreeMap;

use alloy::sol_types::SolCall;
use alloy_primitives::{Address, B256};
use sublet_contracts::{Application as Contract, Infra, Reservations, Sla, Treasury, Validators, Vouchers};
use sublet_market::{
    LeaseState,
    amount::format_about,
    reserved::{CLAIM_AFTER, HOUR, ReservationId},
};

use crate::{client::Chain, deployment::VOUCHERS, error::ChainError};

/// What is read, for error messages.
const ANSWER: &str = "the answer of a replaced contract";
/// `IApplication.Module.Topology`, whose manager writes the specification.
const TOPOLOGY: u8 = 2;

/// Something that depends on a replaced contract, and how it ends while the node still uses that contract. Amounts are base
/// units.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
#[non_exhaustive]
pub enum Leftover {
    #[error("the voucher {0} is not settled: let its leases end, and run `sublet voucher revoke {0}`")]
    SponsoredVoucher(Address),
    #[error("this home spends the voucher {0}: ask its sponsor for a new one, and give that a new home")]
    HeldVoucher(Address),
    #[error(
        "the series {0} is not paid out: retire its unsold hours, and serve the others until a day after its end"
    )]
    Series(u32),
    #[error("the reservation {0} is not over: use it, sell it, or run `sublet reserve return {0}`")]
    Reservation(ReservationId),
    #[error(
        "{} are deposited for validators, or earned as one: a running node takes them back a day after its last lease with \
         an uptime promise",
        format_about(*.amount)
    )]
    UptimeFunds { amount: u128 },
    #[error("a validator's stake is locked: set `validator.stay = false`, and let the node run for a week")]
    ValidatorStake,
    #[error(
        "a stake is in the application {0}: run `sublet infra leave {0}`, and later `sublet infra withdraw {0}`"
    )]
    HostStake(Address),
    #[error("pay is left in the application {0}: run `sublet infra collect {0}`")]
    HostPay(Address),
    #[error(
        "the application {0} has hosts or a reward pool, and cannot be moved: save it with `sublet infra export {0}`, and \
         create it anew after the switch"
    )]
    Application(Address),
    #[error("the bid or lease {0} has an uptime promise: let it end, or end it")]
    UptimeLease(B256),
    #[error("the lease {0} is interruptible: let it end, or end it")]
    InterruptibleLease(B256),
    #[error("a voucher pays the lease {0}: let it end")]
    VoucherLease(B256),
    #[error("the offer {0} has an uptime promise: cancel it, and post it again after the switch")]
    UptimeOffer(u64),
}

/// Reads replaced contracts. Each question fails only if the RPC does not answer.
#[derive(Debug)]
pub struct ReplacedContracts<'a> {
    chain: &'a Chain,
    addresses: BTreeMap<String, Address>,
}

impl<'a> ReplacedContracts<'a> {
    /// Those of the `earlier` companions that the chain's deployment has replaced.
    #[must_use]
    pub fn new(chain: &'a Chain, earlier: &BTreeMap<String, Address>) -> Self {
        Self { chain, addresses: chain.deployment().replaces(earlier) }
    }

    /// Whether nothing was replaced.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.addresses.is_empty()
    }

    /// Whether the companion of this name in the deployment file is among them.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.addresses.contains_key(name)
    }

    /// Whether the replaced `Sla2` made this arbiter.
    pub async fn is_arbiter(&self, arbiter: Address) -> Result<bool, ChainError> {
        let Some(sla) = self.address("sla2").filter(|_| !arbiter.is_zero()) else { return Ok(false) };
        Ok(self.ask(sla, Sla::termsOfCall { arbiter_: arbiter }).await?.window > 0)
    }

    /// Whether an account is a voucher of the replaced `Vouchers`.
    pub async fn is_voucher(&self, account: Address) -> Result<bool, ChainError> {
        let Some(vouchers) = self.address(VOUCHERS) else { return Ok(false) };
        Ok(!self.ask(vouchers, Vouchers::voucherCall { account }).await?.account.is_zero())
    }

    /// What a node's account and its key, which may be the same, have in them.
    pub async fn leftovers(&self, maker: Address, key: Address) -> Result<Vec<Leftover>, ChainError> {
        let mut left = Vec::new();
        let now = self.chain.head().await?.timestamp;
        if self.is_voucher(maker).await? {
            left.push(Leftover::HeldVoucher(maker));
        }
        let accounts = if key == maker { vec![maker] } else { vec![maker, key] };
        for account in accounts {
            left.extend(Box::pin(self.vouchers(account, now)).await?);
            left.extend(Box::pin(self.reservations(account, now)).await?);
            left.extend(Box::pin(self.uptime(account)).await?);
            left.extend(Box::pin(self.applications(account)).await?);
        }
        Ok(left)
    }

    async fn vouchers(&self, sponsor: Address, now: u64) -> Result<Vec<Leftover>, ChainError> {
        let mut left = Vec::new();
        let Some(contract) = self.address(VOUCHERS) else { return Ok(left) };
        let coin = self.chain.deployment().unit().coin();
        let issued = |skip, count| Vouchers::vouchersOfCall { sponsor, skip, count };
        for one in self.chain.rpc().view_list(ANSWER, contract, issued).await? {
            let is_open = now < one.terms.end || one.free.to::<u128>() >= coin;
            if is_open || (one.refunded < one.cap && self.has_prepaid(one.account, now).await?) {
                left.push(Leftover::SponsoredVoucher(one.account));
            }
        }
        Ok(left)
    }

    /// Whether a lease may still return rent to an account.
    async fn has_prepaid(&self, account: Address, now: u64) -> Result<bool, ChainError> {
        let leases = Box::pin(self.chain.history().leases_of(account)).await?;
        Ok(leases.iter().any(|lease| {
            let is_paid_ahead = now < u64::from(lease.view.funded_until);
            lease.view.state == LeaseState::Opened
                || (lease.view.state == LeaseState::Active && is_paid_ahead)
        }))
    }

    async fn reservations(&self, account: Address, now: u64) -> Result<Vec<Leftover>, ChainError> {
        let mut left = Vec::new();
        let Some(contract) = self.address("reservations") else { return Ok(left) };
        let rpc = self.chain.rpc();
        let issued = |skip, count| Reservations::issuedByCall { provider: account, skip, count };
        for series in rpc.view_list(ANSWER, contract, issued).await? {
            if series.claimed < series.terms.length {
                left.push(Leftover::Series(series.number));
            }
        }
        let end_of = |id: ReservationId, start: u64| start.saturating_add(u64::from(id.until) * HOUR);
        let held = |skip, count| Reservations::holdingsOfCall { account, skip, count };
        for one in rpc.view_list(ANSWER, contract, held).await? {
            let id = ReservationId::of_token(one.id.saturating_to());
            if now < end_of(id, one.series.terms.start) {
                left.push(Leftover::Reservation(id));
            }
        }
        let redeemed = |skip, count| Reservations::redemptionsOfCall { account, skip, count };
        for one in rpc.view_list(ANSWER, contract, redeemed).await? {
            let id = ReservationId::of_token(one.id);
            if one.holder != account || left.contains(&Leftover::Reservation(id)) {
                continue;
            }
            let series = self.ask(contract, Reservations::seriesOfCall { number: id.series }).await?;
            // It can be refunded until its hours are claimed.
            if now < end_of(id, series.terms.start).saturating_add(CLAIM_AFTER) {
                left.push(Leftover::Reservation(id));
            }
        }
        Ok(left)
    }

    async fn uptime(&self, account: Address) -> Result<Vec<Leftover>, ChainError> {
        let mut left = Vec::new();
        if let Some(sla) = self.address("sla2") {
            let coins = self.ask(sla, Sla::fundsOfCall { account }).await?.coins;
            let amount = self.chain.deployment().unit().base_units(coins.saturating_to());
            left.extend((amount > 0).then_some(Leftover::UptimeFunds { amount }));
        }
        if let Some(validators) = self.address("validators2") {
            let status = self.ask(validators, Validators::statusCall { validator: account }).await?;
            left.extend((status.isSeated || !status.freeAt.is_zero()).then_some(Leftover::ValidatorStake));
        }
        Ok(left)
    }

    async fn applications(&self, account: Address) -> Result<Vec<Leftover>, ChainError> {
        let mut left = Vec::new();
        let Some(factory) = self.address("infra2") else { return Ok(left) };
        for application in self.ask(factory, Infra::applicationsCall {}).await? {
            let treasury = self.ask(application, Contract::TREASURYCall {}).await?;
            if self.ask(application, Contract::hostCall { account }).await?.seats > 0 {
                left.push(Leftover::HostStake(application));
            }
            let pay = self.ask(treasury, Treasury::accountCall { application, host: account }).await?;
            if !pay.due.is_zero() || !pay.pending.is_zero() {
                left.push(Leftover::HostPay(application));
            }
            if self.ask(application, Contract::managerCall { module: TOPOLOGY }).await? == account {
                let pot = self.ask(treasury, Treasury::potCall { application }).await?;
                let hosts = self.ask(application, Contract::hostsCall {}).await?;
                if !pot.is_zero() || hosts.iter().any(|host| host.seats > 0 && host.freeAt == 0) {
                    left.push(Leftover::Application(application));
                }
            }
        }
        Ok(left)
    }

    fn address(&self, name: &str) -> Option<Address> {
        self.addresses.get(name).copied()
    }

    async fn ask<C: SolCall + Send>(&self, contract: Address, call: C) -> Result<C::Return, ChainError> {
        self.chain.rpc().view(ANSWER, contract, call).await
    }
}
