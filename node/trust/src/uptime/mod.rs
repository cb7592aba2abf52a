//! Uptime promises: who is drawn to look at machines, what they find, and what this node claims for it.
//!
//! ```text
//!  chain ──▶ committees ──▶ validator: probe (key_exchange) ──▶ sign ──▶ gossip ──▶ judge ──▶ kept by all ──▶ claims, pay ──▶ chain
//!                                                                          peers ──▶ missed ──▲      └──▶ uptime of providers
//! ```

mod claims;
mod deposit;
mod error;
mod excuse;
mod exposure;
mod facts;
mod hooks;
mod judge;
mod missed;
mod pay;
mod quorum;
mod stake;
mod totals;
mod validator;

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_chain::{ChainError, Committees, TrustCall, Version};
use sublet_core::{Core, EngineError, error::LocalError};
use sublet_market::{
    Traits,
    sla::{Attestation, EPOCH, SignedAttestation, SlaTerms, arbiter_of, arbiter_trait, seats},
};
use tokio::sync::Notify;

use crate::uptime::error::UptimeError;

pub use self::judge::judge;
pub(crate) use self::quorum::agreed;
pub use self::{
    claims::run as run_claims,
    stake::Staking,
    totals::{FoundSlot, MachineUptime},
    validator::Validator,
};

/// Epochs whose committees are remembered: those of two windows of a day, for which disputes are kept, in both versions.
const MOST_EPOCHS: usize = 1_024;
/// What clocks may differ by, of two nodes or of two runs, seconds.
const CLOCKS: u64 = 10;
/// The newest slot that was signed.
const SIGNED_KEY: &str = "attested_until";
/// Arbiters whose terms are remembered.
const MOST_TERMS: usize = 4_096;

/// Terms of service, and the version of the contracts that judge by them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Judged {
    pub(crate) version: Version,
    pub(crate) terms: SlaTerms,
}

impl std::ops::Deref for Judged {
    type Target = SlaTerms;

    fn deref(&self) -> &SlaTerms {
        &self.terms
    }
}

/// What is known here of validators and terms.
#[derive(Default)]
struct State {
    epochs: Mutex<BTreeMap<(u64, Version), Arc<Committees>>>,
    terms: Mutex<HashMap<Address, Judged>>,
    /// Many attestations come at the beginning of an epoch: the chain is asked once.
    asking: tokio::sync::Mutex<()>,
    /// The random numbers by which it is drawn which slots are paid.
    lots: Mutex<BTreeMap<(u64, Version), B256>>,
    /// The newest slot that this process has signed.
    signed: Mutex<u64>,
    /// Held while a disputed slot is read and written: of two words that come at once none is lost.
    disputing: Mutex<()>,
    /// How much each validator has said.
    counts: judge::Counts,
    known: facts::Known,
    counted: totals::Counted,
    asked: missed::Asked,
    earnings: pay::Earnings,
    pause: exposure::Pause,
    stake_trouble: Mutex<Option<String>>,
    /// Why this buyer's deposit for validators could not be made.
    deposit_trouble: Mutex<Option<String>>,
}

/// The uptime service.
pub struct UptimeService {
    pub(super) core: Arc<Core>,
    state: State,
    /// Notified when a machine of this node's leases was found down.
    outage: Notify,
    /// Gets the attestations that are about no lease of this node.
    on_foreign: Box<dyn Fn(&Attestation) + Send + Sync>,
}

impl UptimeService {
    pub fn new(core: Arc<Core>, on_foreign: impl Fn(&Attestation) + Send + Sync + 'static) -> Self {
        Self { core, state: State::default(), outage: Notify::new(), on_foreign: Box::new(on_foreign) }
    }

    /// The committees of an epoch that has begun.
    pub(crate) async fn committees(
        &self,
        version: Version,
        epoch: u64,
    ) -> Result<Arc<Committees>, EngineError> {
        let known = || self.state.epochs.lock();
        if let Some(found) = known().get(&(epoch, version)) {
            return Ok(Arc::clone(found));
        }
        let _turn = self.state.asking.lock().await;
        if let Some(found) = known().get(&(epoch, version)) {
            return Ok(Arc::clone(found));
        }
        let found = self.core.chain.committees(version, epoch).await?;
        let found = found.ok_or(UptimeError::EpochNotBegun { epoch })?;
        let found = Arc::new(found);
        let mut epochs = known();
        epochs.insert((epoch, version), Arc::clone(&found));
        while epochs.len() > MOST_EPOCHS {
            epochs.pop_first();
        }
        Ok(found)
    }

