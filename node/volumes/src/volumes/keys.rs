//! Secrets that are derived from the home's ssh key, so that every backup of the home has them.

use alloy_primitives::{B256, hex};
use ring::hmac;
use sublet_backup::CommitKey;
use sublet_base::home::Home;

use super::error::VolumeError;

fn derive(home: &Home, purpose: &str, ids: &[B256]) -> Result<hmac::Tag, VolumeError> {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, home.ssh_seed()?.as_slice());
    Ok(hmac::sign(&secret, &[purpose.as_bytes(), &ids.concat()].concat()))
}

/// The password of a volume's repository.
pub(super) fn password(home: &Home, volume: B256) -> Result<String, VolumeError> {
    derive(home, "sublet volume key 1", &[volume]).map(hex::encode)
}

/// One for all volumes, so that a restored home can read a copy that it does not know. No machine gets it.
pub(super) fn commit_key(home: &Home) -> Result<CommitKey, VolumeError> {
    Ok(CommitKey::new(derive(home, "sublet commit key 1", &[])?.as_ref())?)
}

/// With it one machine signs its receipts. Earlier machines have only the password.
pub(super) fn receipt_secret(home: &Home, volume: B256, lease: B256) -> Result<String, VolumeError> {
    derive(home, "sublet receipt key 1", &[volume, lease]).map(hex::encode)
}

/// Chooses a copy's next sample. It stays the same until the copy has delivered one.
pub(super) fn sample_seed(home: &Home, copy: B256, sampled_at: u64) -> Result<B256, VolumeError> {
    let time = B256::left_padding_from(&sampled_at.to_be_bytes());
    Ok(B256::from_slice(derive(home, "sublet sample 1", &[copy, time])?.as_ref()))
}
