//! What a provider remembers of machines that leave, and of those that come.
//!
//! Together both sides see to it that a machine never runs twice. The giver may start it again until its release is on disk
//! here; from then on only if the lease that it goes on in has not begun in time. The taker starts it once it has that release
//! on disk, and stops it by itself if its lease does not begin in time.

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_market::{MoveOrder, Packed, Release};

/// A machine that leaves. From the first of these on it stands still, unless it is to run until the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    /// The word of its buyer.
    pub order: MoveOrder,
    /// The last second in which the lease that it goes on in may begin, chain time.
    pub start_by: u64,
    /// When its taker was last heard, or the chain asked about it; chain time.
    pub heard_at: u64,
    /// Since when the machine has stood still, chain time; 0 before.
    pub stopped_at: u64,
    /// What it was packed into.
    pub packed: Option<Packed>,
    /// Why it cannot be packed.
    pub fault: Option<String>,
    /// Digest of the last usage record when it stood still.
    pub performance: B256,
    /// What was signed for the taker, who may have it.
    pub release: Option<Release>,
    /// The lease that it goes on in has begun.
    pub has_moved: bool,
    /// It runs until all of it has left.
    #[serde(default)]
    pub live: bool,
}

impl Departure {
    /// Whether the machine does not run here any more.
    pub fn stands_still(&self) -> bool {
        !self.live || self.release.is_some()
    }
}

/// A machine that comes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    /// The word of its buyer.
    pub order: MoveOrder,
    /// What was fetched.
    pub packed: Option<Packed>,
    /// Its giver's word that it is here alone.
    pub release: Option<Release>,
    /// The move is on record, or cannot be.
    #[serde(default)]
    pub recorded: bool,
    /// It is to run until it is here.
    #[serde(default)]
    pub live: bool,
    /// Where that does not work, it may stand still on its way.
    #[serde(default)]
    pub or_cold: bool,
}

/// What a buyer knows of the machine that a bid is to take over from another provider.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// The image as its owner named it. The bid's manifest pins it to the build that the machine runs on.
    pub image: String,
    /// The size that an offer's unit must have exactly, for a migration that has to be live.
    pub exact_unit: Option<sublet_market::Resources>,
    /// The ports that are still to be published at the destination.
    pub publish: Vec<sublet_market::PortAction>,
    /// Whether only providers that can publish them are asked.
    pub needs_ingress: bool,
    /// For a live migration: the source's value of the trait `live`, which the destination must not contradict.
    #[serde(default)]
    pub live_kind: Option<String>,
}
