//! A disk's key in shares: Shamir's scheme over GF(256), with a hash of each share so that a wrong one is detected.
//!
//! Holders store nothing. The guest encrypts each share to its holder, and keeps these envelopes in the clear beside the disk.

use std::collections::BTreeMap;

use rand::CryptoRng;
use serde::{Deserialize, Serialize};
use vsss_rs::Gf256;
use zeroize::Zeroizing;

use crate::{
    Blob, Digest, Endorsements, Evidence, Hex, Launch, LaunchError, Quorum, Refusal, Sealed, SecretKey, Tee,
    Trust,
    bytes::{sha256, sha512},
    seal::Way,
};

/// The passphrase of a LUKS2 disk, or of a worker's artifacts. It is erased when dropped.
pub struct DiskKey(Zeroizing<[u8; 32]>);

/// All that is needed to ask for a disk's key. Nothing in it is secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyRecord {
    /// The digest of the launch whose machines may open the disk.
    pub launch: Digest,
    /// The SHA-256 of the LUKS2 header. A changed header could make the guest write in the clear.
    pub header: Digest,
    /// Who holds the key now.
    pub quorum: Quorum,
    /// Each holder's share, encrypted to it.
    pub envelopes: Vec<Sealed>,
    /// Each share's hash. A share has 256 random bits, so its hash tells nothing.
    pub commitments: Vec<Digest>,
}

/// A record with the report by which its guest vouched for it. Without that, a provider could hand over a disk whose
/// key it knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedRecord {
    /// The record.
    pub record: KeyRecord,
    /// The technology of the report.
    pub tee: Tee,
    /// A report whose data is [`KeyRecord::report_data`].
    pub report: Blob,
}

/// Why a key cannot be split or assembled.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ShareError {
    /// The holders or the threshold.
    #[error(transparent)]
    Quorum(#[from] LaunchError),
    /// A holder's key, by its place from 0.
    #[error("the key of holder {0} is not usable for encryption: name another holder")]
    HolderKey(usize),
    /// A share, by its holder's place from 0.
    #[error("the share of holder {0} is not the one that it was given")]
    WrongShare(usize),
    /// The library refused.
    #[error("secret sharing failed: {0}")]
    Sharing(String),
}

impl DiskKey {
    /// A new key.
    pub fn generate(rng: &mut impl CryptoRng) -> Self {
        let mut key = Zeroizing::new([0; 32]);
        rng.fill_bytes(key.as_mut());
        Self(key)
    }

    /// A key from its 32 bytes.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Self(Zeroizing::new(bytes.try_into().ok()?)))
    }

    /// A hash by which it can be recognised.
    #[must_use]
    pub fn digest(&self) -> Digest {
        sha256("sublet key 1", &[self.as_bytes()])
    }

    /// Its bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_ref()
    }
}

fn commitment(share: &[u8]) -> Digest {
    sha256("sublet share 1", &[share])
}

impl KeyRecord {
    /// Splits a key anew. Shares of different records do not combine.
    ///
    /// # Errors
    /// The quorum is impossible, or a holder's key is unusable.
    pub fn split(
        key: &DiskKey,
        launch: Digest,
        header: Digest,
        quorum: Quorum,
        rng: &mut impl CryptoRng,
    ) -> Result<Self, ShareError> {
        quorum.check()?;
        let count = quorum.holders.len();
        let shares = Zeroizing::new(match quorum.threshold {
            // A polynomial of degree 0, which the library does not make.
            1 => vec![key.as_bytes().to_vec(); count],
            threshold => Gf256::split_bytes(threshold.into(), count, key.as_bytes(), &mut *rng)
                .map_err(|error| ShareError::Sharing(error.to_string()))?,
        });
        let mut envelopes = Vec::new();
        for (at, (holder, share)) in quorum.holders.iter().zip(shares.iter()).enumerate() {
            envelopes
                .push(holder.key.seal(Way::ToHolder, launch, share, rng).ok_or(ShareError::HolderKey(at))?);
        }
        let commitments = shares.iter().map(|share| commitment(share)).collect();
        Ok(Self { launch, header, quorum, envelopes, commitments })
    }

    /// The report data by which a guest vouches for it.
    #[must_use]
    pub fn report_data(&self) -> Hex<64> {
        let quorum = self.quorum.to_bytes();
        let commitments: Vec<u8> = self.commitments.iter().flat_map(|one| one.0).collect();
        let mut parts: Vec<&[u8]> = vec![&self.launch.0, &self.header.0, &quorum, &commitments];
        parts.extend(self.envelopes.iter().flat_map(|one| [&one.encapsulated.0[..], &one.ciphertext.0]));
        sha512("sublet key record 1", &parts)
    }
}

impl SignedRecord {
    /// Verifies that a machine of this launch made the record. A guest has no clock that it could trust, so no time is checked.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(&self, launch: &Launch, endorsements: Endorsements, trust: &Trust) -> Result<(), Refusal> {
        let evidence = Evidence { tee: self.tee, report: self.report.clone(), endorsements };
        evidence.verify(&launch.expects(self.record.report_data(), trust, None)).map(drop)
    }
}

/// The shares that a guest has got so far.
pub struct Assembly {
    record: KeyRecord,
    shares: BTreeMap<usize, Zeroizing<Vec<u8>>>,
}

impl Assembly {
    /// Begins with a record that [is verified](SignedRecord::verify).
    #[must_use]
    pub fn new(record: KeyRecord) -> Self {
        Self { record, shares: BTreeMap::new() }
    }

    /// Takes the release of the holder at place `at`.
    ///
    /// # Errors
    /// [`ShareError::WrongShare`]. The other shares stay.
    pub fn add(&mut self, at: usize, release: &Sealed, key: &SecretKey) -> Result<(), ShareError> {
        let share = key.open(Way::ToGuest, self.record.launch, release);
        let share = share.filter(|share| self.record.commitments.get(at) == Some(&commitment(share)));
        self.shares.insert(at, share.ok_or(ShareError::WrongShare(at))?);
        Ok(())
    }

    /// The key, once there are enough shares.
    ///
    /// # Errors
    /// The record's own shares do not combine.
    pub fn key(&self) -> Result<Option<DiskKey>, ShareError> {
        let threshold = usize::from(self.record.quorum.threshold);
        let shares: Zeroizing<Vec<Vec<u8>>> =
            Zeroizing::new(self.shares.values().take(threshold).map(|share| share.to_vec()).collect());
        let bytes = match shares.as_slice() {
            some if some.len() < threshold => return Ok(None),
            [only] => Zeroizing::new(only.clone()),
            all => Zeroizing::new(Gf256::combine_bytes(all).map_err(|e| ShareError::Sharing(e.to_string()))?),
        };
        DiskKey::from_bytes(&bytes)
            .map(Some)
            .ok_or_else(|| ShareError::Sharing("no key of 32 bytes".to_owned()))
    }
}
