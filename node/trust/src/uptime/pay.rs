//! What validators earn: a buyer's node has them look at its machines and puts in what that may cost; a validator's node has the
//! committees paid on whose slots the lot has fallen, and takes its earnings.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};

use alloy_primitives::{B256, U256};
use parking_lot::Mutex;
use sublet_chain::{Funds, SlotFinding, TrustCall, Version};
use sublet_core::EngineError;
use sublet_market::{
    amount::format_amount,
    sla::{EPOCH, SlaTerms},
};
use sublet_store::{Attested, Purchase};

use super::{
    UptimeService, contain, epoch_of,
    facts::Facts,
    quorum::{finding, majority},
    totals::LATE,
};
use crate::uptime::error::UptimeError;

/// Seconds between the first of a committee that may have all paid, and the next: two would pay gas for one.
const TURN: u64 = 30;
/// How long after its slot a committee can be paid, seconds: less than the contract takes.
const LONGEST: u64 = 5 * 86_400;
/// Seats by which a quorum must exceed the rest of a drawn committee to earn more than the Market's fee, as in `Sla2`.
const SAFE_LEAD: u16 = 25;

/// What is left to do about the pay of a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Claim {
    /// It is looked at again in the next round.
    Open,
    /// The same at this chain time.
    Deferred(u64),
    Settled,
}

/// This validator's claims.
#[derive(Debug, Default)]
pub(super) struct Earnings {
    /// Whether this node attests at all.
    pub(super) is_validator: AtomicBool,
    claims: Mutex<BTreeMap<(u64, B256), Claim>>,
}

impl Claim {
    fn is_due(self, now: u64) -> bool {
        match self {
            Self::Open => true,
            Self::Deferred(until) => until <= now,
            Self::Settled => false,
        }
    }

    /// Waits for the buyer to refill its deposit. The pauses grow with the slot's age, as most never do once their leases end.
    fn until_refilled(slot: u64, now: u64) -> Self {
        Self::Deferred(now.saturating_add(EPOCH.max(now.saturating_sub(slot) / 4)))
    }
}

