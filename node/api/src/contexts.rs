//! Contexts: clients on other computers, each with a token that works only over streams of its own libp2p key.
//!
//! An invitation's [`Code`] says where the node is, and holds a one-time key. The client connects as that key, and names its own
//! key and token in a [`Redemption`].

pub(crate) mod code;

use alloy_primitives::{B256, keccak256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::code::{Code, CodeError};
use crate::{
    schema,
    types::{Amount, Scope},
};

/// For how many seconds a code can be redeemed, unless its invitation says otherwise.
pub const DEFAULT_VALID_FOR: u64 = 15 * 60;

/// `POST /v1/invitations`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct InvitationRequest {
    /// What the node calls the context: 1 to 32 of a-z, 0-9 and `-`. By default the node chooses a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// What the context may do.
    pub scope: Scope,
    /// The maximum that its leases may cost. It needs the scope `trade`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Amount>,
    /// Seconds in which the code can be redeemed, from 1 minute to 7 days; by default 15 minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub valid_for: Option<u64>,
    /// Seconds from now until the context ends, from 1 minute to 366 days. By default it lasts until it is revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<u64>,
}

impl InvitationRequest {
    /// With the defaults, and without a budget.
    #[must_use]
    pub fn new(scope: Scope) -> Self {
        Self { name: None, scope, budget: None, valid_for: None, expires_in: None }
    }
}

/// A new invitation. Its code is shown this once.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Invitation {
    /// What `sublet context add` takes.
    pub code: String,
    /// The context that it opens.
    pub context: ContextInfo,
}

impl Invitation {
    /// An invitation with this code.
    #[must_use]
    pub fn new(code: &Code, context: ContextInfo) -> Self {
        Self { code: code.encode(), context }
    }
}

/// How a context stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ContextState {
    /// Its code has not been redeemed yet.
    Invited,
    /// Its client can use the node.
    Active,
    /// Its time is over, or that of its code was.
    Expired,
    /// It was revoked, or has removed itself.
    Revoked,
}

/// A context as its node knows it. Times are Unix seconds of the node's clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ContextInfo {
    /// What the node calls it. Its client may have another name for it.
    pub name: String,
    /// What it may do.
    pub scope: Scope,
    /// The maximum that its leases may cost.
    pub budget: Option<Amount>,
    /// How it stands.
    pub state: ContextState,
    /// When it was invited.
    pub created_at: u64,
    /// Until when its code can or could be redeemed.
    pub valid_until: u64,
    /// When it ends; null if it lasts until it is revoked.
    pub expires_at: Option<u64>,
    /// When it sent its last request. After a restart of the node, this may be up to an hour early.
    pub used_at: Option<u64>,
    /// Its client's ed25519 key, once the code is redeemed.
    #[schemars(with = "Option<schema::B256>")]
    pub key: Option<B256>,
    /// The context that invited it, and whose revocation revokes it too; null if the node's host did.
    pub invited_by: Option<String>,
}

impl ContextInfo {
    /// One that is invited, without any times.
    #[must_use]
    pub fn new(name: String, scope: Scope) -> Self {
        Self {
            name,
            scope,
            budget: None,
            state: ContextState::Invited,
            created_at: 0,
            valid_until: 0,
            expires_at: None,
            used_at: None,
            key: None,
            invited_by: None,
        }
    }
}

/// `POST /v1/invitations/redeem`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Redemption {
    /// The ed25519 key with which the client connects from now on.
    #[schemars(with = "schema::B256")]
    pub key: B256,
    /// The Keccak-256 digest of the bearer token that the client has chosen.
    #[schemars(with = "schema::B256")]
    pub token_digest: B256,
}

impl Redemption {
    /// For a client with this key and this token.
    #[must_use]
    pub fn new(key: B256, token: &str) -> Self {
        Self { key, token_digest: keccak256(token) }
    }
}

/// Where a node is found now.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct NodeLocation {
    /// Its ed25519 key.
    #[schemars(with = "schema::B256")]
    pub node: B256,
    /// The domain separator of its market.
    #[schemars(with = "schema::B256")]
    pub market: B256,
    /// Its own multiaddresses.
    pub addresses: Vec<String>,
    /// The multiaddresses of peers through which it can be looked up.
    pub peers: Vec<String>,
}

/// What a context learns about itself and its node.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct OwnContext {
    /// Its name and rights.
    pub context: ContextInfo,
    /// Where the node is. A client keeps this in place of what its code said.
    pub location: NodeLocation,
    /// The node's release.
    pub version: String,
}

impl OwnContext {
    /// The answer of a node of this release.
    #[must_use]
    pub fn new(context: ContextInfo, location: NodeLocation) -> Self {
        Self { context, location, version: env!("CARGO_PKG_VERSION").to_owned() }
    }
}

/// What a revocation has ended.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct RevokedContexts {
    /// The names of the context, and of those that it has invited. Empty if all had ended before.
    pub contexts: Vec<String>,
    /// The names of the tokens that they have created.
    pub tokens: Vec<String>,
}

/// `POST /v1/leases/{id}/certificate`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CertificateRequest {
    /// An OpenSSH public key, as in a `.pub` file.
    pub public_key: String,
}

impl CertificateRequest {
    /// For this key.
    #[must_use]
    pub fn new(public_key: &str) -> Self {
        Self { public_key: public_key.trim().to_owned() }
    }
}
