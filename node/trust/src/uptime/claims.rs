//! What this node claims, as a party of leases under terms of service: the buyer's rent for slots in which its machine was
//! down, the provider's proof that a disputed one was up, and the stake of whoever has contradicted itself.

use std::collections::BTreeMap;

use alloy_primitives::B256;
use sublet_chain::{Decided, SlotFinding, TrustCall, Version};
use sublet_core::{Core, EngineError};
use sublet_market::{EndReason, LeaseState};
use sublet_store::{Attested, ChainLease, Purchase};

use super::{Judged, LATE, contain, epoch_of, quorum::agreed, registry::Registry};

/// Signatures in one transaction, some 10,000 gas each.
const MAX_SIGNATURES: usize = 500;
/// Windows for which disputes are kept.
const KEPT_WINDOWS: u64 = 2;

/// Settles the disputed slots in the store.
pub(super) struct Credits<'a> {
    pub(super) core: &'a Core,
    pub(super) registry: &'a Registry,
}

impl Credits<'_> {
    pub(super) async fn claim_all(&self) -> Result<(), EngineError> {
        let mut disputes: BTreeMap<B256, Vec<Attested>> = BTreeMap::new();
        for attested in self.core.store.all::<Attested>()? {
            disputes.entry(attested.lease).or_default().push(attested);
        }
        for (lease, slots) in disputes {
            let settled = self.settle_disputes(lease, slots).await;
            contain(lease, "claim what is owed for a missing machine", settled);
        }
        Ok(())
    }

    async fn settle_disputes(&self, lease: B256, slots: Vec<Attested>) -> Result<(), EngineError> {
        let known = self.core.store.get::<ChainLease>(lease.as_slice())?;
        let terms = self.registry.terms_of_ours(lease).await?;
        match known.zip(terms).filter(|(known, terms)| can_be_credited(known, terms.version)) {
            Some((known, terms)) => self.claim_for(&known, &terms, slots).await,
            None => slots.iter().try_for_each(|slot| self.forget(slot)),
        }
    }

    async fn claim_for(
        &self,
        lease: &ChainLease,
        terms: &Judged,
        slots: Vec<Attested>,
    ) -> Result<(), EngineError> {
        let oldest = terms.window_of(self.core.now()).saturating_sub(KEPT_WINDOWS);
        let is_buyer = lease.view.buyer == self.core.account.maker();
        let purchase = self.core.store.get::<Purchase>(lease.id.as_slice())?;
        let facts = self.registry.facts_of(&[lease.id].into()).await?;
        let Some(from) = facts.get(&lease.id).map(|facts| facts.from) else {
            return Ok(());
        };
        let mut windows: BTreeMap<u64, Vec<SlotFinding>> = BTreeMap::new();
        let slashed = self.core.chain.validators().slashed(terms.version).await?;
        for mut attested in slots {
            if terms.window_of(attested.slot) < oldest {
                self.forget(&attested)?;
                continue;
            }
            slash(self.core, &attested).await;
            attested.votes.retain(|(validator, _)| !slashed.contains(validator));
            let end = attested.slot.saturating_add(terms.slot.into());
            // Its provider has done as it was told.
            let is_excused = purchase.as_ref().is_some_and(|one| {
                one.downtimes.touch(attested.slot, end) || one.maintenance.touches(attested.slot, end)
            });
            if is_excused || attested.slot < from || end > u64::from(lease.view.funded_until) {
                continue;
            }
            let committees = self.registry.committees(terms.version, epoch_of(attested.slot)).await;
            let Some(committees) = contain(lease.id, "read the committee of a slot", committees) else {
                continue;
            };
            let Some(down) = agreed(&committees, terms, &attested, false) else { continue };
            if is_buyer {
                let is_provable = self.keep_provable(terms.version, &attested).await;
                if contain(lease.id, "show the seed of a slot", is_provable) == Some(true) {
                    windows.entry(terms.window_of(attested.slot)).or_default().push(down);
                }
            } else if let Some(up) = agreed(&committees, terms, &attested, true) {
                contain(lease.id, "prove that a machine was up", self.confirm(lease.id, terms, up).await);
            }
        }
        for (window, findings) in windows {
            contain(lease.id, "claim the rent of a window", self.claim(lease, terms, window, findings).await);
        }
        Ok(())
    }

    /// Claims for one window what is newly owed.
    async fn claim(
        &self,
        lease: &ChainLease,
        terms: &Judged,
        window: u64,
        mut findings: Vec<SlotFinding>,
    ) -> Result<(), EngineError> {
        if terms.version == Version::Second {
            // A slot counts once a close would bill all of it. The others come with a later pass.
            let billed = self.core.now().saturating_add(self.core.chain.params().notice.into());
            findings.retain(|finding| finding.slot.saturating_add(terms.slot.into()) <= billed);
        }
        let Decided { missed, confirmed, .. } =
            self.core.chain.uptime().decided(terms.version, lease.id, window).await?;
        findings.retain(|finding| (terms.bit_of(finding.slot) & (missed | confirmed)).is_zero());
        let all = findings.iter().fold(missed, |all, finding| all | terms.bit_of(finding.slot));
        let secs = terms.owed(all.count_ones()).saturating_sub(terms.owed(missed.count_ones()));
        if findings.is_empty() || secs == 0 {
            return Ok(());
        }
        // What is left out comes with the next pass: what is owed counts all that was proved before.
        findings.truncate((MAX_SIGNATURES / usize::from(terms.quorum).max(1)).max(1));
        let slots = findings.len();
        let worth = u128::from(lease.view.rate).saturating_mul(secs.into());
        let call = TrustCall::Credit { lease: lease.id, findings, worth };
        let done = self.core.account.execute(terms.version.call(call)).await?;
        tracing::info!(lease = %lease.id, slots, secs, tx = %done.hash, gas = done.gas_used, "claimed the rent of a missing machine");
        let now = self.core.now();
        self.core.store.update::<Purchase>(lease.id.as_slice(), |purchase| {
            purchase.claim_by = purchase.claim_by.min(now)
        })?;
        self.core.wake.buyer.notify_one();
        Ok(())
    }

    /// Shows the seed of a missed slot as soon as it is missed: the chain forgets the seed's block long before the window ends.
    /// Returns false, and forgets the slot, where that is too late.
    async fn keep_provable(&self, version: Version, attested: &Attested) -> Result<bool, EngineError> {
        match draw(self.core, version, attested.slot).await {
            Err(EngineError::Chain(error)) if error.revert_name() == Some("UnknownBlock") => {
                tracing::warn!(
                    lease = %attested.lease, slot = attested.slot,
                    "a missed slot cannot be claimed: the chain no longer knows the block of its seed"
                );
                self.forget(attested).map(|()| false)
            }
            drawn => drawn.map(|()| true),
        }
    }

    /// When the credit for an outage that began at `since` has come at the latest, if its first whole slot is owed.
    pub(super) async fn due_by(&self, id: B256, since: u64) -> Result<Option<u64>, EngineError> {
        let Some(terms) = self.registry.terms_of_ours(id).await? else { return Ok(None) };
        let Some(lease) = self.core.store.get::<ChainLease>(id.as_slice())? else { return Ok(None) };
        let slot = terms.slot_at(since).saturating_add(terms.slot.into());
        let end = slot.saturating_add(terms.slot.into());
        let counts = (1..=slot).contains(&self.core.chain.uptime().counts_from(terms.version, id).await?)
            && end <= lease.view.funded_until.into();
        let decided = self.core.chain.uptime().decided(terms.version, id, terms.window_of(slot)).await?;
        let missed = decided.missed.count_ones();
        let is_owed = terms.owed(missed.saturating_add(1)) > terms.owed(missed);
        let has_validators = self.registry.needed_now(id, &terms).await? > 0;
        Ok((counts && is_owed && has_validators).then(|| end.saturating_add(LATE)))
    }

    async fn confirm(&self, lease: B256, terms: &Judged, finding: SlotFinding) -> Result<(), EngineError> {
        let Decided { missed, confirmed, .. } =
            self.core.chain.uptime().decided(terms.version, lease, terms.window_of(finding.slot)).await?;
        if !(terms.bit_of(finding.slot) & (missed | confirmed)).is_zero() {
            return Ok(());
        }
        draw(self.core, terms.version, finding.slot).await?;
        let slot = finding.slot;
        let done =
            self.core.account.execute(terms.version.call(TrustCall::Confirm { lease, finding })).await?;
        tracing::warn!(%lease, slot, tx = %done.hash, "a committee said both that a machine was up and down; proved that it was up");
        Ok(())
    }

    fn forget(&self, attested: &Attested) -> Result<(), EngineError> {
        Ok(self.core.store.remove::<Attested>(&Attested::key_of(attested.lease, attested.slot))?)
    }
}