/// What one seat earns in a paid slot among so many `validators`, base units. The first contracts may pay more.
fn share_of(terms: SlaTerms, rate: u64, validators: usize, fee_bps: u16) -> u128 {
    let is_sample = validators > usize::from(terms.committee);
    let is_weak = is_sample && 2 * u16::from(terms.quorum) < u16::from(terms.committee) + SAFE_LEAD;
    let pay_bps = if is_weak { terms.pay_bps.min(fee_bps) } else { terms.pay_bps };
    let seats = u8::try_from(validators).unwrap_or(u8::MAX).min(terms.committee);
    SlaTerms { pay_bps, ..terms }.pay(rate).checked_div(seats.into()).unwrap_or_default()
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
            let beyond = if amount < wanted { self.deposits_beyond_budgets(version).await? } else { 0 };
            let missing = wanted.saturating_sub(beyond).saturating_sub(amount);
            if missing > 0 || free_at > 0 {
                self.put_in(version, missing).await?;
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
            let _lock = self.core.ledger.lock().await;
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
        let claims = || self.state.earnings.claims.lock();
        claims().retain(|(slot, _), _| slot.saturating_add(LONGEST) > now);
        let is_open = |(slot, lease): &(u64, B256)| {
            slot.saturating_add(LONGEST) > now
                && claims().get(&(*slot, *lease)).is_none_or(|claim| claim.is_due(now))
                && said.of_slot(*lease, *slot).iter().any(|(validator, _)| *validator == key)
        };
        let slots: Vec<_> = said.before(now).into_iter().filter(is_open).collect();
        let facts = self.facts_of(&slots.iter().map(|(_, lease)| *lease).collect()).await?;
        for (slot, lease) in slots {
            let Some(facts) = facts.get(&lease) else { continue };
            let claim = self.claim_pay_of(lease, slot, facts).await;
            if let Some(claim) = contain(lease, "have a committee paid", claim) {
                claims().insert((slot, lease), claim);
            }
        }
        Ok(())
    }

    /// Has a slot paid if the lot has fallen on it, and it is this validator's turn.
    async fn claim_pay_of(&self, lease: B256, slot: u64, facts: &Facts) -> Result<Claim, EngineError> {
        let Facts { terms, rate, .. } = facts;
        let (version, drawn_by) = (terms.version, terms.drawn_by(slot));
        let end = slot.saturating_add(terms.slot.into());
        let due = if terms.lot == 1 { end } else { drawn_by.saturating_mul(EPOCH) };
        let now = self.core.now();
        if terms.pay_bps == 0 {
            return Ok(Claim::Settled);
        }
        if now < due {
            return Ok(Claim::Open);
        }
        if terms.lot > 1 {
            let Some(seed) = self.lot_of(version, drawn_by).await? else { return Ok(Claim::Open) };
            if !terms.is_paid(seed, lease, slot) {
                return Ok(Claim::Settled);
            }
        }
        let (mut votes, slashed) =
            (self.core.p2p.said().of_slot(lease, slot), self.core.chain.slashed(version).await?);
        votes.retain(|(validator, _)| !slashed.contains(validator));
        let attested = Attested { lease, slot, votes };
        let committees = self.committees(version, epoch_of(slot)).await?;
        let is = |up| majority(&committees, terms, &attested, up);
        // Others may have heard more.
        let Some(votes) = is(true).or_else(|| is(false)) else { return Ok(Claim::Open) };
        let key = self.core.account.key();
        let Some(place) = votes.iter().position(|(_, validator, _)| *validator == key) else {
            return Ok(Claim::Settled);
        };
        if now < due.saturating_add(u64::try_from(place).unwrap_or(u64::MAX).saturating_mul(TURN)) {
            return Ok(Claim::Open);
        }
        let share = share_of(terms.terms, *rate, committees.row.len(), self.core.chain.params().fee_bps);
        self.submit_votes(lease, facts, finding(slot, votes), share).await
    }

    /// Sends the votes of a slot whose seats earn `share` base units each. A slot that was paid may have seats that were left
    /// out, or that the deposit did not cover. If it has none, the simulation reverts, which costs nothing.
    async fn submit_votes(
        &self,
        lease: B256,
        facts: &Facts,
        finding: SlotFinding,
        share: u128,
    ) -> Result<Claim, EngineError> {
        let Facts { terms, buyer, .. } = facts;
        let (version, slot, now) = (terms.version, finding.slot, self.core.now());
        let paid = self.core.chain.decided(version, lease, terms.window_of(slot)).await?.paid;
        let was_paid = !(paid & terms.bit_of(slot)).is_zero();
        if was_paid && version == Version::First {
            return Ok(Claim::Settled);
        }
        let deposit = self.core.chain.funds_of(version, *buyer).await?.amount;
        let voters = u128::try_from(finding.votes.len()).unwrap_or(u128::MAX);
        let earners = deposit.checked_div(share).unwrap_or(voters).min(voters);
        if earners == 0 {
            return Ok(Claim::until_refilled(slot, now));
        }
        self.draw(version, slot).await?;
        if terms.lot > 1 {
            self.draw(version, terms.drawn_by(slot).saturating_add(1).saturating_mul(EPOCH)).await?;
        }
        // Its own share, and a quarter of the others' if none of them is paid yet.
        let worth = if was_paid { share } else { (share / 4).saturating_mul(earners.saturating_add(3)) };
        match self.core.account.execute(version.call(TrustCall::Pay { lease, finding, worth })).await {
            Ok(done) => {
                tracing::info!(%lease, slot, earners, tx = %done.hash, gas = done.gas_used, "a committee was paid");
                Ok(if earners < voters { Claim::until_refilled(slot, now) } else { Claim::Settled })
            }
            // Somebody was faster, or the lease was over. Just after the slot, the newest block may still lie in it.
            Err(error) if error.revert_name().is_some() => {
                tracing::debug!(%lease, slot, %error, "a committee is not paid");
                let sure = slot.saturating_add(terms.slot.into()).saturating_add(LATE);
                Ok(if now < sure { Claim::Deferred(sure) } else { Claim::Settled })
            }
            Err(error) => Err(error.into()),
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_sample_of_validators_earns_the_fee_at_most() {
        let share = |quorum, committee, validators| {
            let terms = SlaTerms { quorum, committee, pay_bps: 10_000, lot: 1, ..SlaTerms::default() };
            share_of(terms, 1_000, validators, 100)
        };
        assert_eq!([share(2, 3, 4), share(2, 3, 3)], [6_000 / 3, 600_000 / 3]);
        assert_eq!([share(25, 26, 1_000), share(26, 27, 1_000)], [6_000 / 26, 600_000 / 27]);
        assert_eq!([share(48, 71, 16), share(48, 71, 0)], [600_000 / 16, 0]);
    }

    #[test]
    fn a_claim_on_an_empty_deposit_is_tried_a_few_dozen_times() {
        let (mut now, mut tries) = (EPOCH, 0);
        while now < LONGEST {
            let claim = Claim::until_refilled(0, now);
            let Claim::Deferred(until) = claim else { panic!("{claim:?}") };
            assert!(!claim.is_due(until - 1) && claim.is_due(until));
            (now, tries) = (until, tries + 1);
        }
        assert!((20..40).contains(&tries), "{tries}");
    }
}
