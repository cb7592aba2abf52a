//! A private market: its members, their invitations and their credits.

mod code;
pub mod names;

use alloy_primitives::{Address, B256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::code::{MarketCode, MarketCodeError};
use crate::{schema, types::Amount};

/// For how many seconds a code admits a node, unless its invitation says otherwise.
pub const DEFAULT_VALID_FOR: u64 = 7 * 86_400;

/// `GET /v1/members`
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Members {
    /// The market's name.
    pub market: String,
    /// The account of the founder's key, which holds the tokens that are not handed out.
    #[schemars(with = "schema::Address")]
    pub founder: Address,
    /// Those tokens.
    pub supply: Amount,
    /// In the order in which they have joined, with those that were removed.
    pub members: Vec<MemberInfo>,
    /// Those that are neither used nor expired.
    pub invitations: Vec<OpenInvitation>,
}

/// A node with its account. Use and contribution count a running lease up to its provider's last claim.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct MemberInfo {
    /// What the founder has called it.
    pub name: String,
    /// Its wallet's address.
    #[schemars(with = "schema::Address")]
    pub account: Address,
    /// Its node's key.
    #[schemars(with = "schema::B256")]
    pub node: B256,
    /// Its node makes the blocks.
    pub is_host: bool,
    /// It is the node that answers.
    pub is_own: bool,
    /// It is that node, or connected to it.
    pub is_connected: bool,
    /// Unix seconds.
    pub joined_at: u64,
    /// Unix seconds.
    pub removed_at: Option<u64>,
    /// What it gets each month.
    pub monthly: Amount,
    /// All that it has got from the founder.
    pub granted: Amount,
    /// What it has paid for leases.
    pub spent: Amount,
    /// The seconds of those leases.
    pub used_seconds: u64,
    /// What it has been paid for leases.
    pub earned: Amount,
    /// The seconds of those leases.
    pub provided_seconds: u64,
    /// Its leases that have not ended, as buyer or provider.
    pub open_leases: u64,
}

/// Tokens for a member's free balance in the Market.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct MemberCredit {
    /// Base units.
    pub amount: Amount,
    /// It comes again at the start of each month, in UTC, and replaces the member's earlier monthly credit.
    #[serde(default)]
    pub monthly: bool,
}

impl MemberCredit {
    /// So much, once or each month.
    #[must_use]
    pub const fn new(amount: Amount, monthly: bool) -> Self {
        Self { amount, monthly }
    }
}

/// `POST /v1/members`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewMember {
    /// Up to 32 of a-z, 0-9 and `-`, beginning with a letter.
    pub name: String,
    /// What the member gets on joining; by default nothing.
    #[serde(default)]
    pub credit: MemberCredit,
    /// Seconds in which the code can be used, from 1 minute to 90 days; by default 7 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub valid_for: Option<u64>,
    /// The code is for a node on this host, so a loopback address will do.
    #[serde(default)]
    pub this_host: bool,
}

/// An invitation that nobody has used.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct OpenInvitation {
    /// The name that its member gets.
    pub name: String,
    /// What its member gets.
    pub credit: MemberCredit,
    /// Unix seconds.
    pub expires_at: u64,
}

/// A new invitation. Its code is shown this once.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct MemberInvitation {
    /// What `sublet up --invite` takes.
    pub code: String,
    /// The addresses in the code.
    pub addresses: Vec<String>,
    /// None of them is public, so the code works only in the host's own network.
    pub is_local: bool,
    /// What it gives.
    pub invitation: OpenInvitation,
}
