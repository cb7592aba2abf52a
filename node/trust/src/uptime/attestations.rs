//! Signs this node's attestations, and checks, forwards and stores those of peers.
//!
//! What breaks the encoding is held against whoever sent it. All else depends on the chain and the clock, and is ignored.

use std::{collections::BTreeMap, sync::Arc};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_core::{Core, EngineError, error::LocalError};
use sublet_market::sla::{Attestation, EPOCH, SignedAttestation};
use sublet_p2p::{GossipVerdict, InboundGossip};
use sublet_store::{Attested, ChainLease};
use tokio::sync::Notify;

use super::{CLOCKS, epoch_of, registry::Registry};

/// The store's key of the newest slot that was signed.
const SIGNED_KEY: &str = "attested_until";
/// How long an attestation is news, seconds.
const NEWS: u64 = 3_600;
/// What one validator may say in an epoch: it is drawn for no more, and floods nobody.
const MAX_OF_ONE: u32 = 4_096;

/// How often each validator was heard, by epoch. Slots that begin with their epoch, as the usual ones do, count apart: a few
/// dozen leases with short slots would silence a validator for all others.
#[derive(Debug, Default)]
struct Counts(Mutex<BTreeMap<(u64, bool, Address), u32>>);

impl Counts {
    /// Whether a validator may say more of slots like this one.
    fn count(&self, slot: u64, validator: Address) -> bool {
        let epoch = epoch_of(slot);
        let mut counts = self.0.lock();
        counts.retain(|(other, _, _), _| other.saturating_add(8) > epoch);
        let count = counts.entry((epoch, slot.is_multiple_of(EPOCH), validator)).or_default();
        *count = count.saturating_add(1);
        *count <= MAX_OF_ONE
    }
}

/// Receives the attestations that are about no lease of this node.
type Listener = Box<dyn Fn(&Attestation) + Send + Sync>;

/// The attestations that this node makes and receives.
pub struct Attestations {
    core: Arc<Core>,
    registry: Arc<Registry>,
    /// The newest slot that this process has signed.
    signed: Mutex<u64>,
    /// Held while a disputed slot is read and written, so that neither of two concurrent votes is lost.
    disputing: Mutex<()>,
    counts: Counts,
    /// Notified when a machine of this node's leases was found down.
    pub(super) outage: Notify,
    on_foreign: Listener,
}

impl Attestations {
    pub(super) fn new(core: Arc<Core>, registry: Arc<Registry>, on_foreign: Listener) -> Self {
        Self {
            core,
            registry,
            signed: Mutex::default(),
            disputing: Mutex::default(),
            counts: Counts::default(),
            outage: Notify::new(),
            on_foreign,
        }
    }

    /// Takes in a gossiped attestation, and tells the network whether to forward it.
    pub async fn judge(&self, InboundGossip { data, verdict, .. }: InboundGossip) {
        let judged = match SignedAttestation::from_bytes(&data) {
            None => GossipVerdict::Reject,
            Some(signed) => match self.take(&signed, NEWS).await {
                Ok(validator) => validator.map_or(GossipVerdict::Ignore, GossipVerdict::Forward),
                Err(error) => {
                    tracing::debug!(%error, "cannot judge an attestation");
                    GossipVerdict::Ignore
                }
            },
        };
        // The network may have given up on it.
        let _ = verdict.send(judged);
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

    /// Signs and gossips the result of a probe. Its slot is on disk first.
    pub(crate) async fn attest(&self, attestation: Attestation) -> Result<(), EngineError> {
        let (chain_id, contract) = self.core.chain.deployment().attesting()?;
        self.note_signed(attestation.slot)?;
        let signature = self.core.account.sign_digest(attestation.digest(chain_id, contract)).await?;
        let signed = SignedAttestation { attestation, signature };
        // It may be of a lease of ours; gossip does not bring it back.
        self.take(&signed, NEWS).await?;
        self.core.p2p.attest(&signed).await.map_err(|error| EngineError::from(LocalError::Publish(error)))
    }

    fn note_signed(&self, slot: u64) -> Result<(), EngineError> {
        let mut signed = self.signed.lock();
        if *signed < slot {
            self.core.store.put_meta(SIGNED_KEY, &slot)?;
            *signed = slot;
        }
        Ok(())
    }

    /// Takes in what a validator says of a slot that is at most `oldest` seconds old, and gives its address if that is news.
    pub(super) async fn take(
        &self,
        signed: &SignedAttestation,
        oldest: u64,
    ) -> Result<Option<Address>, EngineError> {
        let now = self.core.now();
        let said = self.core.p2p.said();
        let Attestation { lease, slot, .. } = signed.attestation;
        let is_timely = slot <= now.saturating_add(CLOCKS) && slot.saturating_add(oldest) >= now;
        // What is known is not counted: others may send a validator's reports again.
        if !is_timely || said.knows(signed) {
            return Ok(None);
        }
        let (chain_id, contract) = self.core.chain.deployment().attesting()?;
        let Ok(validator) = signed.signer(chain_id, contract) else { return Ok(None) };
        if !self.registry.is_validator(validator, epoch_of(slot)).await? {
            return Ok(None);
        }
        let is_ours = self.core.store.get::<ChainLease>(lease.as_slice())?.is_some();
        if is_ours && !self.has_seat(lease, slot, validator).await? {
            return Ok(None);
        }
        // Others' leases must not use up what is heard of ours, which the seats bound.
        let is_heard = is_ours || self.counts.count(slot, validator);
        if !is_heard || !said.add(validator, *signed) {
            return Ok(None);
        }
        if is_ours {
            self.keep_disputed(lease, slot)?;
        } else {
            (self.on_foreign)(&signed.attestation);
        }
        Ok(Some(validator))
    }

    /// Whether a validator's report on a slot of our lease can count: else it could fill the disk.
    async fn has_seat(&self, lease: B256, slot: u64, validator: Address) -> Result<bool, EngineError> {
        let Some(terms) = self.registry.terms_of_ours(lease).await? else { return Ok(false) };
        Ok(terms.slot_at(slot) == slot && self.registry.is_drawn(lease, slot, &terms, validator).await?)
    }

    /// On disk is only what is disputed: most slots are up by all.
    fn keep_disputed(&self, lease: B256, slot: u64) -> Result<(), EngineError> {
        let _turn = self.disputing.lock();
        let mut attested = Attested { lease, slot, votes: self.core.p2p.said().of_slot(lease, slot) };
        let is_disputed = attested.votes.iter().any(|(_, vote)| !vote.attestation.up);
        if !is_disputed && attested.contradiction().is_none() {
            return Ok(());
        }
        // What was heard before a restart.
        let stored = self.core.store.get::<Attested>(&Attested::key_of(lease, slot))?;
        for vote in stored.into_iter().flat_map(|stored| stored.votes) {
            if !attested.votes.contains(&vote) {
                attested.votes.push(vote);
            }
        }
        self.core.store.put(&attested)?;
        self.outage.notify_one();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_with_short_slots_do_not_silence_a_validator_for_the_usual_ones() {
        let (counts, validator) = (Counts::default(), Address::repeat_byte(1));
        assert!((0..MAX_OF_ONE).all(|_| counts.count(EPOCH + 10, validator)));
        assert!(!counts.count(EPOCH + 20, validator));
        assert!(counts.count(EPOCH, validator));
    }
}
