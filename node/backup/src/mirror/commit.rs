//! The encrypted record by which a copy says what it holds.

use alloy_primitives::Bytes;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};

use crate::{BackupError, Inventory, Object, Objects};

const FORMAT: &[u8] = b"sublet commit 1\n";

/// One state of a repository. A copy gets it only once it has all of its files.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// The content of [`Object::Catalog`].
    pub catalog: String,
    /// What the owner needs to recognise the repository after a loss of its own records.
    pub settings: String,
    /// The content of [`Object::Config`]; empty before the repository is created.
    pub config: Bytes,
    /// All other files.
    #[serde(with = "pairs")]
    pub files: Inventory,
}

/// Encrypts and authenticates commits.
#[derive(Clone)]
pub struct CommitKey(LessSafeKey);

impl CommitKey {
    /// From 32 secret bytes.
    pub fn new(secret: &[u8]) -> Result<Self, BackupError> {
        Ok(Self(LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, secret).map_err(BackupError::local)?)))
    }

    /// A copy's commit. `None` if it has none that this key has sealed.
    pub async fn read(&self, objects: &dyn Objects) -> Result<Option<Commit>, BackupError> {
        Ok(objects.get(Object::Catalog, None).await?.and_then(|sealed| self.open(&sealed)))
    }

    fn open(&self, sealed: &[u8]) -> Option<Commit> {
        let (nonce, text) = sealed.strip_prefix(FORMAT)?.split_first_chunk()?;
        let (nonce, mut text) = (Nonce::assume_unique_for_key(*nonce), text.to_vec());
        serde_json::from_slice(self.0.open_in_place(nonce, Aad::from(FORMAT), &mut text).ok()?).ok()
    }

    pub(super) fn seal(&self, commit: &Commit) -> Result<Vec<u8>, BackupError> {
        let (mut nonce, mut text) = ([0; NONCE_LEN], serde_json::to_vec(commit).map_err(BackupError::local)?);
        getrandom::fill(&mut nonce).map_err(BackupError::local)?;
        self.0
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(FORMAT), &mut text)
            .map_err(BackupError::local)?;
        Ok([FORMAT, &nonce, &text].concat())
    }
}

/// JSON has no compound keys.
mod pairs {
    use serde::{Deserialize as _, Deserializer, Serializer};

    use crate::Inventory;

    pub(super) fn serialize<S: Serializer>(files: &Inventory, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(files)
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Inventory, D::Error> {
        Vec::deserialize(from).map(Inventory::from_iter)
    }
}
