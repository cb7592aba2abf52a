//! What validators earn: a buyer's node has them look at its machines and puts in what that may cost; a validator's node has the
//! committees paid on whose slots the lot has fallen, and takes its earnings.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicBool, Ordering},
};

use alloy_primitives::{B256, U256};
use parking_lot::Mutex;
use sublet_chain::{Funds, TrustCall, Version};
use sublet_market::{amount::format_amount, sla::EPOCH};
use sublet_store::{Attested, Purchase};

use super::{
    UptimeService, contain, epoch_of,
    facts::Facts,
    quorum::{finding, majority},
};
use crate::{EngineError, services::uptime::error::UptimeError};

/// Seconds between the first of a committee that may have all paid, and the next: two would pay gas for one.
const TURN: u64 = 30;
/// How long after its slot a committee can be paid, seconds: less than the contract takes.
const LONGEST: u64 = 5 * 86_400;

/// Slots of this validator about whose pay there is nothing left to do.
#[derive(Debug, Default)]
pub(super) struct Earnings {
    /// Whether this node attests at all.
    pub(super) is_validator: AtomicBool,
    settled: Mutex<BTreeSet<(u64, B256)>>,
}

impl UptimeService {
    /// Has validators look at the machines of this buyer's leases. Gives what a slot of each may cost together in each
    /// version of the contracts, base units.
    pub(super) async fn begin_service_levels(&self) -> Result<BTreeMap<Version, u128>, EngineError> {
        let maker = self.core.account.maker();
        let mut pay: BTreeMap<Version, u128> =
            self.core.chain.deployment().versions().iter().map(|version| (*version, 0)).collect();
        let mut leases = self.under_terms().await?;
        leases.retain(|(lease, _)| lease.view.buyer == maker);
        // Without gas nobody can be asked for anything.
        if leases.is_empty() || !self.core.account.has_gas().await? {
            return Ok(pay);
        }
        let begun = self.facts_of(&leases.iter().map(|(lease, _)| lease.id).collect()).await?;
        for (lease, terms) in leases {
            let deposit = terms.pay(lease.view.rate);
            let quoted =
                self.core.store.get::<Purchase>(lease.id.as_slice())?.and_then(|one| one.validators_deposit);
            if quoted.is_some_and(|quoted| quoted < deposit) {
                continue;
            }
            pay.entry(terms.version).and_modify(|pay| *pay = pay.saturating_add(deposit));
            if !begun.contains_key(&lease.id) {
                contain(
                    lease.id,
                    "have validators look at a machine",
                    self.begin(terms.version, lease.id).await,
                );
            }
        }
        Ok(pay)
    }

    async fn begin(&self, version: Version, lease: B256) -> Result<(), EngineError> {
        if self.core.chain.counts_from(version, lease).await? == 0 {
            let done = self.core.account.execute(version.call(TrustCall::Begin { lease })).await?;
            tracing::info!(%lease, tx = %done.hash, "validators look at a machine from the second next epoch on");
        }
        self.state.known.forget(&lease);
        Ok(())
    }

    /// Tends the funds in each version of the contracts, and notes why a deposit is missing. Says whether all deposits are made.
    pub(super) async fn tend_all_funds(&self, wanted: &BTreeMap<Version, u128>) -> bool {
        let (mut is_funded, mut trouble) = (true, None);
        for (version, amount) in wanted {
            let Err(error) = self.tend_funds(*version, *amount).await else { continue };
            tracing::warn!(%error, "cannot tend the balance for validators; trying again");
            is_funded &= *amount == 0;
            trouble = match error {
                _ if *amount == 0 => trouble,
                // An endpoint that fails says nothing about the deposit.
                EngineError::Chain(error) if error.is_retryable() => {
                    trouble.or_else(|| self.deposit_trouble())
                }
                error => Some(error.to_string()),
            };
        }
        self.note_deposit_trouble(trouble);
        is_funded
    }

    /// Keeps as much in the contract as this buyer's leases may have to pay at once, and takes back what is not needed.
    async fn tend_funds(&self, version: Version, wanted: u128) -> Result<(), EngineError> {
        let (maker, key) = (self.core.account.maker(), self.core.account.key());
        if wanted > 0 {
            let Funds { amount, free_at } = self.core.chain.funds_of(version, maker).await?;
            if amount < wanted || free_at > 0 {
                self.put_in(version, wanted.saturating_sub(amount)).await?;
            }
        }
        if wanted > 0 && key == maker {
            return Ok(());
        }
        let Funds { amount: worth, free_at } = self.core.chain.funds_of(version, key).await?;
        let call = match free_at {
            _ if worth == 0 => return Ok(()),
            0 => TrustCall::Release { worth },
            free_at if free_at <= self.core.now() => TrustCall::TakeFunds { worth },
            _ => return Ok(()),
        };
        let done = self.core.account.execute(version.call(call)).await?;
        tracing::info!(call = done.call, amount = %format_amount(worth), tx = %done.hash, "what is left or earned of validators' pay");
        Ok(())
    }

