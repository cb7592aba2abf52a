//! What is remembered of machines that a provider leases from another one, for buyers of its own.

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_market::Traits;

/// The trait of offers whose machines their provider leases from another one.
pub const SUBLET: &str = "sublet=yes";

/// Whether an offer with these traits is of a machine that its provider leases from another one.
#[must_use]
pub fn is_sublet(traits: &Traits) -> bool {
    traits.contains(SUBLET)
}

/// What a lease that a provider has bought is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sublease {
    /// The lease that it has sold, and whose machine stands there.
    pub lease: B256,
    /// How long the bought one must be able to last with all top-ups, seconds.
    pub longest: u32,
    /// Where the machine is stands on chain, or cannot.
    #[serde(default)]
    pub recorded: bool,
}

/// Where a sublet machine runs, as its buyer has read it off the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Host {
    /// The node that runs it.
    pub node: B256,
    /// The lease that it has there.
    pub lease: B256,
}
