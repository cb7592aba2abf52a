//! Scheduled maintenance, as its provider and its buyers see it. Times are Unix seconds of chain time.

use alloy_primitives::{Address, B256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{amount::Amount, schema};

/// The body of `POST /v1/provider/maintenance`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewWindow {
    /// Its start. Give either this or `starts_in`.
    #[serde(default)]
    pub from: Option<u64>,
    /// Seconds from now to its start.
    #[serde(default)]
    pub starts_in: Option<u32>,
    /// Its length, in seconds.
    pub duration: u32,
    /// Schedule it although buyers will not wait for their machines, or reservations have hours in it.
    #[serde(default)]
    pub force: bool,
}

/// `GET /v1/provider/maintenance`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct HostMaintenance {
    /// The window that is to come or under way; null without one.
    pub window: Option<ScheduledWindow>,
    /// The leases that are paid into it, or can be extended into it.
    pub leases: Vec<AffectedLease>,
    /// The numbers of the series of reservations that have hours in it.
    pub reservations: Vec<u32>,
    /// The sum of the leases' `at_risk`.
    pub at_risk: Amount,
    /// The earliest start of a further window that buyers wait out; null if the last one was long enough ago.
    pub next_from: Option<u64>,
}

/// A host's maintenance window.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ScheduledWindow {
    /// Its start.
    pub from: u64,
    /// When the machines must run again.
    pub until: u64,
    /// When it was scheduled.
    pub announced_at: u64,
    /// When the host stops selling.
    pub drains_at: u64,
    /// How far it is.
    pub phase: WindowPhase,
    /// Why buyers do not wait it out, if it was forced.
    pub objection: Option<String>,
}

/// How far a window is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum WindowPhase {
    /// The host sells leases that end before it.
    #[default]
    Scheduled,
    /// The host sells nothing, and machines are leaving. It must still run.
    Draining,
    /// The host may be down.
    UnderWay,
}

/// A lease that can last into its provider's window.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct AffectedLease {
    /// Its id.
    #[schemars(with = "schema::B256")]
    pub lease: B256,
    /// Who pays for it.
    #[schemars(with = "schema::Address")]
    pub buyer: Address,
    /// The end of its funds. If that is before the window, it is affected only if it is extended.
    pub funded_until: u64,
    /// Whether its buyer's node has answered the notice. One that is offline or too old has not.
    pub acknowledged: bool,
    /// Why that node does not wait for the machine, if it has said so.
    pub objection: Option<String>,
    /// The pay and bond that a reject would burn; 0 if its buyer waits. Uptime credits come on top.
    pub at_risk: Amount,
}

/// An entry of `GET /v1/maintenance`: a window that a rented machine may last into.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct LeaseMaintenance {
    /// Its lease.
    #[schemars(with = "schema::B256")]
    pub lease: B256,
    /// Its name, or the first digits of that id.
    pub name: String,
    /// The window's start.
    pub from: u64,
    /// Its end.
    pub until: u64,
    /// Why this node does not wait for the machine, and treats the outage like any other.
    pub objection: Option<String>,
    /// What this node does before the window.
    pub reaction: WindowReaction,
    /// From when it does that.
    pub acts_at: u64,
}

/// What a buyer's node does with a machine before a window.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum WindowReaction {
    /// It backs its volumes up, and leaves it where it is.
    #[default]
    Stay,
    /// It migrates it with its disk.
    Migrate,
    /// It rents another one with an empty disk, or copies storage.
    Replace,
}