    /// Whether an account is a validator of an epoch, in any version.
    pub(crate) async fn is_validator(&self, account: Address, epoch: u64) -> Result<bool, EngineError> {
        for version in self.core.chain.deployment().versions().iter().rev() {
            if self.committees(*version, epoch).await?.row.contains(&account) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a validator has a seat in the committee of a slot.
    pub(crate) async fn is_drawn(
        &self,
        (lease, slot): (B256, u64),
        terms: &Judged,
        validator: Address,
    ) -> Result<bool, EngineError> {
        let committees = self.committees(terms.version, epoch_of(slot)).await?;
        Ok(committee_of(&committees, lease, slot, terms).any(|(_, drawn)| drawn == validator))
    }

    /// Whether a validator is drawn for a slot of `length` seconds in which its probe may have begun.
    pub(crate) async fn is_drawn_now(
        &self,
        (lease, length): (B256, u32),
        terms: &Judged,
        validator: Address,
    ) -> Result<bool, EngineError> {
        let now = self.core.now();
        for moment in [now, now.saturating_sub(CLOCKS), now.saturating_add(CLOCKS)] {
            let slot = moment.saturating_sub(moment.checked_rem(length.into()).unwrap_or_default());
            if self.is_drawn((lease, slot), terms, validator).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The newest slot of which an earlier run may have said something: nothing more is said of it. `None` if that cannot be
    /// read: this node could contradict itself.
    pub(crate) fn attests_after(&self) -> Option<u64> {
        match self.core.store.meta::<u64>(SIGNED_KEY) {
            Ok(signed) => Some(self.core.now().saturating_add(CLOCKS).max(signed.unwrap_or_default())),
            Err(error) => {
                tracing::error!(%error, "cannot read what this validator has signed: it attests nothing until it is started anew");
                None
            }
        }
    }

    /// Signs what was found of a machine, and tells everybody. That it will is on disk before.
    pub(crate) async fn attest(&self, attestation: Attestation) -> Result<(), EngineError> {
        let (chain_id, contract) = self.core.chain.deployment().attesting()?;
        self.note_signed(attestation.slot)?;
        let signature = self.core.account.sign_digest(attestation.digest(chain_id, contract)).await?;
        let signed = SignedAttestation { attestation, signature };
        // It may be of a lease of ours; gossip does not bring it back.
        self.take_attestation(&signed, judge::NEWS).await?;
        self.core.p2p.attest(&signed).await.map_err(|error| EngineError::from(LocalError::Publish(error)))
    }

    fn note_signed(&self, slot: u64) -> Result<(), EngineError> {
        let mut signed = self.state.signed.lock();
        if *signed < slot {
            self.core.store.put_meta(SIGNED_KEY, &slot)?;
            *signed = slot;
        }
        Ok(())
    }

    /// The terms that an arbiter stands for, if it is one of service levels.
    pub(crate) async fn terms_of(&self, arbiter: Address) -> Result<Option<Judged>, EngineError> {
        let known = || self.state.terms.lock();
        if arbiter.is_zero() {
            return Ok(None);
        }
        if let Some(found) = known().get(&arbiter) {
            return Ok(Some(*found));
        }
        for &version in self.core.chain.deployment().versions().iter().rev() {
            let Some(terms) = self.core.chain.terms_of(version, arbiter).await? else { continue };
            let mut all = known();
            if all.len() >= MOST_TERMS {
                all.clear();
            }
            all.insert(arbiter, Judged { version, terms });
            return Ok(Some(Judged { version, terms }));
        }
        Ok(None)
    }

    /// The traits of an offer, with the arbiter of the terms of service that they name; its contract is made if there is none.
    pub(crate) async fn offer_service_levels(&self, traits: &Traits) -> Result<Traits, EngineError> {
        let Some((terms, arbiter)) = self.arbiter_for(traits).await? else { return Ok(traits.clone()) };
        let version = self.core.chain.deployment().newest();
        if self.core.chain.terms_of(version, arbiter).await?.is_none() {
            let made = self.core.account.execute(version.call(TrustCall::Offer { terms })).await?;
            tracing::info!(%terms, %arbiter, tx = %made.hash, "made the arbiter of new terms of service");
        }
        with_arbiter(traits, arbiter)
    }

    /// The traits of a bid, with the arbiter of the terms of service that they name.
    pub(crate) async fn want_service_levels(&self, traits: &Traits) -> Result<Traits, EngineError> {
        let Some((terms, arbiter)) = self.arbiter_for(traits).await? else { return Ok(traits.clone()) };
        // A bid that continues an old lease names the arbiter of the first version, and would fit no offer with both.
        let former = arbiter_of(traits);
        let is_same = self.terms_of(former).await?.is_some_and(|judged| judged.terms == terms);
        let kept = traits.iter().filter(|one| !is_same || *one != arbiter_trait(former));
        with_arbiter(&Traits::new(kept).map_err(EngineError::input)?, arbiter)
    }

    async fn arbiter_for(&self, traits: &Traits) -> Result<Option<(SlaTerms, Address)>, EngineError> {
        let terms = SlaTerms::of(traits).map_err(EngineError::input)?;
        let Some(terms) = terms else { return Ok(None) };
        match self.core.chain.arbiter_of(&terms).await {
            Ok(arbiter) => Ok(Some((terms, arbiter))),
            Err(error @ ChainError::NoCompanion { .. }) => Err(UptimeError::NoArbiter(error).into()),
            Err(error) => Err(error.into()),
        }
    }
}

/// Logs what failed for one lease, so that a loop goes on with the others.
fn contain<T>(lease: B256, what: &str, done: Result<T, EngineError>) -> Option<T> {
    done.inspect_err(|error| tracing::warn!(%lease, %error, "cannot {what}; trying again")).ok()
}

fn with_arbiter(traits: &Traits, arbiter: Address) -> Result<Traits, EngineError> {
    let wanted = arbiter_trait(arbiter);
    let all = traits.iter().chain([wanted.as_str()]);
    Traits::new(all).map_err(EngineError::input)
}

/// The committee of a slot: its seats, and who has each.
pub(crate) fn committee_of(
    committees: &Committees,
    lease: B256,
    slot: u64,
    terms: &SlaTerms,
) -> impl Iterator<Item = (u8, Address)> {
    let places = seats(committees.seed, (lease, slot), terms.committee, committees.row.len());
    (0..=u8::MAX).zip(places).filter_map(|(seat, place)| Some((seat, *committees.row.get(place)?)))
}

/// The epoch of a slot.
pub(crate) fn epoch_of(slot: u64) -> u64 {
    slot / EPOCH
}
