//! `[provider.history]` and `[provider.newcomers]`: how a provider traces abuse, and limits it beforehand.

use std::time::Duration;

use alloy_primitives::Address;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_provider::{NewcomerLimits, history::HistorySettings};

use super::{
    human,
    problem::{DAY, HOUR, LONGEST, Problem, number, time},
};

/// `[provider.history]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct HistoryConfig {
    /// How long the node remembers who held which port, name or address, and what machines contacted; at most `366d`.
    /// `"0s"` records nothing, and deletes what is there.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub keep_for: Duration,
    /// The size of the record of outgoing traffic, in MiB, beyond which the busiest hours of the busiest machines are
    /// reduced to ports and times.
    pub max_mib: u32,
}

impl Default for HistoryConfig {
    fn default() -> Self {
        // Most complaints arrive within days. The size holds a month of a hundred machines with 70 contacts an hour.
        Self { keep_for: 30 * DAY, max_mib: 256 }
    }
}

impl HistoryConfig {
    pub(super) fn check(&self) -> Result<(), Problem> {
        time("provider.history.keep_for", self.keep_for, Duration::ZERO, 366 * DAY, 30 * DAY)?;
        number("provider.history.max_mib", self.max_mib, 1, u32::MAX.into(), 256)
    }

    pub(super) fn settings(&self) -> HistorySettings {
        HistorySettings { keep_for: self.keep_for, max_bytes: u64::from(self.max_mib) << 20 }
    }
}

/// `[provider.newcomers]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NewcomersConfig {
    /// The most machines of all newcomers together. Without this and the next four keys, nothing is limited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machines: Option<u32>,
    /// The most vCPUs of all newcomers together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vcpus: Option<u32>,
    /// The largest share of the host's vCPUs, memory and GPUs that they have together; 0 to 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub percent: Option<u8>,
    /// The most machines of one newcomer. More accounts evade this, so also set a limit for all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machines_each: Option<u32>,
    /// The most vCPUs of one newcomer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vcpus_each: Option<u32>,
    /// An account is a newcomer until its machines have run here for this long in all; at least `1s`.
    #[serde(with = "human")]
    #[schemars(with = "String", extend("format" = "duration"))]
    pub established_after: Duration,
    /// An account with this many reputation points is no newcomer either. Points can be bought for their fee.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub established_points: Option<u64>,
    /// Accounts that are never newcomers.
    #[schemars(with = "Vec<String>")]
    pub trusted: Vec<Address>,
}

impl Default for NewcomersConfig {
    fn default() -> Self {
        Self {
            machines: None,
            vcpus: None,
            percent: None,
            machines_each: None,
            vcpus_each: None,
            // Long enough for the first complaints to arrive.
            established_after: 72 * HOUR,
            established_points: None,
            trusted: Vec::new(),
        }
    }
}

impl NewcomersConfig {
    pub(super) fn check(&self) -> Result<(), Problem> {
        number("provider.newcomers.percent", self.percent.unwrap_or(0), 0, 100, 25)?;
        let least = Duration::from_secs(1);
        time("provider.newcomers.established_after", self.established_after, least, LONGEST, 72 * HOUR)
    }

    pub(super) fn settings(&self) -> NewcomerLimits {
        NewcomerLimits {
            machines: self.machines,
            vcpus: self.vcpus,
            percent: self.percent,
            machines_each: self.machines_each,
            vcpus_each: self.vcpus_each,
            established_after: self.established_after,
            established_points: self.established_points,
            trusted: self.trusted.clone(),
        }
    }
}