    async fn put_in(&self, version: Version, missing: u128) -> Result<(), EngineError> {
        let (token, key) = (self.core.chain.deployment().unit(), self.core.account.key());
        let missing = token.payable(missing);
        let wallet = self.core.chain.balances(key).await?.wallet;
        if wallet < missing {
            let _turn = self.core.turns.next().await;
            let more = token.payable(missing - wallet);
            let left = self.core.means().await?.left();
            if left < more || self.core.account.operator().is_some() {
                return Err(UptimeError::DepositUnfunded { missing, key, wallet, left }.into());
            }
            self.core.account.withdraw(more).await?;
        }
        let coins = U256::from(token.coins(missing));
        if !coins.is_zero() {
            self.core.account.execute(version.call(TrustCall::ApproveFunds { coins })).await?;
        }
        let call = TrustCall::Fund { account: self.core.account.maker(), coins };
        let done = self.core.account.execute(version.call(call)).await?;
        tracing::info!(amount = %format_amount(missing), tx = %done.hash, "put in what validators may earn");
        Ok(())
    }

    /// Has the committees paid to which this validator belongs.
    pub(super) async fn claim_pay(&self) -> Result<(), EngineError> {
        if !self.state.earnings.is_validator.load(Ordering::Relaxed) {
            return Ok(());
        }
        let (now, key, said) = (self.core.now(), self.core.account.key(), self.core.p2p.said());
        let settled = || self.state.earnings.settled.lock();
        settled().retain(|(slot, _)| slot.saturating_add(LONGEST) > now);
        let is_open = |(slot, lease): &(u64, B256)| {
            slot.saturating_add(LONGEST) > now
                && !settled().contains(&(*slot, *lease))
                && said.of_slot(*lease, *slot).iter().any(|(validator, _)| *validator == key)
        };
        let slots: Vec<_> = said.before(now).into_iter().filter(is_open).collect();
        let facts = self.facts_of(&slots.iter().map(|(_, lease)| *lease).collect()).await?;
        for (slot, lease) in slots {
            let Some(facts) = facts.get(&lease) else { continue };
            if contain(lease, "have a committee paid", self.claim_pay_of(lease, slot, facts).await)
                == Some(true)
            {
                settled().insert((slot, lease));
            }
        }
        Ok(())
    }

    /// Whether there is nothing left to do about a slot.
    async fn claim_pay_of(&self, lease: B256, slot: u64, facts: &Facts) -> Result<bool, EngineError> {
        let Facts { terms, rate, .. } = facts;
        let (version, drawn_by) = (terms.version, terms.drawn_by(slot));
        let end = slot.saturating_add(terms.slot.into());
        let due = if terms.lot == 1 { end } else { drawn_by.saturating_mul(EPOCH) };
        let now = self.core.now();
        if terms.pay_bps == 0 || now < due {
            return Ok(terms.pay_bps == 0);
        }
        if terms.lot > 1 {
            let Some(seed) = self.lot_of(version, drawn_by).await? else { return Ok(false) };
            if !terms.is_paid(seed, lease, slot) {
                return Ok(true);
            }
        }
        let (mut votes, slashed) =
            (self.core.p2p.said().of_slot(lease, slot), self.core.chain.slashed(version).await?);
        votes.retain(|(validator, _)| !slashed.contains(validator));
        let attested = Attested { lease, slot, votes };
        let committees = self.committees(version, epoch_of(slot)).await?;
        let is = |up| majority(&committees, terms, &attested, up);
        // Others may have heard more.
        let Some(votes) = is(true).or_else(|| is(false)) else { return Ok(false) };
        let key = self.core.account.key();
        let Some(place) = votes.iter().position(|(_, validator, _)| *validator == key) else {
            return Ok(true);
        };
        if now < due.saturating_add(u64::try_from(place).unwrap_or(u64::MAX).saturating_mul(TURN)) {
            return Ok(false);
        }
        if !(self.core.chain.decided(version, lease, terms.window_of(slot)).await?.paid & terms.bit_of(slot))
            .is_zero()
        {
            return Ok(true);
        }
        self.draw(version, slot).await?;
        if terms.lot > 1 {
            self.draw(version, drawn_by.saturating_add(1).saturating_mul(EPOCH)).await?;
        }
        let earners = u128::try_from(votes.len()).unwrap_or(u128::MAX);
        // Its own part, and a quarter of the others'.
        let part = terms.pay(*rate) / u128::from(terms.committee).max(1);
        let worth = (part / 4).saturating_mul(earners.saturating_add(3));
        let call = TrustCall::Pay { lease, finding: finding(slot, votes), worth };
        match self.core.account.execute(version.call(call)).await {
            Ok(done) => {
                tracing::info!(%lease, slot, earners, tx = %done.hash, gas = done.gas_used, "a committee was paid")
            }
            // Somebody was faster, or the lease was over.
            Err(error) if error.revert_name().is_some() => {
                tracing::debug!(%lease, slot, %error, "a committee is not paid");
            }
            Err(error) => return Err(error.into()),
        }
        Ok(true)
    }

    /// The random number by which the lot is drawn, once it is there.
    async fn lot_of(&self, version: Version, epoch: u64) -> Result<Option<B256>, EngineError> {
        let known = || self.state.lots.lock();
        if let Some(seed) = known().get(&(epoch, version)) {
            return Ok(Some(*seed));
        }
        let Some(seed) = self.core.chain.epoch_seed(version, epoch).await? else { return Ok(None) };
        let mut lots = known();
        lots.insert((epoch, version), seed);
        while lots.len() > super::MOST_EPOCHS {
            lots.pop_first();
        }
        Ok(Some(seed))
    }
}
