//! Sizes and times as messages and bills write them.

use std::time::{Duration, UNIX_EPOCH};

pub use sublet_buyer::quoter::describe;
use sublet_market::{Resources, Traits, interruptible::is_interruptible};

/// The machine that so many units of an offer make, and what its traits say against it.
pub fn delivered(unit: &Resources, units: u32, traits: &Traits) -> String {
    let size = describe(&unit.checked_mul(units).unwrap_or(*unit));
    let overcommit = traits.value("overcommit").and_then(|factor| factor.parse::<u32>().ok());
    let parts = [
        Some(if units > 1 { format!("{size} in {units} units") } else { size }),
        traits.contains("accel=tcg").then(|| "emulated, so several times slower".to_owned()),
        overcommit.filter(|factor| *factor > 1).map(|factor| format!("overcommitted up to {factor} times")),
        traits.value("cpu-baseline").map(|share| format!("burstable, with a CPU baseline of {share}")),
        is_interruptible(traits).then(|| "interruptible".to_owned()),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

/// What a buyer gets, as words that follow "you get". `offers` has the rate and the [`delivered`] machine of each offer that
/// fits, the cheapest first. Several kinds get a line each, after `indent`. `None` without an offer.
pub fn choices(offers: impl Iterator<Item = (u64, String)>, indent: &str) -> Option<String> {
    /// A quote has room for so many.
    const SHOWN: usize = 4;
    let mut seen = std::collections::HashSet::new();
    let kinds: Vec<(u64, String)> = offers.filter(|(_, machine)| seen.insert(machine.clone())).collect();
    if kinds.len() < 2 {
        return kinds.into_iter().next().map(|(_, machine)| machine);
    }
    let mut lines = vec!["one of these:".to_owned()];
    for (rate, machine) in kinds.iter().take(SHOWN) {
        lines.push(format!("from {}: {machine}", sublet_market::amount::format_hourly(*rate)));
    }
    if kinds.len() > SHOWN {
        lines.push(format!("{} more: see `sublet offer list --wide`", kinds.len().saturating_sub(SHOWN)));
    }
    Some(lines.join(&format!("\n{indent}")))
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
