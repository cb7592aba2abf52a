//! Confidential machines.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// How far a confidential machine is trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Confidentiality {
    /// This node has verified no report of it.
    Unverified,
    /// Its processor has signed its report.
    Verified,
    /// The test root has signed its report, so its provider can read it.
    Emulated,
}

/// A verified report of a machine.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AttestationInfo {
    /// The machine's lease.
    #[schemars(with = "schema::B256")]
    pub lease: B256,
    /// When it was verified.
    pub verified_at: u64,
    /// The technology: `sev-snp`.
    pub tee: String,
    /// Whether the test root signed it, so that it proves nothing.
    pub emulated: bool,
    /// The processor's generation.
    pub product: String,
    /// The security patch levels of its firmware, by component.
    pub tcb: BTreeMap<String, u8>,
    /// The launch measurement, in hexadecimal.
    pub measurement: String,
    /// The processors with which it was launched.
    pub vcpus: u32,
    /// The ssh host key that it binds.
    pub host_key: String,
    /// The peer ids of those who hold the key of its disk.
    pub key_holders: Vec<String>,
    /// How many of them unlock it.
    pub key_threshold: u8,
}

/// Who is to hold the key of a confidential machine's disk.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewKeyHolders {
    /// The peer ids of their nodes. Without any, the buyer's node alone holds the key.
    pub peers: Vec<String>,
    /// How many of them unlock the disk; by default more than half.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threshold: Option<u8>,
}

/// What a launch document is drafted for.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewLaunchDraft {
    /// A confidential image on the node's host.
    pub image: String,
    /// Each is asked for its key.
    pub key_holders: NewKeyHolders,
}

/// A launch document without logins or workload.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct LaunchDraft {
    /// Its JSON text: the image's measurements, the minimum TCB and the holders' keys.
    pub document: String,
}

/// The confidential workers of an application.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ApplicationKeys {
    /// The groups of its newest document that require a `tee`.
    pub groups: Vec<ConfidentialGroup>,
    /// Every boot to which key holders could release shares, the oldest first.
    pub releases: Vec<KeyRelease>,
}

/// A group of confidential workers.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ConfidentialGroup {
    /// Its name.
    pub name: String,
    /// Why no host can run it. The other fields are empty then.
    pub problem: Option<String>,
    /// The digest of its launch document.
    #[schemars(with = "Option<schema::B256>")]
    pub launch: Option<B256>,
    /// Whether its seal accepts the test root, under which hosts can read everything.
    pub emulated: bool,
    /// The peer ids of those who hold its keys.
    pub key_holders: Vec<String>,
    /// How many of them release one.
    pub key_threshold: u8,
}

/// A boot that a host has recorded in order to get shares.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct KeyRelease {
    /// When, in Unix seconds.
    pub at: u64,
    /// The application's epoch.
    pub epoch: u32,
    /// The host's account.
    #[schemars(with = "schema::Address")]
    pub host: Address,
    /// Among that host's seats, from 0.
    pub seat: u16,
    /// The digest of the launch document.
    #[schemars(with = "schema::B256")]
    pub launch: B256,
    /// The key of that boot, to which shares are encrypted.
    #[schemars(with = "schema::B256")]
    pub share_key: B256,
}
