//! Uptime promises: who is drawn to probe machines, what they find, and what this node claims for it.
//!
//! ```text
//!  chain ──▶ registry ──▶ validator: probe ──▶ sign ──▶ gossip ──▶ attestations ──▶ claims, pay ──▶ chain
//!                                                 peers ──▶ missed ──▲      └──▶ totals: uptime of providers
//! ```

mod attestations;
mod claims;
mod deposit;
mod error;
mod excuse;
mod exposure;
mod hooks;
mod missed;
mod pay;
mod quorum;
mod reconciler;
mod registry;
mod stake;
mod totals;
mod validator;
mod warnings;

use std::sync::{Arc, atomic::AtomicBool};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_chain::{Committees, Version};
use sublet_core::{Core, EngineError};
use sublet_market::sla::{Attestation, EPOCH, SlaTerms, seats};

pub use self::{
    attestations::Attestations,
    reconciler::run as run_claims,
    stake::Staking,
    totals::{FoundSlot, MachineUptime},
    validator::Validator,
};
use self::{claims::Credits, exposure::Exposure, registry::Registry};
pub(crate) use self::{
    claims::{draw, slash},
    quorum::agreed,
};

/// Epochs whose committees are remembered: those of two windows of a day, for which disputes are kept, in both versions.
const MAX_EPOCHS: usize = 1_024;
/// What clocks may differ by, of two nodes or of two runs, seconds.
const CLOCKS: u64 = 10;
/// How long after its slot the last vote may come, seconds.
const LATE: u64 = 60;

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

/// The uptime service: a hook of the buyer and the provider, and what the loops about uptime share.
pub struct UptimeService {
    /// The attestations that this node makes and receives.
    pub attestations: Attestations,
    pub(crate) core: Arc<Core>,
    pub(crate) registry: Arc<Registry>,
    exposure: Exposure,
    /// Whether this node attests at all.
    is_validator: AtomicBool,
    stake_error: Mutex<Option<String>>,
    deposit_error: Mutex<Option<String>>,
}

impl UptimeService {
    /// `on_foreign` receives the attestations that are about no lease of this node.
    pub fn new(core: Arc<Core>, on_foreign: impl Fn(&Attestation) + Send + Sync + 'static) -> Self {
        let registry = Arc::new(Registry::new(Arc::clone(&core)));
        Self {
            attestations: Attestations::new(Arc::clone(&core), Arc::clone(&registry), Box::new(on_foreign)),
            core,
            registry,
            exposure: Exposure::default(),
            is_validator: AtomicBool::new(false),
            stake_error: Mutex::default(),
            deposit_error: Mutex::default(),
        }
    }

    /// What keeps this node from being a validator, for its owner.
    pub fn validator_trouble(&self) -> Option<String> {
        self.stake_error.lock().clone()
    }

    /// Why validators do not check this buyer's machines: their deposit could not be made.
    pub fn deposit_trouble(&self) -> Option<String> {
        self.deposit_error.lock().clone()
    }

    /// Why this provider declines new leases under an uptime promise.
    pub fn promise_trouble(&self) -> Option<String> {
        self.exposure.pause_reason(self.core.now())
    }

    fn credits(&self) -> Credits<'_> {
        Credits { core: &self.core, registry: &self.registry }
    }
}

/// Logs what failed for one lease, so that a loop goes on with the others.
fn contain<T>(lease: B256, what: &str, done: Result<T, EngineError>) -> Option<T> {
    done.inspect_err(|error| tracing::warn!(%lease, %error, "cannot {what}; trying again")).ok()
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
