//! What the confidential workers of an on-chain application run. Nobody logs in to set them up, so their launch document pins it.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use rand::CryptoRng;
use serde::{Deserialize, Serialize};

use crate::{
    bytes::{Digest, sha256},
    launch::{Launch, LaunchError},
    seal::Sealed,
    shares::{DiskKey, KeyRecord, ShareError},
};

/// All of it is public. The guest takes it from its host, and compares its digest with [`Launch::workload`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Workload {
    /// The `#!` script that runs at each boot, or nothing.
    pub script: String,
    /// Its variables.
    pub env: BTreeMap<String, String>,
    /// The SHA-256 of each encrypted artifact, by name.
    pub artifacts: BTreeMap<String, Digest>,
    /// The [`DiskKey::digest`] of their key. With a key of its own, a host could have the guest write sectors of its choice, and
    /// put them back later in the place of an artifact.
    pub key: Digest,
}

impl Workload {
    /// It is of the values and not of their JSON, so a later release computes the same.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let env: Vec<_> =
            self.env.iter().flat_map(|(name, value)| [name.as_bytes(), value.as_bytes()]).collect();
        let artifacts: Vec<_> =
            self.artifacts.iter().flat_map(|(name, sum)| [name.as_bytes(), &sum.0]).collect();
        let (env, artifacts) = (sha256("sublet variables 1", &env), sha256("sublet artifacts 1", &artifacts));
        sha256("sublet workload 1", &[self.script.as_bytes(), &env.0, &artifacts.0, &self.key.0])
    }
}

/// A worker's launch document, and the key of its artifacts in shares that open for that launch alone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WorkerSeal {
    /// The same for all workers of one template.
    pub launch: Launch,
    /// The name under which its image was measured.
    pub image: String,
    /// See [`Workload::key`].
    pub key: Digest,
    envelopes: Vec<Sealed>,
    commitments: Vec<Digest>,
}

impl WorkerSeal {
    /// Splits the artifacts' key among the holders of `launch`.
    ///
    /// # Errors
    /// As [`KeyRecord::split`], and if the launch names no holders.
    pub fn new(
        launch: Launch,
        image: &str,
        key: &DiskKey,
        rng: &mut impl CryptoRng,
    ) -> Result<Self, ShareError> {
        let quorum = launch.quorum.clone().ok_or(LaunchError::Holders(0))?;
        let KeyRecord { envelopes, commitments, .. } =
            KeyRecord::split(key, launch.digest(), Digest::default(), quorum, rng)?;
        Ok(Self { launch, image: image.to_owned(), key: key.digest(), envelopes, commitments })
    }

    /// Reads the text of [`WorkerSeal::to_text`]. `None` for anything else.
    #[must_use]
    pub fn read(text: &str) -> Option<Self> {
        let seal: Self = serde_json::from_slice(&STANDARD.decode(text).ok()?).ok()?;
        let quorum = seal.launch.quorum.as_ref().filter(|quorum| quorum.check().is_ok())?;
        ([seal.envelopes.len(), seal.commitments.len()] == [quorum.holders.len(); 2]).then_some(seal)
    }

    /// As a document has it: JSON in Base64.
    #[must_use]
    pub fn to_text(&self) -> String {
        // Strings, numbers and lists: nothing in it can fail to be written.
        STANDARD.encode(serde_json::to_vec(self).unwrap_or_default())
    }

    /// The record of the artifacts' key. Nobody has to vouch for it: the workload pins the key.
    #[must_use]
    pub fn key_record(&self) -> Option<KeyRecord> {
        let Self { launch, envelopes, commitments, .. } = self.clone();
        Some(KeyRecord {
            launch: launch.digest(),
            header: Digest::default(),
            quorum: launch.quorum?,
            envelopes,
            commitments,
        })
    }
}
