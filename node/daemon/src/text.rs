//! Sizes and times as messages and bills write them.

use sublet_market::{
    Resources,
    amount::{format_gib, format_mib},
};

/// `1 vCPU, 512MiB, 1GiB disk`, and what else there is of it.
pub fn describe(unit: &Resources) -> String {
    if *unit == sublet_market::storage::UNIT {
        return "1 GiB of storage".to_owned();
    }
    let mut text =
        format!("{} vCPU, {}, {} disk", unit.vcpus, format_mib(unit.memory_mib), format_gib(unit.disk_gib));
    for (count, what) in [(unit.gpus, "GPU"), (unit.disk_iops, "IOPS"), (unit.net_mbps, "Mbit/s")] {
        if count > 0 {
            text.push_str(&format!(", {count} {what}"));
        }
    }
    text
}

/// Whether a lease is for storage, by the names that nodes give those.
pub fn is_storage(lease: &sublet_api::types::LeaseInfo) -> bool {
    let name = lease.name.as_ref().filter(|_| lease.labels.contains_key("volume") && lease.access.is_none());
    lease.instance.as_ref().or(name).is_some_and(|name| name.starts_with("storage-"))
}

/// Writes seconds of chain time as time of day, UTC.
pub fn time(seconds: u64) -> String {
    let since_epoch = std::time::UNIX_EPOCH.checked_add(std::time::Duration::from_secs(seconds));
    since_epoch.map_or_else(|| seconds.to_string(), |at| humantime::format_rfc3339_seconds(at).to_string())
}
