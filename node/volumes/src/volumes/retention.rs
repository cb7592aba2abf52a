//! Which backups are kept. It goes by the node's own times, because a machine can forge a snapshot's.

use std::collections::{BTreeMap, BTreeSet};

use sublet_store::{VolumeBackup, VolumePolicy};

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;

/// Removes what the policy does not keep. The last one always stays.
pub(super) fn apply(backups: &mut Vec<VolumeBackup>, policy: &VolumePolicy) {
    let last = backups.iter().rev().take(policy.keep_last.max(1).into());
    let mut kept: BTreeSet<_> = last.map(|backup| backup.mark).collect();
    for (period, count) in [(HOUR, policy.keep_hourly), (DAY, policy.keep_daily)] {
        let last_of_each: BTreeMap<_, _> =
            backups.iter().map(|backup| (backup.at / period, backup.mark)).collect();
        kept.extend(last_of_each.into_values().rev().take(count.into()));
    }
    backups.retain(|backup| kept.contains(&backup.mark));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_stay_and_the_last_of_each_hour_and_day() {
        let policy = VolumePolicy { keep_last: 2, keep_hourly: 3, keep_daily: 2, ..VolumePolicy::default() };
        let mut backups = Vec::new();
        for at in (0..3 * DAY).step_by(600) {
            backups.push(VolumeBackup { at, mark: at.to_be_bytes().into(), ..VolumeBackup::default() });
            apply(&mut backups, &policy);
        }
        let ages: Vec<u64> = backups.iter().map(|backup| 3 * DAY - 600 - backup.at).collect();
        assert_eq!(ages, [DAY, 2 * HOUR, HOUR, 600, 0]);
    }
}
