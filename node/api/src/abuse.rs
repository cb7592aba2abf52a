//! The lease behind a complaint, and blocked accounts. Times are Unix seconds of the provider's wall clock.

use alloy_primitives::{Address, B256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// `GET /v1/provider/who`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct WhoQuery {
    /// An address or a host name, with or without a port, or a URL. It is one of this host, or one that a machine contacted.
    pub endpoint: String,
    /// RFC 3339, RFC 2822, the Common Log Format or Unix seconds; now without it.
    #[serde(default)]
    #[schemars(with = "String")]
    pub at: Option<String>,
    /// The seconds before and after that time that are searched too; 300 without it, and at most two days.
    #[serde(default)]
    #[schemars(with = "u32")]
    pub within: Option<u32>,
}

/// What a provider's history says about a complaint.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct WhoAnswer {
    /// The first second that was searched.
    pub from: u64,
    /// The last one.
    pub until: u64,
    /// `one` or `several` if so many tenants match exactly, `possible` if records only do not rule some out, else `none`.
    pub verdict: String,
    /// The records that fit, the exact ones first. There are at most 20 of one tenant.
    pub matches: Vec<WhoMatch>,
    /// Without an exact match: all machines of that time.
    pub machines: Vec<WhoMatch>,
    /// What cannot be known, and what to try instead.
    pub notes: Vec<String>,
}

/// One record of a tenant.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct WhoMatch {
    /// Its lease; null for the name of a function or of a service with replicas.
    #[schemars(with = "Option<schema::B256>")]
    pub lease: Option<B256>,
    /// Its account; null for a trial machine.
    #[schemars(with = "Option<schema::Address>")]
    pub buyer: Option<Address>,
    /// `published_port`, `ssh_port`, `name`, `address`, `unlisted`, `outgoing`, `outgoing_unlisted` or `machine`.
    pub kind: String,
    /// The same in words.
    pub what: String,
    /// Since when.
    pub first: u64,
    /// Until when; null while it lasts.
    pub last: Option<u64>,
    /// Whether the record names what the complaint does.
    pub exact: bool,
    /// Whether this node still runs the lease, and so can isolate it.
    pub running: bool,
    /// Whether the account is blocked.
    pub blocked: bool,
}

/// `POST /v1/provider/blocks`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct BlockRequest {
    /// The account to block.
    #[schemars(with = "Option<schema::Address>")]
    pub account: Option<Address>,
    /// Or a lease, whose buyer is blocked.
    #[schemars(with = "Option<schema::B256>")]
    pub lease: Option<B256>,
    /// A note of at most 500 characters, which only this node's operator sees.
    pub reason: Option<String>,
}

/// A blocked account.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct BlockInfo {
    /// The account.
    #[schemars(with = "schema::Address")]
    pub account: Address,
    /// When it was blocked.
    pub since: u64,
    /// The operator's note.
    pub reason: Option<String>,
    /// The lease by which it was named.
    #[schemars(with = "Option<schema::B256>")]
    pub lease: Option<B256>,
    /// Its leases that still run here. A block does not end them.
    #[schemars(with = "Vec<schema::B256>")]
    pub running: Vec<B256>,
    /// If the account is a voucher: who has paid for it, and can issue more. Only the answer to a block has it.
    #[schemars(with = "Option<schema::Address>")]
    pub sponsor: Option<Address>,
}
