//! The state that the sender keeps for the gate.

use crate::measured::Measured;

/// What the gate keeps in memory.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    pub(super) block_time: Measured<u64>,
    /// One of each at a time leaves the key free for the node's own transactions. Capacity bounds the settlements.
    pub(super) relay_turn: tokio::sync::Mutex<()>,
    pub(super) lease_turn: tokio::sync::Mutex<()>,
}
