//! SHA-256 as a fixed-size value.

use alloy_primitives::B256;
use ring::digest;

pub(crate) fn sha256(bytes: &[u8]) -> B256 {
    // 32 bytes, as its name says.
    B256::from_slice(digest::digest(&digest::SHA256, bytes).as_ref())
}