/// The second version takes findings after a provider's close too, for its record.
fn can_be_credited(lease: &ChainLease, version: Version) -> bool {
    lease.view.state == LeaseState::Active
        || (version == Version::Second && lease.view.reason == Some(EndReason::ProviderClosed))
}

/// Makes sure that the contract can check the committee of a slot: the first version has to be shown a block.
pub(crate) async fn draw(core: &Core, version: Version, slot: u64) -> Result<(), EngineError> {
    if version == Version::First
        && let Some(call) = core.chain.validators().undrawn(epoch_of(slot)).await?
    {
        core.account.execute(version.call(call)).await?;
    }
    Ok(())
}

/// Has the stakes of a validator burned that has contradicted itself. Others may be faster: that is no error.
pub(crate) async fn slash(core: &Core, attested: &Attested) {
    let Some((validator, one, other)) = attested.contradiction() else { return };
    for version in core.chain.deployment().versions() {
        if matches!(core.chain.validators().validator(*version, validator).await, Ok((false, 0, _)) | Err(_))
        {
            continue;
        }
        match core.account.execute(version.call(TrustCall::Slash { one, other })).await {
            Ok(done) => {
                tracing::warn!(%validator, tx = %done.hash, "a validator has contradicted itself: its stake is burned")
            }
            Err(error) => tracing::debug!(%validator, %error, "cannot have a stake burned"),
        }
    }
}
