//! Sizes and times as messages and bills write them.

use std::time::{Duration, UNIX_EPOCH};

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

/// Writes seconds of chain time as time of day, UTC. A counterparty can name any time, and RFC 3339 ends with the year 9999:
/// later ones are written as Unix time.
pub fn time(seconds: u64) -> String {
    const END_OF_9999: u64 = 253_402_300_799;
    if seconds > END_OF_9999 {
        return seconds.to_string();
    }
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(seconds)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_time_can_be_written() {
        assert_eq!(time(0), "1970-01-01T00:00:00Z");
        assert_eq!(time(253_402_300_799), "9999-12-31T23:59:59Z");
        assert_eq!(time(253_402_300_800), "253402300800");
        assert_eq!(time(u64::MAX), "18446744073709551615");
    }
}
