//! `[p2p.relay]`: how a node behind a router is reached, and what it does for others there.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sublet_p2p::{Choice, RelayLimits, RouterSettings};

use super::{
    human,
    problem::{Problem, number, time},
};

const BYTES_PER_MEGABIT: u32 = 125_000;

/// `[p2p.relay]`
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RelaySection {
    /// Whether peers behind routers are reached through this node.
    pub serve: Choice,
    /// Whether this node is reached through others.
    pub seek: Choice,
    /// Peers that are reached through this node at most.
    pub max_reservations: usize,
    /// Connections through it at most.
    pub max_circuits: usize,
    /// Mebibytes that one of them may carry each way.
    pub circuit_mib: u64,
    /// How long one of them may last.
    #[serde(with = "human")]
    pub circuit_limit: Duration,
    /// Megabits a second that all of them carry together.
    pub max_mbps: u32,
}

impl Default for RelaySection {
    fn default() -> Self {
        let RelayLimits { reservations, circuits, circuit_bytes, circuit_time, bytes_per_second } =
            RelayLimits::default();
        Self {
            serve: Choice::Auto,
            seek: Choice::Auto,
            max_reservations: reservations,
            max_circuits: circuits,
            circuit_mib: circuit_bytes >> 20,
            circuit_limit: circuit_time,
            max_mbps: bytes_per_second / BYTES_PER_MEGABIT,
        }
    }
}

impl RelaySection {
    pub(super) fn check(&self) -> Result<(), Problem> {
        number("p2p.relay.max_reservations", self.max_reservations, 0, 100_000, 64)?;
        number("p2p.relay.max_circuits", self.max_circuits, 0, 100_000, 64)?;
        number("p2p.relay.circuit_mib", self.circuit_mib, 1, 1_000_000, 64)?;
        number("p2p.relay.max_mbps", self.max_mbps, 1, 10_000, 100)?;
        let (minute, day) = (Duration::from_secs(60), Duration::from_secs(86_400));
        time("p2p.relay.circuit_limit", self.circuit_limit, minute, day, 30 * minute)
    }

    /// The same as the network takes it, with `p2p.upnp`.
    pub(crate) fn settings(&self, upnp: bool) -> RouterSettings {
        RouterSettings {
            serve: self.serve,
            seek: self.seek,
            limits: RelayLimits {
                reservations: self.max_reservations,
                circuits: self.max_circuits,
                circuit_bytes: self.circuit_mib << 20,
                circuit_time: self.circuit_limit,
                bytes_per_second: self.max_mbps.saturating_mul(BYTES_PER_MEGABIT),
            },
            upnp,
        }
    }
}
