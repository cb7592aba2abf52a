//! Limits how many machines start at once. A provider sends one transaction for each block, and loses its bond if it activates late.

use std::collections::BTreeMap;

use alloy_primitives::Address;

use super::leases::{Lease, Stage};

/// Unsettled bids in all: they fit into one batch.
const MAX_BIDS: u64 = 32;
/// The seconds of blocks that one provider may need for this job's settlements, and for its activations.
const SETTLING_TIME: u64 = 16;
const ACTIVATING_TIME: u64 = 96;
/// Faster blocks do not make a host boot more machines at once, seconds.
const MIN_BLOCK_TIME: u64 = 4;

#[derive(Default)]
pub(super) struct Starts {
    block_time: u64,
    /// Each provider's unsettled bids, and those together with its booting machines.
    providers: BTreeMap<Address, (u64, u64)>,
}

impl Starts {
    pub(super) fn of(leases: &[Lease], block_time: u64) -> Self {
        let mut starts = Self { block_time: block_time.max(MIN_BLOCK_TIME), ..Self::default() };
        // A machine may answer before it is activated.
        leases.iter().filter(|it| it.paid.is_none()).for_each(|it| starts.add(it.machine.provider, it.stage));
        starts
    }

    pub(super) fn add(&mut self, provider: Address, stage: Stage) {
        let (bids, all) = self.providers.entry(provider).or_default();
        *bids += u64::from(matches!(stage, Stage::Bidding | Stage::Accepted));
        *all += 1;
    }

    pub(super) fn has_room(&self) -> bool {
        self.providers.values().map(|(bids, _)| bids).sum::<u64>() < MAX_BIDS
    }

    pub(super) fn has_room_at(&self, provider: Address) -> bool {
        let (bids, all) = self.providers.get(&provider).copied().unwrap_or_default();
        bids * self.block_time < SETTLING_TIME && all * self.block_time < ACTIVATING_TIME
    }
}
