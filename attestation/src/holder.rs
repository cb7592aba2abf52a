//! A key holder: verifies a machine itself, and encrypts its share to the attested key.

use std::collections::BTreeMap;

use rand::CryptoRng;
use ring::hmac;
use serde::{Deserialize, Serialize};

use crate::{
    Attested, Digest, Hex, Launch, PublicKey, Refusal, Sealed, SecretKey, Trust, Verified, seal::Way,
};

/// Seconds for which a nonce counts: a report and its certificates take a few.
const NONCE_LIFETIME: u64 = 120;
/// Used nonces that are remembered. Beyond that the oldest is forgotten, so that no flood locks other machines out: a replay would
/// only encrypt the share to the same attested key again.
const MAX_USED: usize = 4_096;

/// A request for a share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Release {
    /// The machine's launch document. The envelope opens only with the one that it was made for.
    pub launch: Launch,
    /// This holder's envelope in the key record.
    pub envelope: Sealed,
    /// The machine's answer to this holder's nonce.
    pub attested: Attested,
}

/// Why a holder keeps its share.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReleaseError {
    /// The nonce.
    #[error("the report is not fresh: its nonce is not this holder's, has expired or was used")]
    Stale,
    /// The envelope.
    #[error("the envelope is not for this holder and this launch")]
    Envelope,
    /// The report.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The attested key.
    #[error("the attested key is not usable for encryption")]
    ShareKey,
}

/// The state of a holder. A restart loses only its nonces.
pub struct KeyHolder {
    key: SecretKey,
    /// Nonces carry their time and a MAC, so that asking for many costs no memory.
    nonces: hmac::Key,
    /// With the times at which they were made.
    used: BTreeMap<Digest, u64>,
}

impl KeyHolder {
    /// A holder with its lasting key.
    pub fn new(key: SecretKey, rng: &mut impl CryptoRng) -> Self {
        let mut secret = [0; 32];
        rng.fill_bytes(&mut secret);
        Self { key, nonces: hmac::Key::new(hmac::HMAC_SHA256, &secret), used: BTreeMap::new() }
    }

    /// The key that launch documents name.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        self.key.public()
    }

    /// A nonce for one release.
    pub fn challenge(&self, now: u64, rng: &mut impl CryptoRng) -> Digest {
        self.nonce(now, rng.next_u64())
    }

    fn nonce(&self, made_at: u64, serial: u64) -> Digest {
        let mut nonce = [0; 32];
        nonce[..8].copy_from_slice(&made_at.to_be_bytes());
        nonce[8..16].copy_from_slice(&serial.to_be_bytes());
        let tag = hmac::sign(&self.nonces, &nonce[..16]);
        nonce[16..].copy_from_slice(&tag.as_ref()[..16]);
        Hex(nonce)
    }

    /// When this holder made a nonce, if it still counts.
    fn made_at(&self, nonce: Digest, now: u64) -> Option<u64> {
        let (words, _) = nonce.0.as_chunks::<8>();
        let (made_at, serial) = (u64::from_be_bytes(words[0]), u64::from_be_bytes(words[1]));
        // Through a hash, so that the time of the comparison tells nothing of the tag.
        let is_ours = Digest::of(&self.nonce(made_at, serial).0) == Digest::of(&nonce.0);
        // Chain time may step back a little.
        let is_fresh = now.abs_diff(made_at) <= NONCE_LIFETIME;
        (is_ours && is_fresh && !self.used.contains_key(&nonce)).then_some(made_at)
    }

    /// The share, encrypted to the machine's attested key, and what was verified of the machine.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn release(
        &mut self,
        request: &Release,
        trust: &Trust,
        now: u64,
        rng: &mut impl CryptoRng,
    ) -> Result<(Sealed, Verified), ReleaseError> {
        let (launch, claims) = (request.launch.digest(), &request.attested.claims);
        let made_at = self.made_at(claims.nonce, now).ok_or(ReleaseError::Stale)?;
        let share = self.key.open(Way::ToHolder, launch, &request.envelope).ok_or(ReleaseError::Envelope)?;
        let verified = request.attested.verify(&request.launch, claims.nonce, trust, now)?;
        self.used.retain(|_, made_at| now.saturating_sub(*made_at) <= NONCE_LIFETIME);
        if self.used.len() >= MAX_USED {
            // Nonces begin with their time, so this is the oldest.
            self.used.pop_first();
        }
        self.used.insert(claims.nonce, made_at);
        let sealed =
            claims.share_key.seal(Way::ToGuest, launch, &share, rng).ok_or(ReleaseError::ShareKey)?;
        Ok((sealed, verified))
    }
}
