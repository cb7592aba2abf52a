//! The size limits of a group of machines.

use serde::{Deserialize, Serialize};

/// Bounds of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instances {
    /// The fewest.
    pub min: u32,
    /// The most.
    pub max: u32,
    /// At the beginning.
    pub start: u32,
}
