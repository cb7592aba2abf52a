//! What validators have found of machines.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::sla::Uptime;

/// What committees of validators have found of a provider's machines in thirty days, as far as this node has heard. A provider's
/// figure is weighted by time, rent and votes, and stated in slots of ten minutes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AttestedUptime {
    /// In how many slots a machine was up.
    pub up: u32,
    /// In how many they have agreed, up or down.
    pub slots: u32,
}

impl From<Uptime> for AttestedUptime {
    fn from(Uptime { up, slots }: Uptime) -> Self {
        Self { up, slots }
    }
}

impl From<AttestedUptime> for Uptime {
    fn from(AttestedUptime { up, slots }: AttestedUptime) -> Self {
        Self { up, slots }
    }
}

/// `GET /v1/leases/{id}/uptime`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct LeaseUptime {
    /// What its provider promises, as in its offer: `99.5`; null if it promises nothing.
    pub terms: Option<String>,
    /// From when on slots count, Unix seconds; 0 while no validator looks at the machine.
    pub counts_from: u64,
    /// The sum over the slots below.
    pub uptime: AttestedUptime,
    /// Slots of the present window whose rent may come back: the contract has counted them as down.
    pub credited: u32,
    /// The slots of the last day that are over, at most 144, the oldest first.
    pub slots: Vec<SlotInfo>,
}

/// One slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SlotInfo {
    /// Its first second.
    pub at: u64,
    /// Whether the machine was up; null where too few have said the same, or this node has not heard it.
    pub up: Option<bool>,
    /// The middle one of the times to an answer, milliseconds; 0 if there was none.
    pub latency_ms: u32,
}
