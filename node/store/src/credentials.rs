//! Credentials that this node has issued, and those that were issued to it.

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};

use super::row;

/// A credential.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldCredential {
    /// The SHA-256 of its JWT.
    pub id: B256,
    /// As its issuer has signed it.
    pub jwt: String,
    /// This node has issued it, and revoked it.
    #[serde(default)]
    pub revoked: bool,
}

row!(HeldCredential, "credentials", |row| row.id.to_vec());
