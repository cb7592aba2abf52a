//! How much is sold: what the flags name, and otherwise what is spare.

use clap::Args;
use sublet_market::Resources;

use super::draft::Draft;
use crate::{errors::refuse, values};

/// What the smallest stock image needs, with room for its programs. MiB.
const MIN_MEMORY_MIB: u32 = 128;

/// The capacity. In a provider's home, what is not given stays as it is.
#[derive(Debug, Args)]
pub(super) struct CapacityArgs {
    /// Virtual CPUs to sell; by default all cores but one in eight.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..), value_name = "N", help_heading = "Provider")]
    capacity_vcpus: Option<u32>,
    /// Memory to sell; by default what is free, less a tenth of the host's.
    #[arg(long, value_parser = values::memory, value_name = "SIZE", help_heading = "Provider")]
    capacity_memory: Option<u32>,
    /// Disk to sell at most; by default what is free, less a reserve.
    #[arg(long, value_parser = values::disk, value_name = "SIZE", help_heading = "Provider")]
    capacity_disk: Option<u32>,
}

impl CapacityArgs {
    pub(super) fn is_given(&self) -> bool {
        self.capacity_vcpus.or(self.capacity_memory).or(self.capacity_disk).is_some()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.capacity_vcpus.and(self.capacity_memory).and(self.capacity_disk).is_some()
    }

    /// The capacity of a new provider that has so much `spare`.
    pub(super) fn or(&self, spare: Resources) -> anyhow::Result<Resources> {
        let capacity = Resources {
            vcpus: self.capacity_vcpus.unwrap_or(spare.vcpus),
            memory_mib: self.capacity_memory.unwrap_or(spare.memory_mib),
            disk_gib: self.capacity_disk.unwrap_or(spare.disk_gib),
            ..spare
        };
        if capacity.memory_mib < MIN_MEMORY_MIB || capacity.disk_gib == 0 {
            refuse!(
                "{} MiB of memory and {} GiB of disk are too little for a machine: free some, or name more with \
                 --capacity-memory and --capacity-disk",
                capacity.memory_mib,
                capacity.disk_gib
            );
        }
        Ok(capacity)
    }

    /// Changes the capacity in a backend's `section`.
    pub(super) fn write(&self, section: &str, draft: &mut Draft) -> anyhow::Result<()> {
        draft.set(&[section, "capacity", "vcpus"], self.capacity_vcpus)?;
        draft.set(&[section, "capacity", "memory_mib"], self.capacity_memory)?;
        draft.set(&[section, "capacity", "disk_gib"], self.capacity_disk)
    }
}
