//! What validators earn: a validator's node has its committees paid for the slots that were drawn for payment.

use std::collections::BTreeMap;

use alloy_primitives::B256;
use sublet_chain::{SlotFinding, TrustCall, Version};
use sublet_core::{Core, EngineError};
use sublet_market::sla::{EPOCH, SlaTerms};
use sublet_store::Attested;

use super::{
    LATE, MAX_EPOCHS,
    claims::draw,
    contain, epoch_of,
    quorum::{finding, majority},
    registry::{Facts, Registry},
};

/// Seconds between the first of a committee that may have all paid, and the next: two would pay gas for one.
const TURN: u64 = 30;
/// How long after its slot a committee can be paid, seconds: less than the contract takes.
const LONGEST: u64 = 5 * 86_400;
/// Seats by which a quorum must exceed the rest of a drawn committee to earn more than the Market's fee, as in `Sla2`.
const SAFE_LEAD: u16 = 25;

/// What is left to do about the pay of a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Claim {
    /// It is checked again in the next round.
    Open,
    /// The same at this chain time.
    Deferred(u64),
    Settled,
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

/// This validator's claims for its pay.
pub(super) struct Earnings<'a> {
    core: &'a Core,
    registry: &'a Registry,
    claims: BTreeMap<(u64, B256), Claim>,
    /// The random numbers that decide which slots are paid, by epoch.
    seeds: BTreeMap<(u64, Version), B256>,
}

impl<'a> Earnings<'a> {
    pub(super) fn new(core: &'a Core, registry: &'a Registry) -> Self {
        Self { core, registry, claims: BTreeMap::new(), seeds: BTreeMap::new() }
    }

    /// Has the committees paid to which this validator belongs.
    pub(super) async fn claim_all(&mut self) -> Result<(), EngineError> {
        let now = self.core.now();
        let key = self.core.account.key();
        let said = self.core.p2p.said();
        self.claims.retain(|(slot, _), _| slot.saturating_add(LONGEST) > now);
        let is_open = |(slot, lease): &(u64, B256)| {
            slot.saturating_add(LONGEST) > now
                && self.claims.get(&(*slot, *lease)).is_none_or(|claim| claim.is_due(now))
                && said.of_slot(*lease, *slot).iter().any(|(validator, _)| *validator == key)
        };
        let slots: Vec<_> = said.before(now).into_iter().filter(is_open).collect();
        let facts = self.registry.facts_of(&slots.iter().map(|(_, lease)| *lease).collect()).await?;
        for (slot, lease) in slots {
            let Some(facts) = facts.get(&lease) else { continue };
            let claim = self.claim(lease, slot, facts).await;
            if let Some(claim) = contain(lease, "have a committee paid", claim) {
                self.claims.insert((slot, lease), claim);
            }
        }
        Ok(())
    }

    /// Has a slot paid if it was drawn for payment, and it is this validator's turn.
    async fn claim(&mut self, lease: B256, slot: u64, facts: &Facts) -> Result<Claim, EngineError> {
        let Facts { terms, rate, .. } = facts;
        let version = terms.version;
        let drawn_by = terms.drawn_by(slot);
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
            let Some(seed) = self.seed_of(version, drawn_by).await? else { return Ok(Claim::Open) };
            if !terms.is_paid(seed, lease, slot) {
                return Ok(Claim::Settled);
            }
        }
        let mut votes = self.core.p2p.said().of_slot(lease, slot);
        let slashed = self.core.chain.validators().slashed(version).await?;
        votes.retain(|(validator, _)| !slashed.contains(validator));
        let attested = Attested { lease, slot, votes };
        let committees = self.registry.committees(version, epoch_of(slot)).await?;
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
        let version = terms.version;
        let slot = finding.slot;
        let now = self.core.now();
        let paid = self.core.chain.uptime().decided(version, lease, terms.window_of(slot)).await?.paid;
        let was_paid = !(paid & terms.bit_of(slot)).is_zero();
        if was_paid && version == Version::First {
            return Ok(Claim::Settled);
        }
        let deposit = self.core.chain.uptime().funds_of(version, *buyer).await?.amount;
        let voters = u128::try_from(finding.votes.len()).unwrap_or(u128::MAX);
        let earners = deposit.checked_div(share).unwrap_or(voters).min(voters);
        if earners == 0 {
            return Ok(Claim::until_refilled(slot, now));
        }
        draw(self.core, version, slot).await?;
        if terms.lot > 1 {
            draw(self.core, version, terms.drawn_by(slot).saturating_add(1).saturating_mul(EPOCH)).await?;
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

    /// The random number that decides which slots are paid, once it is there.
    async fn seed_of(&mut self, version: Version, epoch: u64) -> Result<Option<B256>, EngineError> {
        if let Some(seed) = self.seeds.get(&(epoch, version)) {
            return Ok(Some(*seed));
        }
        let Some(seed) = self.core.chain.validators().epoch_seed(version, epoch).await? else {
            return Ok(None);
        };
        self.seeds.insert((epoch, version), seed);
        while self.seeds.len() > MAX_EPOCHS {
            self.seeds.pop_first();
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
