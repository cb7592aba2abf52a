//! Storage as a kind of capacity: disk without a machine, in units of one GiB.
//!
//! Its orders are ordinary ones. No bid for a machine fits such an offer, because the unit has no CPU.

use crate::{Access, Resources, Traits, limits::SSH_PORT};

/// The unit of every order for storage.
pub const UNIT: Resources =
    Resources { vcpus: 0, memory_mib: 0, disk_gib: 1, gpus: 0, disk_iops: 0, net_mbps: 0 };

/// The trait of every order for storage. It keeps offers of machines from fitting a bid.
pub const TRAIT: &str = "storage=restic";

/// The image in a storage lease's manifest.
pub const IMAGE: &str = "storage";

/// Whether an order with this unit and these traits is for storage.
pub fn is_storage(unit: &Resources, traits: &Traits) -> bool {
    *unit == UNIT && traits.contains(TRAIT)
}

/// What a provider answers when it is asked for the machine of a storage lease.
pub fn access() -> Access {
    Access {
        user: IMAGE.to_owned(),
        host: "storage.invalid".to_owned(),
        port: SSH_PORT,
        host_key: "storage restic".to_owned(),
    }
}
